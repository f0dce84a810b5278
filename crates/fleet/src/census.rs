//! Running counters of a product's devices: by where they are, what they run and how they are doing.
//!
//! A device's cohort depends on the catalog, so each node derives the counters itself, outside the event log. A new version of the catalog
//! and the fleet state costs a lookup for each device that has changed. If the rules or too many devices have changed, all are scanned in
//! steps, and the previous counters stay available meanwhile.
//!
//! The store keeps every row that an old version of the fleet state may read. So each step reads the current version, and corrects the
//! devices before it. If those change too fast, it counts each device as it was at its own step, and another scan follows.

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
    scan: Option<Scan>,
}

#[derive(Clone)]
struct Scan {
    /// Of the devices before `next`.
    counts: Counts,
    next: DeviceKey,
    rows_read: u64,
    percent: u64,
}

#[derive(Clone)]
struct Counts {
    /// The version for which they are exact; `None` if they cannot follow changes.
    inputs: Option<Inputs>,
    /// No device is counted as it was before this time.
    as_of: Timestamp,
    groups: OrdMap<Group, u64>,
    samples: PlaceSamples,
}

/// One version of what devices are counted from.
#[derive(Clone)]
struct Inputs {
    catalog: Catalog,
    fleet_state: FleetState,
    environments: Arc<BTreeSet<Arc<str>>>,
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

    /// Works towards the counters of these inputs. It reads about `rows_max` rows for changes, and as many for a scan.
    pub fn advance(&mut self, catalog: &Catalog, fleet_state: &FleetState, now: Timestamp, rows_max: u64) {
        if self.scan.is_none() && self.catch_up(catalog, fleet_state, now, rows_max) {
            return;
        }
        let inputs = self.inputs(catalog, fleet_state);
        self.complete.iter_mut().for_each(|counts| counts.inputs = None);
        let (mut counts, first, rows_read) = match self.scan.take() {
            Some(Scan { mut counts, next, rows_read, .. }) => {
                if !counts.follow(inputs.clone(), &self.product, Some(&next), now, rows_max) {
                    counts.inputs = None;
                }
                (counts, Some(next), rows_read)
            }
            None => {
                let (groups, samples) = Default::default();
                (Counts { inputs: Some(inputs.clone()), as_of: now, groups, samples }, None, 0)
            }
        };
        let mut devices = Loaded::scan(catalog, fleet_state, &self.product, first);
        counts.add(&inputs, &self.product, devices.by_ref().take(usize::try_from(rows_max).unwrap_or(usize::MAX)), 1);
        let Some(next) = devices.next().map(|device| device.key) else { return self.complete = Some(counts) };
        let rows_read = rows_read.saturating_add(rows_max);
        let percent = (rows_read * 100 / fleet_state.usage(&self.product).devices.max(1)).min(99);
        self.scan = Some(Scan { counts, next, rows_read, percent });
    }

    /// Counts the devices that have changed, unless a scan would be cheaper or that takes more than `rows_max`. Returns whether it has.
    pub fn catch_up(&mut self, catalog: &Catalog, fleet_state: &FleetState, now: Timestamp, rows_max: u64) -> bool {
        let inputs = self.complete.as_ref().is_some_and(|it| it.inputs.is_some()).then(|| self.inputs(catalog, fleet_state));
        self.complete.as_mut().zip(inputs).is_some_and(|(counts, new)| counts.follow(new, &self.product, None, now, rows_max))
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
        self.scan.as_ref().map(|scan| scan.percent)
    }

    fn inputs(&self, catalog: &Catalog, fleet_state: &FleetState) -> Inputs {
        let is_same =
            |old: &&Inputs| old.catalog.cohorts().ptr_eq(catalog.cohorts()) && old.catalog.policies().ptr_eq(catalog.policies());
        let known = self.complete.as_ref().and_then(|counts| counts.inputs.as_ref()).filter(is_same);
        let environments =
            known.map_or_else(|| Arc::new(environments(catalog, &self.product)), |old| Arc::clone(&old.environments));
        Inputs { catalog: catalog.clone(), fleet_state: fleet_state.clone(), environments }
    }
}

impl Inputs {
    /// The devices that differ in `new`; `None` if all may, or if they are too many.
    fn changes(&self, new: &Self, product: &ProductId, rows_max: u64) -> Option<BTreeSet<DeviceKey>> {
        let [before, after] = [self, new].map(|inputs| {
            let product = &inputs.catalog.products().get(product)?.body;
            Some((Membership::of(&inputs.catalog, product), silent_after(product), &inputs.environments))
        });
        (before == after).then_some(())?;
        // Each is read in both versions.
        let devices_max = usize::try_from(rows_max / (2 * LOOKUP_COST_ROWS)).unwrap_or(usize::MAX);
        let mut changed = new.fleet_state.devices_changed_since(&self.fleet_state, product, devices_max)?;
        let records = self.catalog.records().changed_in(new.catalog.records());
        changed.extend(records.into_iter().filter(|(of, _)| of == product).map(|(_, key)| key));
        (changed.len() <= devices_max).then_some(changed)
    }
}

impl Counts {
    /// Recounts the changed devices before `end`. Returns false, and changes nothing, if they are unknown or too many.
    fn follow(&mut self, new: Inputs, product: &ProductId, end: Option<&DeviceKey>, now: Timestamp, rows_max: u64) -> bool {
        let Some(mut changed) = self.inputs.as_ref().and_then(|old| old.changes(&new, product, rows_max)) else { return false };
        changed.retain(|key| end.is_none_or(|end| key < end));
        let old = self.inputs.take();
        for (inputs, delta) in old.iter().map(|old| (old, -1)).chain([(&new, 1)]).filter(|_| !changed.is_empty()) {
            let devices = changed.iter().map(|key| Loaded::find(&inputs.catalog, &inputs.fleet_state, product, key));
            self.add(inputs, product, devices, delta);
        }
        (self.inputs, self.as_of) = (Some(new), now);
        true
    }

    fn add<'a>(&mut self, inputs: &Inputs, product: &ProductId, devices: impl Iterator<Item = Loaded<'a>>, delta: i64) {
        let Some(product) = inputs.catalog.products().get(product).map(|stored| &stored.body) else { return };
        let (membership, mut deltas) = (Membership::of(&inputs.catalog, product), BTreeMap::<Group, i64>::new());
        for device in devices {
            let known = device.known();
            if !is_in_service(&known) {
                continue;
            }
            let environment = known.resolved_attribute(environment::ATTRIBUTE).and_then(|name| inputs.environments.get(name));
            let group = Group {
                cohort: membership.cohort_of(known.record, &known).cloned(),
                environment: environment.cloned(),
                runs: known.seen.and_then(|seen| seen.runs.clone()),
                signs: Signs::of(product, known.seen),
            };
            let place = group.place(&inputs.catalog, &product.id);
            if delta > 0 {
                self.samples.insert(place, known.key);
            } else {
                self.samples.remove(&place, known.key);
            }
            *deltas.entry(group).or_default() += delta;
        }
        for (group, delta) in deltas {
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
