//! Inputs for tests.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeSet;

use tidegate_controller::status::Statuses;
use tidegate_model::{
    BundleId, Catalog, CohortId, GraphPlacement, InstallMode, ProductId, Release, ReleaseId, Requirement, Rollout, Timestamp,
    Urgency,
};

/// For a catalog without bundles.
pub fn statuses() -> Statuses {
    Statuses::of_catalog(Catalog::default(), Default::default(), Timestamp::from_secs(1))
}

pub fn release(rollout: Rollout) -> Release {
    Release {
        id: ReleaseId::new("r1").unwrap(),
        product: ProductId::new("os").unwrap(),
        cohort: CohortId::new("stable").unwrap(),
        bundle: BundleId::new("b1").unwrap(),
        version: None,
        version_requirement: None,
        required: false,
        disabled: false,
        dead_end: false,
        requirement: Requirement::default(),
        urgency: Urgency::Normal,
        install_mode: InstallMode::Auto,
        published_at: None,
        notes: String::new(),
        consents: BTreeSet::new(),
        place: GraphPlacement::Latest,
        linked: true,
        next: None,
        rollout,
    }
}
