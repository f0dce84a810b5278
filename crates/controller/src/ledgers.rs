//! Keeps a [`Ledger`] for each rollout in step with the catalog and the evidence.
//!
//! An update costs only as much as has changed: the catalog is compared with its previous version, and the evidence logs its changes.
//! A ledger is rebuilt when its rules change, such as when a stage opens. That takes a [`scan`] of the product's devices, which may be
//! spread over many updates. Until it ends, the ledger is incomplete: it counts a part of the devices, and follows their changes.

mod scan;
mod tracked;

use std::collections::{BTreeMap, BTreeSet};

use tidegate_eligibility::targets::Installed;
use tidegate_fleet::FleetState;
use tidegate_fleet::tables::{Changes, TableId};
use tidegate_model::{Catalog, CohortId, DeviceKey, ProductId, Release, ReleaseId, Timestamp, continuous, pacing, withdrawal};

use self::scan::Budget;
use self::tracked::{Cursor, Tracked};
use crate::diff::{changed_keys, changed_members};
use crate::engine::{Learned, Overtaken};
use crate::fleet::Fleet;
use crate::grace::{Grace, Outage};
use crate::ledger::{Change, Ledger, Rules};
use crate::restrictions::Restrictions;
use crate::rollout_view::RolloutView;
use crate::stale::Stale;

/// The ledgers, and the inputs that they reflect.
#[derive(Clone, Default)]
pub(crate) struct Ledgers {
    catalog: Catalog,
    fleet_state: FleetState,
    pub(crate) restrictions: Restrictions,
    pub(crate) outage: Option<Outage>,
    by_product: BTreeMap<ProductId, BTreeMap<ReleaseId, Tracked>>,
    /// For each paced rollout, the paced ones that continue behind it or were rolled back there, with their distance.
    overtaken: BTreeMap<ReleaseId, BTreeSet<(usize, ReleaseId)>>,
    /// Whether every device that reports on a release is taken to have had its offer.
    pub(crate) assumes_offers: bool,
    /// Device rows read so far.
    pub(crate) rows_read: u64,
}

/// Which devices a ledger counts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Coverage {
    All,
    /// All that have reported a failure of the release, and some others.
    Failures(Unread),
    /// It may lack failures too.
    Part,
}

/// Upper bounds on the devices that an incomplete ledger lacks. They come from counters that the fleet store keeps across restarts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Unread {
    /// Those with an attempt at the release.
    pub(crate) attempts: u64,
    /// Those without one that were offered the release, or run it.
    pub(crate) offers: u64,
}

impl Ledgers {
    /// The complete ledger of one rollout. Reads all devices of its product.
    pub(crate) fn of_one(catalog: &Catalog, fleet_state: &FleetState, view: RolloutView<'_>, now: Timestamp) -> Self {
        let mut ledgers = Self::default();
        ledgers.update(catalog, fleet_state, std::iter::once(view), None, now, u64::MAX);
        ledgers
    }

    /// The ledger of a release, which may be incomplete.
    pub(crate) fn get(&self, release: &Release) -> Option<&Ledger> {
        Some(&self.tracked(release)?.ledger)
    }

    /// The rollouts whose proof decides how many canaries a release gets.
    pub(crate) fn overtaken_by(&self, release: &Release) -> Overtaken<'_> {
        let population = |id| Some(&self.by_product.get(&release.product)?.get(id)?.ledger.summary().population);
        let earlier = self.overtaken.get(&release.id).into_iter().flatten();
        let is_rolled_back = |id: &ReleaseId| {
            self.catalog.releases().get(id).and_then(|it| withdrawal::rollback_since(&it.body.rollout)).is_some()
        };
        Overtaken(
            earlier.filter_map(|(_, id)| Some((id, if is_rolled_back(id) { None } else { Some(population(id)?) }))).collect(),
        )
    }

    /// `None` if the release has no ledger.
    pub(crate) fn coverage(&self, release: &Release) -> Option<Coverage> {
        let (tracked, fleet_state) = (self.tracked(release)?, &self.fleet_state);
        if tracked.is_complete() {
            return Some(Coverage::All);
        }
        if tracked.failures != Cursor::End {
            return Some(Coverage::Part);
        }
        let offers = fleet_state.offers(&release.product, &release.id).into_iter().flat_map(|offers| offers.iter());
        let running = fleet_state.current_versions(&release.product).filter(|(runs, _)| *runs == Some(&release.id));
        let exposed: u64 = offers.map(|(_, devices)| devices).chain(running.map(|(_, devices)| devices)).sum();
        let attempts = fleet_state.attempts_at(&release.id).map_or(0, |attempts| attempts.rows.attempts);
        let without_attempt = fleet_state.usage(&release.product).devices.saturating_sub(attempts);
        let offers = exposed.saturating_sub(tracked.exposed).min(without_attempt);
        Some(Coverage::Failures(Unread { attempts: attempts.saturating_sub(tracked.attempted), offers }))
    }

    /// The releases whose ledger is incomplete.
    pub(crate) fn incomplete(&self) -> impl Iterator<Item = &ReleaseId> {
        self.by_product.values().flatten().filter(|(_, tracked)| !tracked.is_complete()).map(|(id, _)| id)
    }

    /// What the gate of each rollout has learned from its fleet.
    pub(crate) fn learned(&self) -> impl Iterator<Item = (&ReleaseId, Learned)> {
        self.by_product.values().flatten().filter_map(|(id, tracked)| Some((id, tracked.ledger.rules().learned()?)))
    }

    fn tracked(&self, release: &Release) -> Option<&Tracked> {
        self.by_product.get(&release.product)?.get(&release.id)
    }

    /// Brings the ledgers of `rollouts` up to date, and drops all others. It scans about `scan_rows_max` rows for those that are
    /// incomplete. Returns the rollouts whose inputs have changed.
    pub(crate) fn update<'a>(
        &mut self,
        catalog: &Catalog,
        fleet_state: &FleetState,
        rollouts: impl Iterator<Item = RolloutView<'a>>,
        outage: Option<Outage>,
        now: Timestamp,
        scan_rows_max: u64,
    ) -> Stale {
        let mut wanted: BTreeMap<&ProductId, Vec<RolloutView<'a>>> = BTreeMap::new();
        for view in rollouts {
            wanted.entry(&view.release().product).or_default().push(view);
        }
        let previous = std::mem::take(self);
        let (mut by_product, mut rows_read) = (previous.by_product, previous.rows_read);
        self.assumes_offers = previous.assumes_offers;
        self.overtaken = overtaken(catalog, wanted.values().flatten());
        let restrictions = previous.restrictions.at(catalog, now);
        let concerns_all = !restrictions.has_same_groups(&previous.restrictions);
        let mut stale = if concerns_all { Stale::All } else { Stale::between(&previous.catalog, catalog) };
        let records = previous.catalog.records().changed_in(catalog.records());
        let records: Vec<_> = records.iter().chain(previous.restrictions.changed_devices(&restrictions)).collect();
        let redefined = redefined_products(&previous.catalog, catalog, &previous.fleet_state);
        let changes = fleet_state.changes_since(&previous.fleet_state);
        for (product, rollouts) in wanted {
            let Some(new) = Fleet::of(catalog, fleet_state, &restrictions, product) else { continue };
            let old = Fleet::of(&previous.catalog, &previous.fleet_state, &previous.restrictions, product)
                .filter(|old| old.has_same_cohorts(&new) && !redefined.contains(product))
                .filter(|old| {
                    old.fleet_state.device_table(product).is_none_or(|table| Some(table) == fleet_state.device_table(product))
                })
                .zip(changes.as_ref());
            let mut before = by_product.remove(product).filter(|_| old.is_some()).unwrap_or_default();
            let (mut kept, mut built) = (BTreeMap::new(), BTreeMap::new());
            let check_interval = fleet_state.check_interval(product);
            for view in rollouts {
                let id = &view.release().id;
                let timing = before.get(id).and_then(|tracked| tracked.ledger.rules().timing.as_ref());
                let learned = timing.map(|timing| timing.learned);
                let rules = || Rules::of(&new, &view, learned, previous.assumes_offers);
                let mut later = continuous::successors(catalog, view.release());
                let is_outdated = timing.is_some_and(|timing| timing.is_outdated(fleet_state, id, check_interval));
                let is_stale = stale.contains(id) || is_outdated || later.any(|later| stale.contains(&later.id));
                let has_same_rules = |tracked: &Tracked| !is_stale || rules().as_ref() == Some(tracked.ledger.rules());
                let table = |fleet_state: &FleetState| fleet_state.attempts_at(id).map(|attempts| attempts.table);
                let has_same_table = table(&previous.fleet_state).is_none_or(|old| Some(old) == table(fleet_state));
                let as_of = Grace::of(catalog, &view, outage, now).map_or(now, |grace| grace.since.min(now));
                let mut existing = before.remove(id);
                if let Some(mut tracked) =
                    existing.take_if(|tracked| has_same_table && tracked.is_usable_at(as_of) && has_same_rules(tracked))
                {
                    tracked.begin(as_of, now);
                    kept.insert(id.clone(), tracked);
                } else if let Some(rules) = rules() {
                    let mut tracked = Tracked::new(rules, as_of, now);
                    existing.into_iter().for_each(|replaced| tracked.ledger.succeed(*replaced.ledger));
                    built.insert(id.clone(), tracked);
                }
            }
            if let Some((old, changes)) = old.filter(|_| !kept.is_empty()) {
                let records = records.iter().filter(|(of, _)| of == product).map(|(_, key)| key);
                rows_read += apply_changes(&mut kept, (&old, &new), records, changes, &stale);
            }
            kept.append(&mut built);
            self.by_product.insert(product.clone(), kept);
        }
        (self.catalog, self.fleet_state, self.rows_read) = (catalog.clone(), fleet_state.clone(), rows_read);
        (self.outage, self.restrictions) = (outage, restrictions);
        if scan_rows_max > 0 {
            self.scan(Budget(scan_rows_max));
        }
        for (id, tracked) in self.by_product.values_mut().flatten() {
            if tracked.ledger.advance(catalog, tracked.as_of, tracked.devices == Cursor::End) {
                stale.insert(id);
            }
        }
        for (later, earlier) in self.overtaken.iter().chain(&previous.overtaken) {
            if earlier.iter().any(|(_, id)| stale.contains(id)) {
                stale.insert(later);
            }
        }
        if outage == previous.outage { stale } else { Stale::All }
    }

    fn scan(&mut self, mut budget: Budget) {
        let unfinished = self.by_product.iter_mut().filter(|(_, ledgers)| !ledgers.values().all(Tracked::is_complete));
        let unfinished: Vec<_> = unfinished.collect();
        for (takers, (product, ledgers)) in (1..=unfinished.len()).rev().zip(unfinished) {
            let fleet = Fleet::of(&self.catalog, &self.fleet_state, &self.restrictions, product)
                .expect("ledgers exist only for products of their catalog");
            self.rows_read += budget.share(takers, |budget| scan::proceed(ledgers, &fleet, budget));
        }
    }
}

/// Indexes the overtaken ones of `rollouts` by the releases that are ahead of them, and likewise those that were rolled back there.
fn overtaken<'a>(
    catalog: &'a Catalog,
    rollouts: impl Iterator<Item = &'a RolloutView<'a>>,
) -> BTreeMap<ReleaseId, BTreeSet<(usize, ReleaseId)>> {
    let is_paced = |view: &RolloutView<'_>| view.stage().is_some_and(pacing::is_paced);
    let mut by_later: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    let running = rollouts.filter(|view| continuous::is_overtaken(view.release(), &view.policy) && is_paced(view));
    let rolled_back = catalog.releases().values().filter(|it| !it.body.rollout.was_completed);
    let rolled_back = rolled_back.filter_map(|it| Some((&it.body, Some(withdrawal::rollback_since(&it.body.rollout)?))));
    for (earlier, ended_at) in running.map(|view| (view.release(), None)).chain(rolled_back) {
        let has_overtaken = |later: &&Release| ended_at.is_none() || later.rollout.activated_at < ended_at;
        for (distance, later) in continuous::successors(catalog, earlier).take_while(has_overtaken).enumerate() {
            if catalog.releases().get(&later.id).is_some_and(|stored| is_paced(&RolloutView::of(catalog, stored))) {
                by_later.entry(later.id.clone()).or_default().insert((distance, earlier.id.clone()));
            }
        }
    }
    by_later
}

/// The products in which a release that devices run has changed in a way that decides what they can update to.
fn redefined_products<'a>(old: &'a Catalog, new: &'a Catalog, fleet_state: &FleetState) -> BTreeSet<&'a ProductId> {
    let bundles: BTreeSet<_> = changed_keys(old.bundles(), new.bundles()).collect();
    let of_bundles =
        new.releases().iter().take_while(|_| !bundles.is_empty()).filter(|(_, it)| bundles.contains(&it.body.bundle));
    let mut changed: BTreeSet<_> = changed_keys(old.releases(), new.releases()).chain(of_bundles.map(|(id, _)| id)).collect();
    let reverts_to_one = |release: &Release| release.rollout.revert_to.as_ref().is_some_and(|to| changed.contains(to));
    let reverted = new.releases().iter().take_while(|_| !changed.is_empty()).filter(|(_, it)| reverts_to_one(&it.body));
    let reverted: Vec<_> = reverted.map(|(id, _)| id).collect();
    changed.extend(reverted);
    changed.retain(|id| Installed::of(old, id) != Installed::of(new, id));
    let runs_one = |product: &&ProductId| {
        fleet_state.current_versions(product).any(|(runs, _)| runs.is_some_and(|runs| changed.contains(runs)))
    };
    old.products().keys().take_while(|_| !changed.is_empty()).filter(runs_one).collect()
}

/// Replaces each device that differs between two versions of a fleet. `records` are the devices whose record or holds changed.
/// Returns the number of rows read.
fn apply_changes<'a>(
    ledgers: &mut BTreeMap<ReleaseId, Tracked>,
    (old, new): (&Fleet<'a>, &Fleet<'a>),
    records: impl Iterator<Item = &'a DeviceKey>,
    changes: &Changes<'a>,
    stale: &Stale,
) -> u64 {
    let changes_of = |table: Option<TableId>| table.and_then(|table| changes.get(&table)).into_iter().flatten().copied();
    let changed: BTreeSet<&DeviceKey> = changes_of(new.fleet_state.device_table(&new.product.id)).chain(records).collect();
    let mut affected: BTreeMap<&DeviceKey, Vec<usize>> = changed.iter().map(|key| (*key, Vec::new())).collect();
    let mut by_cohort: BTreeMap<CohortId, Vec<usize>> = BTreeMap::new();
    for (index, (id, tracked)) in ledgers.iter().enumerate() {
        by_cohort.entry(tracked.ledger.rules().cohort.clone()).or_default().push(index);
        let mut keys: Vec<&DeviceKey> = changes_of(new.fleet_state.attempts_at(id).map(|attempts| attempts.table)).collect();
        if stale.contains(id) {
            let (before, after) = (&old.release(id).rollout, &new.release(id).rollout);
            keys.extend(changed_members(&before.admitted, &after.admitted));
            keys.extend(changed_members(&before.dismissed, &after.dismissed));
            keys.extend(old.release(id).consents.symmetric_difference(&new.release(id).consents));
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
            let after = new.fleet_state.attempt(id, key);
            let changed_attempts = new.fleet_state.attempts_at(id).and_then(|attempts| changes.get(&attempts.table));
            let is_changed = changed_attempts.is_some_and(|keys| keys.contains(key));
            let before = if is_changed { old.fleet_state.attempt(id, key) } else { after.clone() };
            for ((fleet, cohort, device, change), attempt) in versions.iter().zip([before, after]) {
                if tracked.covers(key, attempt.as_deref()) {
                    tracked.apply(fleet, fleet.release(id), device, *cohort, attempt.as_deref(), *change);
                }
            }
        }
    }
    rows
}
