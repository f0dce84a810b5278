//! Records sightings, events and catalog changes, and reads what they have left.

use crate::attempt::{Attempt, Baseline, Moment};
use crate::codes::Reports;
use crate::event::{Event, EventKind, IngestResult, Sighting};
use crate::facts::SeenFacts;
use crate::state::{FleetState, ReleaseAttempts};
use crate::tables::TableId;
use crate::tally::Tally;
use crate::totals::Totals;
use crate::{Attribution, Checks, CrashStats, Seen, Skip, last_error, limits, tables, totals};
use imbl::OrdSet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tidegate_model::withdrawal::{DOWNGRADE_REFUSED, UNHEALTHY_ATTRIBUTE};
use tidegate_model::{
    BundleId, CatalogChange, DeviceKey, Object, ObjectRef, Outcomes, ProductId, Release, ReleaseId, Span, Timestamp,
};

impl FleetState {
    /// No evidence at all.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Records a sighting.
    pub fn record_sighting(&mut self, sighting: &Sighting, at: Timestamp) {
        self.record_check(sighting, sighting.timing.map(|check| check.at), at);
    }

    /// The same as nodes below cluster version 8 do: the release that it names counts, also if the device has installed another since.
    pub fn record_undated_sighting(&mut self, sighting: &Sighting, at: Timestamp) {
        self.record_check(sighting, None, at);
    }

    fn record_check(&mut self, sighting: &Sighting, checked_at: Option<Timestamp>, at: Timestamp) {
        let Sighting { product, device, runs, offered, timing, .. } = sighting;
        let facts = SeenFacts::of(sighting);
        let (old, mut seen) = self.touch(product, device, at, || facts.clone());
        let is_same = |reported: &Option<ReleaseId>, known| reported.is_none() || reported == known;
        let is_unchanged = seen.facts == facts && is_same(runs, &seen.runs) && is_same(offered, &seen.offered);
        seen.checks = timing.map(|check| Checks::after(seen.checks, check, is_unchanged, offered.is_some())).or(seen.checks);
        if seen.facts != facts {
            self.crashes.count(product, &seen.facts, seen.runs.as_ref(), false);
            self.crashes.count(product, &facts, seen.runs.as_ref(), true);
            self.record_unhealthy(device, &seen.facts, &facts);
            if seen.offered.is_some() {
                seen.history.record_facts(&seen.facts, &facts);
            }
            seen.facts = facts;
        }
        if let Some(attempt) = checked_at.and(old.as_deref()).and_then(|old| self.attempt_to_correct(old, sighting)) {
            self.record_late_offer(sighting, &attempt, &mut seen);
        }
        // The leader has compared it only with the events that it had applied, and not with those that were ahead of it in the log.
        if !self.predates_installation(&seen, sighting, checked_at) {
            if runs.is_some() || sighting.names_unreleased() {
                self.record_running(product, &mut seen, runs.as_ref(), at);
            }
            seen.is_report_outdated &= sighting.report.is_none() && runs.is_none();
            if sighting.report.is_some() && seen.report.as_deref() != sighting.report.as_ref() {
                seen.report = sighting.report.clone().map(Arc::new);
            }
        }
        let is_pending = |release: &ReleaseId| seen.has_pending_offer() && seen.offered.as_ref() == Some(release);
        let attributes = sighting.attributes.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let values = tidegate_model::metrics::read(attributes);
        // During an installation, the numbers may be of either release.
        let is_installing = seen.open_attempts.iter().any(|it| it.phase == tables::Phase::Installing && is_pending(&it.release));
        if offered.is_some() && *offered == seen.runs {
            // A quick success is logged before the check that got the offer.
            seen.history.metrics.record_before(values, at);
        } else if !is_installing {
            seen.history.metrics.record(values, at);
        }
        if offered.is_some() && *offered != seen.offered {
            // A quick success is logged before its offer.
            let had = if seen.runs == *offered { &seen.history.previous } else { &seen.runs };
            let skipped = seen.offered.as_ref().filter(|_| seen.was_offered_other_than(had.as_ref()));
            seen.history.record_offer(skipped.map(|release| self.skip(release, device)));
            (seen.offered, seen.offered_at) = (offered.clone(), Some(at));
        }
        self.put_device(product, device, old.as_deref(), Some(seen));
    }

    /// Why the device has not installed a release that it was offered.
    fn skip(&self, release: &ReleaseId, device: &DeviceKey) -> Skip {
        let mut expired = self.attempts_at(release).into_iter().flat_map(|attempts| attempts.forgotten.iter());
        match self.attempt(release, device) {
            Some(attempt) => Skip::of(&attempt),
            None if expired.any(|(_, totals)| totals.attempted > totals.succeeded) => Skip::Failed,
            None => Skip::NotBegun,
        }
    }

    fn record_unhealthy(&mut self, device: &DeviceKey, old: &SeenFacts, new: &SeenFacts) {
        let named = |facts: &SeenFacts| Some((ReleaseId::new(facts.attribute(UNHEALTHY_ATTRIBUTE)?).ok()?, device.clone()));
        if let Some(old) = named(old) {
            self.newly_unhealthy.remove(&old);
        }
        let has_room = self.newly_unhealthy.len() < limits::ROLL_BACKS_MAX;
        self.newly_unhealthy.extend(named(new).filter(|named| has_room && self.failed_attempts.contains_key(named)));
    }

    /// Applies catalog changes, in log order. A registration counts as a sighting, and an acknowledgement is ordered relative to
    /// events of the same instant. Without these calls, registered devices always count as seen and timestamps decide.
    pub fn apply_changes(&mut self, changes: &[CatalogChange], at: Timestamp) {
        for change in changes {
            match change {
                CatalogChange::Put(Object::Device(device)) => {
                    let (product, key) = (&device.body.product, &device.body.key);
                    let (old, seen) = self.touch(product, key, at, SeenFacts::default);
                    self.put_device(product, key, old.as_deref(), Some(seen));
                }
                CatalogChange::Put(Object::Release(release)) => self.record_gate(&release.body),
                CatalogChange::Remove(ObjectRef::Release(release)) => {
                    self.failed_gates.remove(release);
                    self.acknowledged.remove(release);
                }
                // Nothing else bears on evidence.
                CatalogChange::Put(_) | CatalogChange::Remove(_) => {}
            }
        }
    }

    fn record_gate(&mut self, release: &Release) {
        let id = &release.id;
        if release.rollout.gate_failed {
            self.failed_gates.insert(id.clone());
        } else if self.failed_gates.remove(id).is_some()
            && let Some(at) = release.rollout.acknowledged_at
        {
            self.acknowledged.insert(id.clone(), (at, self.arrivals));
        }
    }

    /// The cutoff for failures covered by the acknowledgement at `at`.
    pub fn baseline(&self, release: &ReleaseId, at: Timestamp) -> Baseline {
        match self.acknowledged.get(release) {
            Some((seen, arrival)) if *seen == at => Baseline::Arrival(*arrival),
            Some(_) | None => Baseline::Time(at),
        }
    }

    /// Ingests an event that is already attributed.
    pub fn record(&mut self, event: &Event, about: Option<&Attribution>, at: Timestamp) -> IngestResult {
        let table = self.product_mut(&event.product).table;
        if !self.ids.note(table, &event.product, &event.event_id, at) {
            return IngestResult::Duplicate;
        }
        self.arrivals += 1;
        // A device without a sighting is assumed to be in its release's cohort.
        let presumed = || SeenFacts::new(about.map(|about| ("cohort", about.cohort.as_str())).into_iter(), []);
        let (old, mut seen) = self.touch(&event.product, &event.device, at, presumed);
        let is_counted = self.record_attempt(event, about, &mut seen, at);
        if event.kind.ending().is_some() {
            seen.history.has_refused = event.kind == EventKind::Failed && event.code == DOWNGRADE_REFUSED;
        }
        last_error::record(&mut seen.history.last_error, event, at);
        self.record_stability(event, &mut seen, about, at);
        if let Some(about) = about.filter(|_| matches!(event.kind, EventKind::Succeeded | EventKind::Running)) {
            seen.is_report_outdated |= seen.report.is_some() && seen.runs.as_ref() != Some(&about.release);
            self.record_running(&event.product, &mut seen, Some(&about.release), at);
        }
        self.put_device(&event.product, &event.device, old.as_deref(), Some(seen));
        if is_counted { IngestResult::Counted } else { IngestResult::NotAttributed }
    }

    /// Updates the device's attempt, and returns whether the event counts for a stage. `seen` is its row before the event.
    fn record_attempt(&mut self, event: &Event, about: Option<&Attribution>, seen: &mut Seen, at: Timestamp) -> bool {
        let bundle = about.map(|about| &about.bundle).or(event.bundle.as_ref());
        if let Some(bundle) = bundle.filter(|_| event.kind == EventKind::RolledBackLocally)
            && self.roll_backs.len() < limits::ROLL_BACKS_MAX
        {
            self.roll_backs.insert((event.product.clone(), bundle.clone(), event.device.clone()));
        }
        match (about, event.kind.is_crash_or_restart()) {
            (Some(about), is_crash) if !is_crash || about.stage.is_some() || self.was_installed_ungated(about, event) => {
                self.update_attempt(about, event, seen, at);
            }
            (None, true) => self.record_unattributed_crash(event, seen, at),
            (Some(_) | None, _) => {}
        }
        about.is_some_and(|about| about.stage.is_some())
    }

    /// Whether the device installed the release while no stage was open, as in a rollback, which needs its crashes.
    fn was_installed_ungated(&self, about: &Attribution, event: &Event) -> bool {
        self.attempt(&about.release, &event.device).is_some_and(|it| it.outcomes.last().is_some_and(|last| last.stage.is_none()))
    }

    /// Number of ingested events.
    #[must_use]
    pub fn arrivals(&self) -> u64 {
        self.arrivals
    }

    /// Expires old event ids, as ingesting an event does.
    pub fn expire_ids(&mut self, at: Timestamp) {
        self.ids.advance(at);
    }

    /// An operator cleared the device's failures and local roll-back of the bundle: it may try again.
    pub fn clear(&mut self, product: &ProductId, device: &DeviceKey, bundle: &BundleId) {
        self.roll_backs.remove(&(product.clone(), bundle.clone(), device.clone()));
        let attempts: Vec<_> =
            self.attempts_at_bundle(product, device, bundle).map(|(id, attempt)| (id.clone(), attempt)).collect();
        for (release, attempt) in attempts {
            let mut cleared = Attempt::clone(&attempt);
            cleared.clear_failures();
            self.put_attempt_and_device(product, (&release, device), Some(&attempt), cleared);
        }
    }

    /// The device's attempts at the releases of a bundle.
    pub fn attempts_at_bundle(
        &self,
        product: &ProductId,
        device: &DeviceKey,
        bundle: &BundleId,
    ) -> impl Iterator<Item = (&ReleaseId, Arc<Attempt>)> {
        let own = self.by_release.iter().filter(|(_, attempts)| attempts.product == *product && attempts.bundle == *bundle);
        own.filter_map(|(release, _)| Some((release, self.attempt(release, device)?)))
    }

    /// The table that has the devices of a product.
    pub fn device_table(&self, product: &ProductId) -> Option<TableId> {
        self.products.get(product).map(|rows| rows.table)
    }

    /// The devices of a cohort whose last logged check lacked only an update slot, in key order.
    pub fn queued(&self, product: &ProductId, cohort: &str) -> Option<&OrdSet<DeviceKey>> {
        self.products.get(product)?.queued.get(cohort)
    }

    /// The median of the usual check intervals of a product's devices.
    pub fn check_interval(&self, product: &ProductId) -> Option<Span> {
        self.products.get(product)?.intervals.percentile(50)
    }

    /// The devices that were offered a release and have not tried it.
    pub fn offers(&self, product: &ProductId, release: &ReleaseId) -> Option<&Tally> {
        self.products.get(product)?.offers.get(release)
    }

    /// The row of a device that was seen.
    pub fn device(&self, product: &ProductId, device: &DeviceKey) -> Option<Arc<Seen>> {
        self.tables.devices.get(self.device_table(product)?, device)
    }

    /// The seen devices of a product in key order, from `first` on.
    pub fn devices(
        &self,
        product: &ProductId,
        first: Option<DeviceKey>,
    ) -> impl Iterator<Item = (DeviceKey, Arc<Seen>)> + use<'_> {
        self.device_table(product).map(|table| self.tables.devices.range(table, first)).into_iter().flatten()
    }

    /// The attempts at a release, if there have been any.
    pub fn attempts_at(&self, release: &ReleaseId) -> Option<&ReleaseAttempts> {
        self.by_release.get(release)
    }

    /// The releases of a product on which devices have reported.
    pub fn attempted_releases<'a>(&'a self, product: &'a ProductId) -> impl Iterator<Item = &'a ReleaseId> {
        self.by_release.iter().filter(move |(_, attempts)| attempts.product == *product).map(|(release, _)| release)
    }

    /// A device's attempt at a release.
    pub fn attempt(&self, release: &ReleaseId, device: &DeviceKey) -> Option<Arc<Attempt>> {
        self.tables.attempts.get(self.by_release.get(release)?.table, device)
    }

    /// When a device last reported on a release.
    pub fn last_report_at(&self, release: &ReleaseId) -> Option<Timestamp> {
        self.by_release.get(release)?.last_report_at
    }

    /// The attempts at a release, in key order.
    pub fn attempts(&self, release: &ReleaseId) -> impl Iterator<Item = (DeviceKey, Arc<Attempt>)> + use<'_> {
        self.attempts_from(release, None)
    }

    /// The attempts at a release in key order, from `first` on.
    pub fn attempts_from(
        &self,
        release: &ReleaseId,
        first: Option<DeviceKey>,
    ) -> impl Iterator<Item = (DeviceKey, Arc<Attempt>)> + use<'_> {
        self.by_release.get(release).map(|attempts| self.tables.attempts.range(attempts.table, first)).into_iter().flatten()
    }

    /// The devices that have reported a failure of a release, in key order from `first` on. It reads no rows.
    pub fn failed_devices<'a>(&'a self, release: &'a ReleaseId, first: DeviceKey) -> impl Iterator<Item = &'a DeviceKey> {
        self.failed_attempts.range((release.clone(), first)..).map_while(move |((of, key), _)| (of == release).then_some(key))
    }

    /// The device's row, and a copy as of a contact at `at`, which the caller must put. A new device gets the `presumed` facts.
    fn touch(
        &mut self,
        product: &ProductId,
        device: &DeviceKey,
        at: Timestamp,
        presumed: impl FnOnce() -> SeenFacts,
    ) -> (Option<Arc<Seen>>, Seen) {
        let Some(old) = self.device(product, device) else {
            self.versions.note(product, None, None, at);
            return (None, Seen::new(at, presumed()));
        };
        let seen = Seen { at: old.at.max(at), ..Seen::clone(&old) };
        (Some(old), seen)
    }

    /// Records crashes, restarts and uptime.
    fn record_stability(&mut self, event: &Event, seen: &mut Seen, about: Option<&Attribution>, at: Timestamp) {
        if !event.kind.is_crash_or_restart() && event.run_minutes == 0 {
            return;
        }
        let Some(runs) = about.map(|about| &about.release).or(seen.runs.as_ref()) else { return };
        self.crashes.add_totals(runs, event.kind, event.run_minutes);
        if event.kind.is_crash_or_restart() && seen.runs.as_ref() == Some(runs) {
            seen.history.record_crash(at);
        }
        let is_repeated = seen.crashed_at.is_some_and(|last| at < last.plus(limits::CRASH_INTERVAL_MIN));
        if event.kind.is_crash_or_restart() && !is_repeated {
            self.crashes.compare(&event.product, &seen.facts, runs, at);
            seen.crashed_at = Some(at);
        }
    }

    /// A crash that names no release belongs to the one that the device runs.
    fn record_unattributed_crash(&mut self, event: &Event, seen: &mut Seen, at: Timestamp) {
        let Some(runs) = seen.runs.clone() else { return };
        if let Some(old) = self.attempt(&runs, &event.device) {
            let mut attempt = Attempt::clone(&old);
            attempt.ingest(event, Moment { at, arrival: self.arrivals }, None);
            self.put_attempt((&runs, &event.device), Some(&old), Some(attempt), Some(seen));
        }
    }

    /// Reported crashes and restarts of a release. If devices report no uptime, the time since they installed it is used.
    pub fn crash_stats(&self, release: &Release, now: Timestamp) -> CrashStats {
        let stats = self.crashes.stats.get(&release.id).cloned().unwrap_or_default();
        let installed_minutes = self.versions.device_minutes(&release.product, &release.id, now);
        let is_reported = stats.run_minutes > 0 || stats.crashes + stats.restarts == 0;
        CrashStats { run_minutes: if is_reported { stats.run_minutes } else { installed_minutes }, ..stats }
    }

    /// True if, after `since`, devices on the release crashed and restarted more than similar devices.
    pub fn is_worse(&self, release: &ReleaseId, since: Option<Timestamp>) -> bool {
        self.crashes.stats.get(release).is_some_and(|stats| stats.is_worse(since))
    }

    /// `runs` is `None` for software that has no release.
    fn record_running(&mut self, product: &ProductId, seen: &mut Seen, runs: Option<&ReleaseId>, at: Timestamp) {
        if seen.runs.as_ref() != runs {
            let before = std::mem::replace(&mut seen.runs, runs.cloned());
            seen.history.record_update(before.clone(), at);
            self.crashes.count(product, &seen.facts, before.as_ref(), false);
            self.crashes.count(product, &seen.facts, runs, true);
            self.versions.note(product, Some(before.as_ref()), runs, at);
        }
    }

    /// Adds an event to its attempt.
    fn update_attempt(&mut self, about: &Attribution, event: &Event, seen: &mut Seen, at: Timestamp) {
        let old = self.attempt(&about.release, &event.device);
        // The check that implies a success has already named the new release.
        let before = if seen.runs.as_ref() == Some(&about.release) { &seen.history.previous } else { &seen.runs };
        let new = || Attempt::new(about.stage, before.clone());
        let mut attempt = old.as_deref().cloned().unwrap_or_else(new);
        let new = || ReleaseAttempts::new(event.product.clone(), about.bundle.clone(), self.tables.create());
        let attempts = self.by_release.entry(about.release.clone()).or_insert_with(new);
        let moment = Moment { at, arrival: self.arrivals };
        // No gate counts the code of a failed download.
        let gated = about.stage.filter(|_| !event.is_download_error(attempt.is_installing()));
        attempt.ingest(event, moment, about.stage);
        let has_code = event.kind.ending().is_some_and(crate::event::Ending::is_failure) && !event.code.is_empty();
        if has_code && (attempts.codes.contains_key(&event.code) || attempts.codes.len() < limits::CODES_MAX) {
            attempts.codes.entry(event.code.clone()).or_insert_with(|| Reports::new(moment)).ingest(&event.device, gated);
        }
        self.put_attempt((&about.release, &event.device), old.as_deref(), Some(attempt), Some(seen));
    }

    /// Outcomes by the stage in which each device started; `None` if no stage was open. A device that has only failed to download has not tried.
    #[must_use]
    pub fn outcomes(&self, release: &ReleaseId) -> BTreeMap<Option<u32>, Outcomes> {
        let mut all = Totals::default();
        for counted in self.by_release.get(release).into_iter().flat_map(|attempts| [&attempts.totals, &attempts.forgotten]) {
            counted.iter().for_each(|(stage, counted)| all.add(stage, counted));
        }
        for ((stage, _), devices) in self.by_release.get(release).into_iter().flat_map(|attempts| &attempts.failed_downloads) {
            let counted = all.0.entry(*stage).or_default();
            (counted.attempted, counted.failed) =
                (counted.attempted.saturating_sub(*devices), counted.failed.saturating_sub(*devices));
        }
        all.0
    }

    /// The outcomes of all stages together.
    pub fn total_outcomes(&self, release: &ReleaseId) -> Outcomes {
        let mut total = Outcomes::default();
        self.outcomes(release).values().for_each(|outcomes| totals::add_totals(&mut total, outcomes));
        total
    }

    /// New problems of a release, in the order of their codes.
    pub fn new_codes<'a>(&'a self, release: &'a ReleaseId) -> impl Iterator<Item = (&'a str, &'a Reports)> {
        let codes = self
            .attempts_at(release)
            .into_iter()
            .flat_map(|own| own.codes.iter().map(move |(code, reported)| (own, code, reported)));
        let is_new = move |product: &ProductId, code: &String, reported: &Reports| {
            let others = self.by_release.iter().filter(|(other, attempts)| *other != release && attempts.product == *product);
            let earlier = |reports: &Reports| reports.first.arrival < reported.first.arrival;
            !others.filter_map(|(_, attempts)| attempts.codes.get(code)).any(earlier)
        };
        codes
            .filter(move |(own, code, reported)| is_new(&own.product, code, reported))
            .map(|(_, code, reported)| (code.as_str(), reported))
    }

    /// Each failure code of a release, its count, and whether it is a new problem.
    pub fn all_codes(&self, release: &ReleaseId) -> Vec<(String, u64, bool)> {
        let new: BTreeSet<&str> = self.new_codes(release).map(|(code, _)| code).collect();
        let codes = self.attempts_at(release).into_iter().flat_map(|attempts| &attempts.codes);
        codes.map(|(code, reported)| (code.clone(), reported.count, new.contains(code.as_str()))).collect()
    }
}
