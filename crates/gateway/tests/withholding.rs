//! Without a recent proof of monitoring, gated rollouts in progress are withheld, and nothing else is.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tidegate_eligibility::{Snapshot, compile};
use tidegate_model::RolloutState::{Active, Completed, Paused, RolledBack};
use tidegate_model::{CatalogChange, Gate, Object, Policy, Ppm, Release, ReleaseId, RolloutState, Span, Stored, Urgency};

use crate::support::{BOUND, Fake, gateway, plain, post, snapshot_of, snapshot_with, with_edited_os};

/// The product `os`, whose two releases both have a gate.
fn gated(states: [RolloutState; 2], edit: impl Fn(&mut Release)) -> Snapshot {
    let base = snapshot_with(&[plain("os", states)], 9, edit);
    let policy = |release: &Arc<Stored<Release>>| {
        let mut body = Policy::implicit(release.body.id.clone());
        body.stages[0].gate = Some(Gate::default());
        CatalogChange::Put(Object::Policy(Arc::new(Stored { version: 1, created: release.created, body })))
    };
    let changes: Vec<_> = base.catalog().releases().values().map(policy).collect();
    let mut catalog = base.catalog().clone();
    for change in &changes {
        catalog.apply(change);
    }
    compile(&base, &catalog, &changes, base.stamp())
}

async fn check(snapshot: &Snapshot, monitoring_age: Option<Duration>, version: &str) -> Value {
    let fake = Fake::new();
    fake.set(|script| (script.snapshot, script.monitoring_age) = (Some(snapshot.clone()), monitoring_age));
    post(&gateway(&fake), json!({"product": "os", "device": "d1", "version": version}).to_string()).await.json()
}

#[tokio::test]
async fn a_proof_lasts_for_the_staleness_bound_of_the_process() {
    let snapshot =
        with_edited_os(&gated([Completed, Active], |_| {}), |product| product.max_staleness = Some(Span::from_secs(1)));
    assert_eq!(check(&snapshot, Some(BOUND), "1.0.0").await["reason"], "OFFER_LATEST");
    for age in [Some(BOUND + Duration::from_millis(1)), None] {
        let response = check(&snapshot, age, "1.0.0").await;
        assert!(response["reason"] == "SNAPSHOT_STALE" && response["target_bundle"].is_null(), "{response}");
        assert!(response["retry_after_s"].as_u64().unwrap() < 5, "{response}");
    }
}

#[tokio::test]
async fn only_offers_of_gated_rollouts_in_progress_change() {
    let from_any = |release: &mut Release| release.version_requirement = Some("<1.0.0".to_owned());
    let revert = |release: &mut Release| {
        (release.rollout.revert_to, release.rollout.revert_share) = (ReleaseId::new("os-r0").ok(), Ppm::EVERYBODY);
    };
    for (snapshot, version, reason) in [
        (gated([Completed, Completed], |_| {}), "1.0.0", "OFFER_LATEST"),
        (snapshot_of(&[plain("os", [Completed, Active])], 9), "1.0.0", "OFFER_LATEST"),
        (gated([Completed, Active], from_any), "0.9.0", "OFFER_CANDIDATE"),
        (gated([Active, RolledBack], revert), "2.0.0", "OFFER_REVERT"),
        (gated([Completed, Active], |_| {}), "2.0.0", "UP_TO_DATE"),
        (gated([Completed, Paused], |_| {}), "1.0.0", "PAUSED"),
        (gated([Active, Active], from_any), "0.9.0", "SNAPSHOT_STALE"),
        (gated([Completed, Active], |release| release.urgency = Urgency::Critical), "1.0.0", "SNAPSHOT_STALE"),
    ] {
        assert_eq!(check(&snapshot, None, version).await["reason"], reason, "from {version}");
    }
}
