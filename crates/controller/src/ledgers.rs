//! Keeps a [`Ledger`] for each rollout in step with the catalog and the evidence.
//!
//! An update costs only as much as has changed: the catalog is compared with its previous version, and the evidence logs its changes.
//! A ledger is rebuilt when its rules change, such as when a stage opens. All rebuilds of a product share one scan of its devices.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidegate_model::{Catalog, CohortId, DeviceKey, ProductId, Release, ReleaseId, Timestamp};

use crate::diff::{changed_keys, changed_members};
use crate::fleet::{Fleet, Loaded};
use crate::health::Health;
use crate::health::tables::{Changes, TableId};
use crate::health::trial::Trial;
use crate::ledger::{Change, DeviceRow, Ledger, Rules};
use crate::rollout_view::RolloutView;
use crate::stale::Stale;

/// The ledgers, and the inputs that they reflect.
#[derive(Clone, Default)]
pub(crate) struct Ledgers {
    catalog: Catalog,
    health: Health,
    by_product: BTreeMap<ProductId, BTreeMap<ReleaseId, Tracked>>,
    /// Device rows read so far.
    pub(crate) rows_read: u64,
}

#[derive(Clone)]
struct Tracked {
    ledger: Box<Ledger>,
    /// Devices outside the cohort that tried the release. A change to them is not found through the cohort.
    outsiders: BTreeSet<DeviceKey>,
}

impl Ledgers {
    pub(crate) fn get(&self, release: &Release) -> Option<&Ledger> {
        Some(&self.by_product.get(&release.product)?.get(&release.id)?.ledger)
    }

    /// Brings the ledgers of `rollouts` up to date, and drops all others. Returns the rollouts whose inputs have changed.
    pub(crate) fn update<'a>(
        &mut self,
        catalog: &Catalog,
        health: &Health,
        rollouts: impl Iterator<Item = RolloutView<'a>>,
        now: Timestamp,
    ) -> Stale {
        let mut wanted: BTreeMap<&ProductId, Vec<RolloutView<'a>>> = BTreeMap::new();
        for view in rollouts {
            wanted.entry(&view.release().product).or_default().push(view);
        }
        let previous = std::mem::take(self);
        let (mut by_product, mut rows_read) = (previous.by_product, previous.rows_read);
        let mut stale = Stale::between(&previous.catalog, catalog);
        let records: Vec<_> = changed_keys(previous.catalog.devices(), catalog.devices()).collect();
        let changes = health.changes_since(&previous.health);
        for (product, rollouts) in wanted {
            let Some(new) = Fleet::of(catalog, health, product) else { continue };
            let old = Fleet::of(&previous.catalog, &previous.health, product)
                .filter(|old| old.has_same_cohorts(&new))
                .filter(|old| old.health.device_table(product).is_none_or(|table| Some(table) == health.device_table(product)))
                .zip(changes.as_ref());
            let mut before = by_product.remove(product).filter(|_| old.is_some()).unwrap_or_default();
            let (mut kept, mut built) = (BTreeMap::new(), BTreeMap::new());
            for view in rollouts {
                let (id, rules) = (&view.release().id, || Rules::of(catalog, health, &view));
                let has_same_rules = |tracked: &Tracked| !stale.contains(id) || rules().as_ref() == Some(tracked.ledger.rules());
                let table = |health: &Health| health.trials(id).map(|trials| trials.table);
                let has_same_table = table(&previous.health).is_none_or(|old| Some(old) == table(health));
                if let Some(mut tracked) = before
                    .remove(id)
                    .filter(|tracked| has_same_table && tracked.ledger.is_usable_at(now) && has_same_rules(tracked))
                {
                    tracked.ledger.begin(now);
                    kept.insert(id.clone(), tracked);
                } else if let Some(rules) = rules() {
                    built.insert(id.clone(), Tracked { ledger: Box::new(Ledger::new(rules, now)), outsiders: BTreeSet::new() });
                }
            }
            if let Some((old, changes)) = old.filter(|_| !kept.is_empty()) {
                let records = records.iter().filter(|(of, _)| of == product).map(|(_, key)| key);
                rows_read += apply_changes(&mut kept, (&old, &new), records, changes, &stale);
            }
            rows_read += build(&mut built, &new);
            kept.append(&mut built);
            for (id, tracked) in &mut kept {
                if tracked.ledger.advance(now) {
                    stale.insert(id);
                }
            }
            self.by_product.insert(product.clone(), kept);
        }
        (self.catalog, self.health, self.rows_read) = (catalog.clone(), health.clone(), rows_read);
        stale
    }
}

impl Tracked {
    /// Adds or removes a device, with its cohort and its attempt.
    fn apply(
        &mut self,
        release: &Release,
        device: &Loaded<'_>,
        cohort: Option<&CohortId>,
        trial: Option<&Trial>,
        change: Change,
    ) {
        let known = device.known();
        let row = DeviceRow {
            known,
            is_in_cohort: cohort == Some(&release.cohort),
            trial,
            is_on_roster: release.rollout.admitted.contains(known.key),
            is_dismissed: release.rollout.dismissed.contains(known.key),
        };
        self.ledger.apply(&row, change);
        if !row.is_in_cohort && row.trial.is_some() {
            match change {
                Change::Add => self.outsiders.insert(known.key.clone()),
                Change::Remove => self.outsiders.remove(known.key),
            };
        }
    }
}

/// Fills empty ledgers. Returns the number of rows read.
fn build(ledgers: &mut BTreeMap<ReleaseId, Tracked>, fleet: &Fleet<'_>) -> u64 {
    if ledgers.is_empty() {
        return 0;
    }
    let mut rows = 0;
    let mut by_cohort: BTreeMap<&CohortId, Vec<_>> = BTreeMap::new();
    for (id, tracked) in ledgers {
        let release = fleet.release(id);
        by_cohort.entry(&release.cohort).or_default().push((release, tracked, fleet.health.attempts(id).peekable()));
    }
    let add_outsider = |release, tracked: &mut Tracked, (key, trial): (DeviceKey, Arc<Trial>)| {
        let device = fleet.find(&key);
        tracked.apply(release, &device, fleet.cohort_of(&device.known()), Some(&trial), Change::Add);
    };
    // Devices and attempts are both in key order, so only the devices outside a release's cohort need a lookup.
    for device in fleet.devices() {
        let cohort = fleet.cohort_of(&device.known());
        for (release, tracked, attempts) in cohort.and_then(|cohort| by_cohort.get_mut(cohort)).into_iter().flatten() {
            while let Some(attempt) = attempts.next_if(|(key, _)| *key < device.key) {
                add_outsider(*release, tracked, attempt);
            }
            let trial = attempts.next_if(|(key, _)| *key == device.key).map(|(_, trial)| trial);
            tracked.apply(release, &device, cohort, trial.as_deref(), Change::Add);
        }
        rows += 1;
    }
    for (release, tracked, attempts) in by_cohort.into_values().flatten() {
        attempts.for_each(|attempt| add_outsider(release, tracked, attempt));
        rows += tracked.outsiders.len() as u64;
    }
    rows
}

/// Replaces each device that differs between two versions of a fleet. `records` are the keys of the changed device records.
/// Returns the number of rows read.
fn apply_changes<'a>(
    ledgers: &mut BTreeMap<ReleaseId, Tracked>,
    (old, new): (&Fleet<'a>, &Fleet<'a>),
    records: impl Iterator<Item = &'a DeviceKey>,
    changes: &Changes<'a>,
    stale: &Stale,
) -> u64 {
    let changes_of = |table: Option<TableId>| table.and_then(|table| changes.get(&table)).into_iter().flatten().copied();
    let changed: BTreeSet<&DeviceKey> = changes_of(new.health.device_table(&new.product.id)).chain(records).collect();
    let mut affected: BTreeMap<&DeviceKey, Vec<usize>> = changed.iter().map(|key| (*key, Vec::new())).collect();
    let mut by_cohort: BTreeMap<CohortId, Vec<usize>> = BTreeMap::new();
    for (index, (id, tracked)) in ledgers.iter().enumerate() {
        by_cohort.entry(tracked.ledger.rules().cohort.clone()).or_default().push(index);
        let mut keys: Vec<&DeviceKey> = changes_of(new.health.trials(id).map(|trials| trials.table)).collect();
        if stale.contains(id) {
            let (before, after) = (&old.release(id).rollout, &new.release(id).rollout);
            keys.extend(changed_members(&before.admitted, &after.admitted));
            keys.extend(changed_members(&before.dismissed, &after.dismissed));
        }
        if tracked.outsiders.len() < changed.len() {
            keys.extend(tracked.outsiders.iter().filter_map(|key| changed.get(key)));
        } else {
            keys.extend(changed.iter().filter(|key| tracked.outsiders.contains(**key)));
        }
        keys.into_iter().for_each(|key| affected.entry(key).or_default().push(index));
    }
    let (mut ledgers, mut rows) = (Vec::from_iter(ledgers), changed.len() as u64);
    // Each version of a device is loaded once, because it may come from disk.
    for (key, mut indexes) in affected {
        let versions = [(old, Change::Remove), (new, Change::Add)].map(|(fleet, change)| {
            let device = fleet.find(key);
            (fleet, fleet.cohort_of(&device.known()), device, change)
        });
        if changed.contains(key) {
            indexes.extend(versions.iter().filter_map(|(_, cohort, ..)| by_cohort.get((*cohort)?)).flatten());
        }
        indexes.sort_unstable();
        indexes.dedup();
        rows += indexes.len() as u64;
        for index in indexes {
            let (id, tracked) = &mut ledgers[index];
            for (fleet, cohort, device, change) in &versions {
                tracked.apply(fleet.release(id), device, *cohort, fleet.health.trial(id, key).as_deref(), *change);
            }
        }
    }
    rows
}
