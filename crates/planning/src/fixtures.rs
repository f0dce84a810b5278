//! Test fixtures.
#![allow(clippy::unwrap_used, reason = "tests")]

use tidegate_manifest::Source;
use tidegate_model::{
    BundleId, CohortId, GraphPlacement, InstallMode, Policy, ProductId, Release, ReleaseId, Rollout, RolloutState, Selector,
    Spec, Timestamp, Urgency,
};

use crate::RolloutView;
use crate::staging::{DEFAULT_BAKE, Staging, parse_stages};

/// A release of cohort `stable` in its first stage.
pub fn release(id: &str, state: RolloutState, next: Option<&str>) -> Release {
    Release {
        id: ReleaseId::new(id).unwrap(),
        product: ProductId::new("os").unwrap(),
        cohort: CohortId::new("stable").unwrap(),
        bundle: BundleId::new("b1").unwrap(),
        version: None,
        version_requirement: None,
        required: false,
        disabled: false,
        dead_end: false,
        requirement: Default::default(),
        urgency: Urgency::Normal,
        install_mode: InstallMode::Auto,
        published_at: None,
        notes: String::new(),
        consents: Default::default(),
        place: GraphPlacement::Latest,
        linked: true,
        next: next.map(|id| ReleaseId::new(id).unwrap()),
        rollout: Rollout { state, stage_opened_at: Some(Timestamp::default()), ..Rollout::draft() },
    }
}

/// A view without a policy or device counts.
pub fn view(release: &Release) -> RolloutView<'_> {
    RolloutView { release, policy: None, share: None, known_devices: None, next_change_at: None, as_of: Timestamp::from_secs(1) }
}

/// Parses a policy with these stages.
pub fn policy(stages: &str) -> Policy {
    let text = format!("{{kind: policy, release: r1, stages: [{stages}]}}");
    let documents = tidegate_manifest::parse(&[Source { name: "policy".to_owned(), text }]).unwrap();
    let Spec::Policy(policy) = documents[0].value.spec.clone() else { panic!("a policy was written") };
    policy
}

/// Automatic gates and no other flags.
pub fn staging(stages: Option<&str>) -> Staging {
    Staging {
        stages: stages.map(|stages| parse_stages(stages).unwrap()),
        bake: DEFAULT_BAKE,
        is_manual: false,
        max_failure_share: None,
        min_sample: None,
        selector: Selector::default(),
    }
}
