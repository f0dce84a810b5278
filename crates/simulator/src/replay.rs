//! Replays the events of a past rollout under another policy.

use tidegate_controller::Controller;
use tidegate_fleet::{Event, Sighting};
use tidegate_model::{Policy, RolloutState, Salt, Timestamp};
use tidegate_virtual::Driver as _;

use crate::cluster::{Cluster, SimulationError};

/// The point at which a replayed rollout stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stop {
    /// When.
    pub at: Timestamp,
    /// The stage.
    pub stage: String,
    /// Why it was stopped.
    pub reason: String,
    /// Devices that had tried the release by then.
    pub attempted: u64,
    /// Of these, devices that had failed.
    pub failed: u64,
}

/// The result of a replay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replay {
    /// Where the policy stops it, if it does.
    pub stop: Option<Stop>,
    /// Devices that tried the release in all.
    pub attempted: u64,
    /// Of these, devices that failed.
    pub failed: u64,
}

/// Replays events in ingestion order; `devices` supplies attributes and tags. Stages without a gate are never advanced.
/// With the `salt` of the real rollout, stages admit the devices that have reported; others would count as pending, and so as healthy.
///
/// # Errors
/// The policy cannot be applied.
pub fn replay(
    policy: &Policy,
    published_at: Timestamp,
    salt: Option<Salt>,
    devices: &[Sighting],
    events: &[(Timestamp, Event)],
) -> Result<Replay, SimulationError> {
    let mut cluster = Cluster::new(Controller::without_checks(), policy, 0, salt, published_at)?;
    let product = cluster.product.clone();
    for device in devices {
        cluster.fleet_state.record_sighting(&Sighting { product: product.clone(), runs: None, ..device.clone() }, published_at);
    }
    let mut stop = None;
    for (at, event) in events {
        // Reports from before the publication are those of other attempts.
        let at = (*at).max(cluster.now);
        while let Some(next) = cluster.next_due().filter(|next| *next <= at && stop.is_none()) {
            cluster.advance_to(next)?;
            stop = stop_of(&cluster);
        }
        cluster.now = at;
        cluster.ingest(&Event { product: product.clone(), release: Some(policy.release.clone()), bundle: None, ..event.clone() });
        if stop.is_none() {
            cluster.converge()?;
            stop = stop_of(&cluster);
        }
    }
    let (attempted, failed) = count(&cluster);
    Ok(Replay { stop, attempted, failed })
}

fn stop_of(cluster: &Cluster) -> Option<Stop> {
    let view = cluster.rollout();
    let rollout = view.rollout();
    if !matches!(rollout.state, RolloutState::Paused | RolloutState::RolledBack) {
        return None;
    }
    let (attempted, failed) = count(cluster);
    let stage = view.stage().map(|stage| stage.name.clone()).unwrap_or_default();
    Some(Stop { at: cluster.now, stage, reason: rollout.reason.clone(), attempted, failed })
}

fn count(cluster: &Cluster) -> (u64, u64) {
    let outcomes = cluster.fleet_state.outcomes(&cluster.release);
    (outcomes.values().map(|counted| counted.attempted).sum(), outcomes.values().map(|counted| counted.failed).sum())
}
