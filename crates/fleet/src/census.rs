//! Running counters of a product's devices: by where they are, what they run and how they are doing.
//!
//! A device's cohort depends on the catalog, so each node derives the counters itself, outside the event log. They are always exact for
//! one version of the catalog and the fleet state. A later version costs a lookup for each device that has changed. If the rules or most
//! devices have changed, one version is scanned in steps, and the previous counters stay available meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use tidegate_eligibility::Membership;
use tidegate_model::{
    Catalog, CohortId, DeviceKey, DeviceRecord, DeviceState, Product, ProductId, ReleaseId, Span, Timestamp, Updater, board,
    environment,
};

use crate::bucket::round_up;
use crate::known::{Known, LOOKUP_COST_ROWS, Loaded};
use crate::limits::{CENSUS_SEEN_BUCKETS, CRASH_LOOP_BUCKET, CRASH_LOOP_GAP_MAX, SILENT_AFTER_MAX, UPDATE_SILENCE_BUCKET};
use crate::place_samples::{Place, PlaceSamples};
use crate::{FleetState, Seen};

tidegate_model::named_enum! {
    /// How a device is doing. The first that applies counts.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Condition {
        /// It has not been seen within its product's `active_window`.
        Departed = "departed",
        /// It says that its software is down or half installed, or keeps crashing.
        Unhealthy = "unhealthy",
        /// It has not been seen for a day, or ever, or it has stopped checking during an update.
        Silent = "silent",
        /// It downloads or installs a release.
        Updating = "updating",
        /// None of the above.
        Healthy = "healthy",
    }
}

/// What a device's [`Condition`] at any later time follows from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Signs {
    is_unhealthy: bool,
    is_updating: bool,
    /// Rounded up, so that devices share a counter.
    crashing_until: Option<Timestamp>,
    /// Likewise.
    seen_at: Option<Timestamp>,
    /// Likewise.
    overdue_at: Option<Timestamp>,
}

/// What the devices of one counter have in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Group {
    /// Their cohort, which is that of their board if they have one.
    pub cohort: Option<CohortId>,
    /// Their environment, if a cohort's rule or a stage names it.
    pub environment: Option<Arc<str>>,
    /// The release that they run.
    pub runs: Option<ReleaseId>,
    /// How they are doing.
    pub signs: Signs,
}

/// The counters of one product. Cloning is cheap.
#[derive(Clone)]
pub struct Census {
    product: ProductId,
    complete: Option<Counts>,
    /// The scan in progress, and its next device.
    scan: Option<(Counts, Option<DeviceKey>)>,
}

/// Counters, and what they were counted from.
#[derive(Clone)]
struct Counts {
    catalog: Catalog,
    fleet_state: FleetState,
    as_of: Timestamp,
    environments: Arc<BTreeSet<Arc<str>>>,
    groups: OrdMap<Group, u64>,
    samples: PlaceSamples,
    rows_read: u64,
}

/// After how long a device of a product counts as silent.
pub fn silent_after(product: &Product) -> Span {
    product.active_window.min(SILENT_AFTER_MAX)
}

impl Group {
    pub(crate) fn place(&self, catalog: &Catalog, product: &ProductId) -> Place {
        let cohort = self.cohort.as_ref().map(|id| board::without_board(catalog, product, id).clone());
        Place { cohort, environment: self.environment.clone() }
    }
}

impl Signs {
    /// Those of a device, which may only be registered.
    pub fn of(product: &Product, seen: Option<&Seen>) -> Self {
        let Some(seen) = seen else { return Self::default() };
        let crashes = seen.history.earlier_crash_at.zip(seen.history.last_crash_at);
        let looping = crashes.filter(|(earlier, last)| *last <= earlier.plus(CRASH_LOOP_GAP_MAX));
        // For a hawkBit client, the attribute only names an installation that it has never confirmed.
        let is_own_word = seen.report.as_ref().is_none_or(|report| report.updater != Some(Updater::Ddi));
        Self {
            is_unhealthy: seen.unhealthy_release().is_some() && is_own_word,
            is_updating: seen.installations().next().is_some(),
            crashing_until: looping.map(|(_, last)| round_up(last.plus(CRASH_LOOP_GAP_MAX), CRASH_LOOP_BUCKET)),
            seen_at: Some(round_up(seen.at, Span::from_millis(silent_after(product).as_millis() / CENSUS_SEEN_BUCKETS))),
            overdue_at: seen
                .overdue_at()
                .filter(|at| *at < seen.at.plus(silent_after(product)))
                .map(|at| round_up(at, UPDATE_SILENCE_BUCKET)),
        }
    }

    /// The condition at `now`.
    pub fn condition(self, product: &Product, now: Timestamp) -> Condition {
        match self.seen_at {
            Some(at) if at.plus(product.active_window) <= now => Condition::Departed,
            _ if self.is_unhealthy || self.crashing_until > Some(now) => Condition::Unhealthy,
            at if at.is_none_or(|at| at.plus(silent_after(product)) <= now) => Condition::Silent,
            _ if self.overdue_at.is_some_and(|at| at <= now) => Condition::Silent,
            _ if self.is_updating => Condition::Updating,
            _ => Condition::Healthy,
        }
    }
}

impl Census {
    /// Nothing is counted yet.
    pub fn new(product: ProductId) -> Self {
        Self { product, complete: None, scan: None }
    }

    /// Works towards the counters of these inputs, and reads about `rows_max` rows at most. It scans if the changes would take more.
    pub fn advance(&mut self, catalog: &Catalog, fleet_state: &FleetState, now: Timestamp, rows_max: u64) {
        if self.scan.is_none() && !self.catch_up(catalog, fleet_state, now, rows_max) {
            self.scan = Some((self.begin(catalog, fleet_state, now), None));
        }
        let Some((mut counts, first)) = self.scan.take() else { return };
        match counts.scan(&self.product, first, rows_max) {
            Some(next) => self.scan = Some((counts, Some(next))),
            None => self.complete = Some(counts),
        }
    }

    /// Counts the devices that have changed, unless a scan would be cheaper or that takes more than `rows_max`. Returns whether it has.
    pub fn catch_up(&mut self, catalog: &Catalog, fleet_state: &FleetState, now: Timestamp, rows_max: u64) -> bool {
        let Some(old) = &self.complete else { return false };
        let mut new = Counts { groups: old.groups.clone(), ..self.begin(catalog, fleet_state, now) };
        let Some(changed) = old.changes(&new, &self.product, rows_max) else { return false };
        let (mut deltas, mut samples) = (BTreeMap::new(), old.samples.clone());
        for (counts, delta) in [(old, -1), (&new, 1)].into_iter().filter(|_| !changed.is_empty()) {
            let devices = changed.iter().map(|key| Loaded::find(&counts.catalog, &counts.fleet_state, &self.product, key));
            counts.tally(&self.product, devices, delta, (&mut deltas, &mut samples));
        }
        new.add(deltas);
        self.complete = Some(Counts { samples, ..new });
        true
    }

    /// The last complete counters, and the time of which they are; `None` before the first.
    pub fn groups(&self) -> Option<(impl Iterator<Item = (&Group, u64)>, Timestamp)> {
        self.complete.as_ref().map(|counts| (counts.groups.iter().map(|(group, devices)| (group, *devices)), counts.as_of))
    }

    /// Some of the devices of a place, and all of a small one.
    pub(crate) fn sample<'a>(&'a self, place: &'a Place) -> impl Iterator<Item = &'a DeviceKey> {
        self.complete.iter().flat_map(|counts| counts.samples.of(place))
    }

    /// How much of the scan in progress is done; `None` if there is none.
    pub fn scanned_percent(&self) -> Option<u64> {
        let (counts, _) = self.scan.as_ref()?;
        Some((counts.rows_read * 100 / counts.fleet_state.usage(&self.product).devices.max(1)).min(99))
    }

    fn begin(&self, catalog: &Catalog, fleet_state: &FleetState, now: Timestamp) -> Counts {
        let is_same =
            |old: &&Counts| old.catalog.cohorts().ptr_eq(catalog.cohorts()) && old.catalog.policies().ptr_eq(catalog.policies());
        let known = self.complete.as_ref().filter(is_same).map(|old| Arc::clone(&old.environments));
        let environments = known.unwrap_or_else(|| Arc::new(environments(catalog, &self.product)));
        Counts {
            catalog: catalog.clone(),
            fleet_state: fleet_state.clone(),
            as_of: now,
            environments,
            groups: OrdMap::new(),
            samples: PlaceSamples::default(),
            rows_read: 0,
        }
    }
}

impl Counts {
    /// The devices that differ in `new`; `None` if all may, or if they are too many.
    fn changes(&self, new: &Self, product: &ProductId, rows_max: u64) -> Option<BTreeSet<DeviceKey>> {
        let [before, after] = [self, new].map(|counts| {
            let product = &counts.catalog.products().get(product)?.body;
            Some((Membership::of(&counts.catalog, product), silent_after(product), &counts.environments))
        });
        (before == after).then_some(())?;
        // Each is read in both versions.
        let devices_max = usize::try_from(rows_max / (2 * LOOKUP_COST_ROWS)).unwrap_or(usize::MAX);
        let mut changed = new.fleet_state.devices_changed_since(&self.fleet_state, product, devices_max)?;
        let records = self.catalog.records().changed_in(new.catalog.records());
        changed.extend(records.into_iter().filter(|(of, _)| of == product).map(|(_, key)| key));
        (changed.len() <= devices_max).then_some(changed)
    }

    /// Counts `rows_max` devices from `first` on, and returns the next one.
    fn scan(&mut self, product: &ProductId, first: Option<DeviceKey>, rows_max: u64) -> Option<DeviceKey> {
        let (mut devices, mut deltas) = (Loaded::scan(&self.catalog, &self.fleet_state, product, first), BTreeMap::new());
        let (mut samples, rows) = (std::mem::take(&mut self.samples), usize::try_from(rows_max).unwrap_or(usize::MAX));
        self.tally(product, devices.by_ref().take(rows), 1, (&mut deltas, &mut samples));
        let next = devices.next().map(|device| device.key);
        drop(devices);
        self.add(deltas);
        self.samples = samples;
        self.rows_read = self.rows_read.saturating_add(rows_max);
        next
    }

    fn tally<'a>(
        &self,
        product: &ProductId,
        devices: impl Iterator<Item = Loaded<'a>>,
        delta: i64,
        (deltas, samples): (&mut BTreeMap<Group, i64>, &mut PlaceSamples),
    ) {
        let Some(product) = self.catalog.products().get(product).map(|stored| &stored.body) else { return };
        let membership = Membership::of(&self.catalog, product);
        for device in devices {
            let known = device.known();
            if is_in_service(&known) {
                let group = Group {
                    cohort: membership.cohort_of(known.record, &known).cloned(),
                    environment: known
                        .resolved_attribute(environment::ATTRIBUTE)
                        .and_then(|name| self.environments.get(name))
                        .cloned(),
                    runs: known.seen.and_then(|seen| seen.runs.clone()),
                    signs: Signs::of(product, known.seen),
                };
                let place = group.place(&self.catalog, &product.id);
                if delta > 0 {
                    samples.insert(place, known.key)
                } else {
                    samples.remove(&place, known.key)
                }
                *deltas.entry(group).or_default() += delta;
            }
        }
    }

    fn add(&mut self, deltas: BTreeMap<Group, i64>) {
        for (group, delta) in deltas.into_iter().filter(|(_, delta)| *delta != 0) {
            match self.groups.get(&group).copied().unwrap_or_default().saturating_add_signed(delta) {
                0 => self.groups.remove(&group),
                devices => self.groups.insert(group, devices),
            };
        }
    }
}

/// Whether a device exists, and has not been decommissioned.
pub(crate) fn is_in_service(known: &Known<'_>) -> bool {
    known.record.map(DeviceRecord::state).map_or(known.seen.is_some(), |state| state != DeviceState::Decommissioned)
}

/// The environments that a product's cohorts and stages name. Devices could report any number of others.
fn environments(catalog: &Catalog, product: &ProductId) -> BTreeSet<Arc<str>> {
    let rules = catalog.cohorts().values().filter(|it| it.body.product == *product).flat_map(|it| &it.body.rules);
    let policies =
        catalog.releases().values().filter(|it| it.body.product == *product).filter_map(|it| catalog.policies().get(&it.body.id));
    let selectors = rules.chain(policies.flat_map(|it| &it.body.stages).map(|stage| &stage.selector));
    selectors.filter_map(|it| it.attributes.get(environment::ATTRIBUTE)).flatten().map(|name| name.as_str().into()).collect()
}
