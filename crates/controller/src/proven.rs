//! The `proven` exposure: the roster grows with the number of devices that stayed healthy for the soak time.

use tidegate_model::{Proven, Release, Timestamp, limits};

use crate::health::Health;

/// Since when the devices on the roster have been healthy.
fn healthy_since<'a>(health: &'a Health, release: &'a Release) -> impl Iterator<Item = Timestamp> + 'a {
    let trials = health.trials(&release.id).into_iter().flat_map(|trials| &trials.devices);
    let on_roster = trials.filter(|(key, _)| release.rollout.admitted.contains(*key));
    on_roster.filter_map(|(_, trial)| trial.healthy_since())
}

/// Devices on the roster that have been healthy for the soak.
pub(crate) fn healthy(health: &Health, release: &Release, proven: Proven, now: Timestamp) -> u64 {
    healthy_since(health, release).filter(|since| since.plus(proven.soak) <= now).count() as u64
}

/// When the next device completes its soak.
pub(crate) fn next_at(health: &Health, release: &Release, proven: Proven, now: Timestamp) -> Option<Timestamp> {
    healthy_since(health, release).map(|since| since.plus(proven.soak)).filter(|at| *at > now).min()
}

/// True until the first devices have soaked and all known devices have a slot.
#[must_use]
pub fn is_growing(proven: Proven, known: u64, healthy: u64) -> bool {
    let most = limits::DEVICE_KEYS_MAX as u64;
    known == 0 || healthy < u64::from(proven.first).min(known) || u64::from(proven.roster_size(healthy)) < known.min(most)
}
