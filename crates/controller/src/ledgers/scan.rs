//! Fills incomplete ledgers, a slice of rows at a time.
//!
//! One scan reads all devices of the product. Beside it, a second one reads the failed attempts at each release, and then the others if
//! they are few, so that a gate can fail long before the first one ends.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidegate_fleet::attempt::Attempt;
use tidegate_fleet::join::join;
use tidegate_fleet::known::LOOKUP_COST_ROWS;
use tidegate_model::{CohortId, DeviceKey, Release, ReleaseId};

use super::tracked::{Cursor, Tracked};
use crate::fleet::Fleet;
use crate::ledger::Change;

/// The rows that may still be read. A lookup counts as [`LOOKUP_COST_ROWS`].
pub(super) struct Budget(pub(super) u64);

impl Budget {
    /// Lends an equal share to the first of `takers`. What it does not spend is left for the others. No share is empty, so that every
    /// scan advances.
    pub(super) fn share<T>(&mut self, takers: usize, spend: impl FnOnce(&mut Self) -> T) -> T {
        let lent = (self.0 / takers as u64).max(1);
        let mut share = Self(lent);
        let result = spend(&mut share);
        self.spend(lent - share.0);
        result
    }

    fn spend(&mut self, rows: u64) {
        self.0 = self.0.saturating_sub(rows);
    }
}

/// Continues the scans of one product. Returns the number of devices read.
pub(super) fn proceed(ledgers: &mut BTreeMap<ReleaseId, Tracked>, fleet: &Fleet<'_>, budget: &mut Budget) -> u64 {
    let ahead = ledgers.iter().filter(|(id, tracked)| reads_attempts_first(id, tracked, fleet)).count();
    // Ledgers that began together share one scan.
    let mut by_start: BTreeMap<DeviceKey, Vec<_>> = BTreeMap::new();
    for (id, tracked) in ledgers.iter_mut() {
        let Some(first) = tracked.devices.next_key().cloned() else { continue };
        by_start.entry(first).or_default().push((fleet.release(id), tracked));
    }
    let (mut takers, mut rows) = (by_start.len() + ahead, 0);
    for (first, group) in by_start {
        rows += budget.share(takers, |budget| scan_devices(group, first, fleet, budget));
        takers -= 1;
    }
    for (id, tracked) in ledgers.iter_mut().filter(|(id, tracked)| reads_attempts_first(id, tracked, fleet)) {
        rows += budget.share(takers, |budget| scan_attempts(fleet.release(id), tracked, fleet, budget));
        takers -= 1;
    }
    rows
}

fn reads_attempts_first(id: &ReleaseId, tracked: &Tracked, fleet: &Fleet<'_>) -> bool {
    !tracked.is_complete() && (tracked.failures != Cursor::End || has_few_attempts_left(id, tracked, fleet))
}

/// Whether attempts are left to read, and looking up their devices is cheaper than scanning all devices.
fn has_few_attempts_left(id: &ReleaseId, tracked: &Tracked, fleet: &Fleet<'_>) -> bool {
    let attempts = fleet.fleet_state.attempts_at(id).map_or(0, |attempts| attempts.rows.attempts);
    tracked.attempts != Cursor::End && attempts * LOOKUP_COST_ROWS <= fleet.fleet_state.usage(&fleet.product.id).devices
}

fn scan_attempts(release: &Release, tracked: &mut Tracked, fleet: &Fleet<'_>, budget: &mut Budget) -> u64 {
    let (fleet_state, id, mut rows) = (fleet.fleet_state, &release.id, 0);
    let mut add = |tracked: &mut Tracked, attempts: &mut dyn Iterator<Item = (DeviceKey, Option<Arc<Attempt>>)>| {
        for row in attempts {
            if budget.0 == 0 {
                return Cursor::At(row.0);
            }
            rows += add_attempt(release, tracked, row, fleet, budget);
        }
        Cursor::End
    };
    if let Some(first) = (&tracked.failures).max(&tracked.devices).next_key().cloned() {
        let mut failed = fleet_state.failed_devices(id, first).map(|key| (key.clone(), fleet_state.attempt(id, key)));
        tracked.failures = add(tracked, &mut failed);
    }
    if tracked.failures == Cursor::End && has_few_attempts_left(id, tracked, fleet) {
        let first = (&tracked.attempts).max(&tracked.devices).next_key().cloned();
        tracked.attempts = add(tracked, &mut fleet_state.attempts_from(id, first).map(|(key, attempt)| (key, Some(attempt))));
    }
    rows
}

fn scan_devices(group: Vec<(&Release, &mut Tracked)>, first: DeviceKey, fleet: &Fleet<'_>, budget: &mut Budget) -> u64 {
    let mut by_cohort: BTreeMap<&CohortId, Vec<_>> = BTreeMap::new();
    for (release, tracked) in group {
        let attempts = participants(release, fleet, first.clone()).peekable();
        by_cohort.entry(&release.cohort).or_default().push((release, tracked, attempts));
    }
    let (mut end, mut rows) = (Cursor::End, 0);
    // Devices and attempts are both in key order, so only the devices outside a release's cohort need a lookup.
    for device in fleet.devices_from(first) {
        if budget.0 == 0 {
            end = Cursor::At(device.key);
            break;
        }
        let cohort = fleet.cohort_of(&device.known());
        for (release, tracked, attempts) in cohort.and_then(|cohort| by_cohort.get_mut(cohort)).into_iter().flatten() {
            while let Some(row) = attempts.next_if(|(key, _)| *key < device.key) {
                rows += add_attempt(release, tracked, row, fleet, budget);
            }
            let attempt = attempts.next_if(|(key, _)| *key == device.key).and_then(|(_, attempt)| attempt);
            budget.spend(u64::from(attempt.is_some()));
            if !tracked.covers(&device.key, attempt.as_deref()) {
                tracked.apply(fleet, release, &device, cohort, attempt.as_deref(), Change::Add);
            }
        }
        budget.spend(1);
        rows += 1;
    }
    for (release, tracked, attempts) in by_cohort.into_values().flatten() {
        for row in attempts.take_while(|(key, _)| end.has_passed(key)) {
            rows += add_attempt(release, tracked, row, fleet, budget);
        }
        tracked.devices = end.clone();
    }
    rows
}

/// The devices that have an attempt or are on the roster, in key order from `first` on.
fn participants<'a>(
    release: &'a Release,
    fleet: &Fleet<'a>,
    first: DeviceKey,
) -> impl Iterator<Item = (DeviceKey, Option<Arc<Attempt>>)> {
    let (roster, attempts) =
        (release.rollout.admitted.range(first.clone()..), fleet.fleet_state.attempts_from(&release.id, Some(first)));
    join(attempts, roster, |(key, _), admitted| key.cmp(admitted)).filter_map(|(row, admitted)| {
        let (key, attempt) = row.unzip();
        Some((key.or_else(|| admitted.cloned())?, attempt))
    })
}

/// Adds a participant, unless the ledger has it. Returns the number of devices read.
fn add_attempt(
    release: &Release,
    tracked: &mut Tracked,
    (key, attempt): (DeviceKey, Option<Arc<Attempt>>),
    fleet: &Fleet<'_>,
    budget: &mut Budget,
) -> u64 {
    if tracked.covers(&key, attempt.as_deref()) {
        return 0;
    }
    let device = fleet.find(&key);
    tracked.apply(fleet, release, &device, fleet.cohort_of(&device.known()), attempt.as_deref(), Change::Add);
    budget.spend(LOOKUP_COST_ROWS);
    1
}
