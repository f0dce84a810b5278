//! The evidence: which devices are there, and what became of their installations.
//!
//! What an event is about is found in the catalog once, when it is taken in ([`Attribution`]). From then on evidence depends on
//! nothing but what was taken in, in its order: who takes in the same comes to the same, and [`rows`] carry it elsewhere.

mod attribution;
pub(crate) mod codes;
mod ids;
mod neighbours;
mod recall;
pub mod rows;
mod running;
mod seen;
mod totals;
pub(crate) mod trial;
mod version_counts;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use tidegate_model::{
    BundleId, Catalog, CatalogChange, DeviceKey, Object, ObjectRef, Outcomes, ProductId, Release, ReleaseId, RolloutState, Span,
    Timestamp,
};

pub use self::attribution::Attribution;
pub use self::neighbours::Troubles;
pub use self::running::ToldRelease;
pub(crate) use self::seen::{Seen, SeenFacts};
pub use self::version_counts::VersionChange;

use crate::event::{Event, EventKind, Intake, Sighting};
use crate::health::codes::Reports;
use crate::health::ids::SeenIds;
use crate::health::neighbours::Neighbours;
use crate::health::totals::{Standing, Totals};
use crate::health::trial::{Baseline, Moment, Trial};
use crate::health::version_counts::VersionCounts;
use crate::limits;

/// All attempts at one release.
#[derive(Clone, Debug)]
pub(crate) struct Trials {
    product: ProductId,
    bundle: BundleId,
    pub(crate) devices: OrdMap<DeviceKey, Trial>,
    /// Codes of failures.
    codes: OrdMap<String, Reports>,
    /// What these attempts come to.
    totals: Totals,
    /// What those came to that were forgotten to make room.
    forgotten: Totals,
}

impl Trials {
    fn new(product: ProductId, bundle: BundleId) -> Self {
        let (totals, forgotten) = (Totals::default(), Totals::default());
        Self { product, bundle, devices: OrdMap::new(), codes: OrdMap::new(), totals, forgotten }
    }
}

/// A release whose attempts no gate watches any more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finished {
    /// Its id.
    pub release: ReleaseId,
    /// Whether the release is gone, too.
    pub is_deleted: bool,
}

/// Names of what a device rolled back by itself.
type Memory = (ProductId, BundleId, DeviceKey);

/// Evidence. A clone costs nothing and is a frozen view.
#[derive(Clone, Debug, Default)]
pub struct Health {
    ids: SeenIds,
    seen: OrdMap<ProductId, OrdMap<DeviceKey, Seen>>,
    seen_total: usize,
    /// Descriptions that several devices may have.
    shared_facts: OrdSet<Arc<SeenFacts>>,
    versions: VersionCounts,
    neighbours: Neighbours,
    trials: OrdMap<ReleaseId, Trials>,
    trials_total: usize,
    roll_backs: OrdSet<Memory>,
    /// Number of events taken in.
    arrivals: u64,
    /// Releases whose gate has failed and was not acknowledged yet.
    failed_gates: OrdSet<ReleaseId>,
    /// The last acknowledgement of a failed gate, and how many events had been taken in until then.
    acknowledged: OrdMap<ReleaseId, (Timestamp, u64)>,
    /// Attempts with failures, so that back-offs are found without looking at all.
    troubled: OrdSet<(ReleaseId, DeviceKey)>,
}

/// Most devices are like many others: what they say of themselves is kept once.
fn share(shared: &mut OrdSet<Arc<SeenFacts>>, facts: SeenFacts) -> Arc<SeenFacts> {
    if let Some(known) = shared.get(&facts) {
        return Arc::clone(known);
    }
    let facts = Arc::new(facts);
    if shared.len() < limits::SHARED_FACTS_MAX {
        shared.insert(Arc::clone(&facts));
    }
    facts
}

impl Health {
    /// No evidence at all.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// A device was seen by a check.
    pub fn sight(&mut self, sighting: &Sighting, at: Timestamp) {
        let facts = SeenFacts::of(sighting);
        self.note_seen(&sighting.product, &sighting.device, at, Some(facts), SeenFacts::default);
        self.note_running(&sighting.product, &sighting.device, sighting.runs.as_ref(), at);
        let seen = self.seen.get_mut(&sighting.product).and_then(|devices| devices.get_mut(&sighting.device));
        if let Some((seen, offered)) = seen.zip(sighting.offered.as_ref()) {
            seen.offered = Some(offered.clone());
        }
    }

    /// Whether a sighting says more than is known: the device is new, says something else, or was not seen for `interval_ms`.
    #[must_use]
    pub fn is_news(&self, sighting: &Sighting, at: Timestamp, interval_ms: u64) -> bool {
        let known = self.seen.get(&sighting.product).and_then(|devices| devices.get(&sighting.device));
        known.is_none_or(|seen| {
            let runs_another = sighting.runs.is_some() && sighting.runs != seen.runs;
            let is_offered_another = sighting.offered.is_some() && sighting.offered != seen.offered;
            runs_another
                || is_offered_another
                || at.since(seen.at).as_millis() >= interval_ms
                || *seen.facts != SeenFacts::of(sighting)
        })
    }

    /// Entries changed the catalog. Whoever applies entries hands over their changes, in order: a device that is registered
    /// counts as being seen, and what is taken in before a failed gate is acknowledged is told from what comes after, also
    /// at one instant. (Without this, a registered device counts as seen always, and instants decide.)
    pub fn learn(&mut self, changes: &[CatalogChange], at: Timestamp) {
        for change in changes {
            match change {
                CatalogChange::Put(Object::Device(device)) => {
                    self.note_seen(&device.body.product, &device.body.key, at, None, SeenFacts::default);
                }
                CatalogChange::Put(Object::Release(release)) => self.note_gate(&release.body),
                CatalogChange::Remove(ObjectRef::Release(release)) => {
                    self.failed_gates.remove(release);
                    self.acknowledged.remove(release);
                }
                // Nothing else bears on evidence.
                CatalogChange::Put(_) | CatalogChange::Remove(_) => {}
            }
        }
    }

    fn note_gate(&mut self, release: &Release) {
        let id = &release.id;
        if release.rollout.gate_failed {
            self.failed_gates.insert(id.clone());
        } else if self.failed_gates.remove(id).is_some()
            && let Some(at) = release.rollout.acknowledged_at
        {
            self.acknowledged.insert(id.clone(), (at, self.arrivals));
        }
    }

    /// Which failures belong to the acknowledgement of this instant.
    pub(crate) fn baseline(&self, release: &ReleaseId, at: Timestamp) -> Baseline {
        match self.acknowledged.get(release) {
            Some((seen, arrival)) if *seen == at => Baseline::Arrival(*arrival),
            Some(_) | None => Baseline::Time(at),
        }
    }

    /// Takes in one install event at `at`. It counts for the stage of its release that is open then; whose cell it counts
    /// for follows from what is known of the device when somebody looks.
    pub fn take_in(&mut self, catalog: &Catalog, event: &Event, at: Timestamp) -> Intake {
        if self.is_full() {
            let finished = self.finished(catalog);
            self.forget(&finished);
        }
        self.record(event, self.attribute(catalog, event, at).as_ref(), at)
    }

    /// The same when it is known what the event is about.
    pub fn record(&mut self, event: &Event, about: Option<&Attribution>, at: Timestamp) -> Intake {
        if !self.ids.note(&event.product, &event.event_id, at) {
            return Intake::Duplicate;
        }
        self.arrivals += 1;
        // A device that is only known by its events is taken to be where its release is.
        let presumed = || SeenFacts {
            attributes: about.iter().map(|about| ("cohort".to_owned(), about.cohort.to_string())).collect(),
            tags: BTreeSet::new(),
        };
        self.note_seen(&event.product, &event.device, at, None, presumed);
        self.note_daily_life(event, about, at);
        if event.kind.is_trouble() {
            let is_counted = about.is_some_and(|about| about.stage.is_some());
            return if is_counted { Intake::Counted } else { Intake::NotAttributed };
        }
        let bundle = about.map(|about| &about.bundle).or(event.bundle.as_ref());
        if let Some(bundle) = bundle.filter(|_| event.kind == EventKind::RolledBackLocally)
            && self.roll_backs.len() < limits::ROLL_BACKS_MAX
        {
            self.roll_backs.insert((event.product.clone(), bundle.clone(), event.device.clone()));
        }
        let is_counted = about.is_some_and(|about| self.note_trial(about, event, at) && about.stage.is_some());
        // Only now: an attempt notes what the device ran before.
        if matches!(event.kind, EventKind::Succeeded | EventKind::Running) {
            self.note_running(&event.product, &event.device, about.map(|about| &about.release), at);
        }
        if is_counted { Intake::Counted } else { Intake::NotAttributed }
    }

    /// Events taken in so far.
    #[must_use]
    pub fn arrivals(&self) -> u64 {
        self.arrivals
    }

    /// Forgets some ids of events that may count again. Each event that is taken in forgets a few, too.
    pub fn forget_old_ids(&mut self, at: Timestamp) {
        self.ids.sweep(at, limits::EVENT_IDS_SWEPT_AT_ONCE);
    }

    /// Event ids that are remembered.
    #[must_use]
    pub fn ids_remembered(&self) -> usize {
        self.ids.len()
    }

    /// An operator cleared the device's failures and local roll-back of the bundle: it may try again.
    pub fn clear(&mut self, product: &ProductId, device: &DeviceKey, bundle: &BundleId) {
        self.roll_backs.remove(&(product.clone(), bundle.clone(), device.clone()));
        let about: Vec<ReleaseId> = self
            .trials
            .iter()
            .filter(|(_, trials)| trials.product == *product && trials.bundle == *bundle)
            .map(|(release, _)| release.clone())
            .collect();
        for release in about {
            let trials = self.trials.get_mut(&release);
            if let Some((trial, totals)) = trials.and_then(|trials| Some((trials.devices.get_mut(device)?, &mut trials.totals))) {
                let before = Standing::of(trial);
                trial.forgive();
                totals.note(before, Standing::of(trial));
            }
            self.troubled.remove(&(release, device.clone()));
        }
    }

    /// Devices that were seen, of one product.
    pub(crate) fn seen(&self, product: &ProductId) -> Option<&OrdMap<DeviceKey, Seen>> {
        self.seen.get(product)
    }

    /// Attempts at a release.
    pub(crate) fn trials(&self, release: &ReleaseId) -> Option<&Trials> {
        self.trials.get(release)
    }

    /// Devices that went back from a bundle by themselves.
    pub(crate) fn roll_backs(&self) -> impl Iterator<Item = &Memory> {
        self.roll_backs.iter()
    }

    /// Devices that failed, with the release.
    pub(crate) fn troubled(&self) -> impl Iterator<Item = (&ReleaseId, &DeviceKey, &Trial)> {
        let trial = |release, device| self.trials.get(release)?.devices.get(device);
        self.troubled.iter().filter_map(move |(release, device)| Some((release, device, trial(release, device)?)))
    }

    /// Notes that a device is there. `told` replaces what is known of it; a device that is new without telling anything is
    /// what `presumed` says.
    fn note_seen(
        &mut self,
        product: &ProductId,
        device: &DeviceKey,
        at: Timestamp,
        told: Option<SeenFacts>,
        presumed: impl FnOnce() -> SeenFacts,
    ) {
        let devices = self.seen.entry(product.clone()).or_default();
        if let Some(seen) = devices.get_mut(device) {
            seen.at = seen.at.max(at);
            if let Some(told) = told.filter(|told| *told != *seen.facts) {
                self.neighbours.count(product, &seen.facts, seen.runs.as_ref(), false);
                self.neighbours.count(product, &told, seen.runs.as_ref(), true);
                seen.facts = share(&mut self.shared_facts, told);
            }
        } else if self.seen_total < limits::SIGHTINGS_MAX {
            let facts = share(&mut self.shared_facts, told.unwrap_or_else(presumed));
            devices.insert(device.clone(), Seen { at, facts, runs: None, offered: None });
            self.seen_total += 1;
            self.versions.note(product, None, None, at);
        }
    }

    /// Notes how a device fares with the release that it runs.
    fn note_daily_life(&mut self, event: &Event, about: Option<&Attribution>, at: Timestamp) {
        let seen = self.seen.get(&event.product).and_then(|devices| devices.get(&event.device));
        let Some(seen) = seen.filter(|_| event.kind.is_trouble() || event.run_minutes > 0) else { return };
        if let Some(runs) = about.map(|about| &about.release).or(seen.runs.as_ref()) {
            self.neighbours.note(&event.product, &seen.facts, runs, (event.kind, event.run_minutes), at);
        }
    }

    /// How devices fare with a release, as far as they say.
    #[must_use]
    pub fn troubles(&self, release: &ReleaseId) -> Option<&Troubles> {
        self.neighbours.of(release)
    }

    /// True if devices with the release crash and restart more than their neighbours, by what was told after `since`.
    pub(crate) fn is_worse(&self, release: &ReleaseId, since: Option<Timestamp>) -> bool {
        self.neighbours.of(release).is_some_and(|troubles| troubles.is_worse(since))
    }

    /// Notes what a device that was seen runs, if that is known.
    fn note_running(&mut self, product: &ProductId, device: &DeviceKey, runs: Option<&ReleaseId>, at: Timestamp) {
        let seen = self.seen.get_mut(product).and_then(|devices| devices.get_mut(device));
        if let Some((seen, runs)) = seen.zip(runs).filter(|(seen, runs)| seen.runs.as_ref() != Some(*runs)) {
            let before = seen.runs.replace(runs.clone());
            self.neighbours.count(product, &seen.facts, before.as_ref(), false);
            self.neighbours.count(product, &seen.facts, Some(runs), true);
            self.versions.note(product, Some(before.as_ref()), Some(runs), at);
        }
    }

    /// Files an event; false if there is no room for another attempt.
    fn note_trial(&mut self, about: &Attribution, event: &Event, at: Timestamp) -> bool {
        let is_known = self.trials.get(&about.release).is_some_and(|trials| trials.devices.contains_key(&event.device));
        if !is_known && self.is_full() {
            return false;
        }
        let runs = || self.seen.get(&event.product)?.get(&event.device)?.runs.clone();
        let before = if is_known { None } else { runs().filter(|runs| *runs != about.release) };
        let trials =
            self.trials.entry(about.release.clone()).or_insert_with(|| Trials::new(event.product.clone(), about.bundle.clone()));
        let trial = trials.devices.entry(event.device.clone()).or_insert_with(|| Trial::new(about.stage, before));
        let moment = Moment { at, arrival: self.arrivals };
        // Once a clock that was far ahead is right again, what the device tells then must not lose to what it told before.
        let is_possible = event.at <= at.plus(Span::from_secs(limits::CLOCK_AHEAD_SECS_MAX));
        let before = Standing::of(trial);
        trial.take_in(event.kind, if is_possible { event.at } else { at }, moment, about.stage);
        trials.totals.note(before, Standing::of(trial));
        if !is_known {
            self.trials_total += 1;
        }
        if event.kind.ending().is_some_and(crate::event::Ending::is_failure) {
            self.troubled.insert((about.release.clone(), event.device.clone()));
            if !event.code.is_empty() && (trials.codes.contains_key(&event.code) || trials.codes.len() < limits::CODES_MAX) {
                let reports = trials.codes.entry(event.code.clone()).or_insert_with(|| Reports::new(moment));
                reports.take_in(&event.device, about.stage);
            }
        }
        true
    }

    /// Whether an attempt of a device that has made none at its release finds no room.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.trials_total >= limits::TRIALS_MAX
    }

    /// Releases whose attempts no gate watches any more.
    #[must_use]
    pub fn finished(&self, catalog: &Catalog) -> Vec<Finished> {
        let finished = |(release, trials): (&ReleaseId, &Trials)| {
            let state = catalog.releases().get(release).map(|release| release.body.rollout.state);
            let is_watched = matches!(state, Some(RolloutState::Active | RolloutState::Paused));
            let is_deleted = state.is_none();
            (is_deleted || !is_watched && !trials.devices.is_empty()).then(|| Finished { release: release.clone(), is_deleted })
        };
        self.trials.iter().filter_map(finished).collect()
    }

    /// What became of the devices that tried a release, by the stage in which each began; none: no stage was open.
    #[must_use]
    pub fn outcomes(&self, release: &ReleaseId) -> BTreeMap<Option<u32>, Outcomes> {
        let mut all = Totals::default();
        for counted in self.trials.get(release).into_iter().flat_map(|trials| [&trials.totals, &trials.forgotten]) {
            counted.iter().for_each(|(stage, counted)| all.add(stage, counted));
        }
        all.iter().map(|(stage, counted)| (stage, *counted)).collect()
    }

    /// Makes room: forgets the attempts at these releases. What they came to and codes are kept for as long as there is the release:
    /// what it has shown is no new problem of the next one.
    pub fn forget(&mut self, finished: &[Finished]) {
        for Finished { release, is_deleted } in finished {
            let Some(mut trials) = self.trials.remove(release) else { continue };
            self.trials_total -= trials.devices.len();
            if *is_deleted {
                self.neighbours.forget(release);
            }
            if !is_deleted {
                trials.devices = OrdMap::new();
                let totals = std::mem::take(&mut trials.totals);
                totals.iter().for_each(|(stage, counted)| trials.forgotten.add(stage, counted));
                self.trials.insert(release.clone(), trials);
            }
            self.troubled = self.troubled.iter().filter(|(of, _)| of != release).cloned().collect();
        }
    }

    /// New problems of a release, in the order of their codes.
    pub(crate) fn new_codes<'a>(&'a self, release: &'a ReleaseId) -> impl Iterator<Item = (&'a str, &'a Reports)> {
        let codes = self.trials(release).into_iter().flat_map(|own| own.codes.iter().map(move |(code, told)| (own, code, told)));
        let is_new = move |product: &ProductId, code: &String, told: &Reports| {
            let others = self.trials.iter().filter(|(other, trials)| *other != release && trials.product == *product);
            let earlier = |reports: &Reports| reports.first.arrival < told.first.arrival;
            !others.filter_map(|(_, trials)| trials.codes.get(code)).any(earlier)
        };
        codes.filter(move |(own, code, told)| is_new(&own.product, code, told)).map(|(_, code, told)| (code.as_str(), told))
    }

    /// All codes of failures that were told of a release, with how often, and whether it is a new problem.
    pub(crate) fn all_codes(&self, release: &ReleaseId) -> Vec<(String, u64, bool)> {
        let new: BTreeSet<&str> = self.new_codes(release).map(|(code, _)| code).collect();
        let codes = self.trials(release).into_iter().flat_map(|trials| &trials.codes);
        codes.map(|(code, told)| (code.clone(), told.count, new.contains(code.as_str()))).collect()
    }
}
