//! What the ledgers say about each rollout at one instant.

use std::borrow::Cow;

use tidegate_fleet::known::Loaded;
use tidegate_fleet::{FleetState, Seen};
use tidegate_model::{Catalog, DeviceKey, Exposure, Gate, GateTest, Ppm, RolloutState, StepAction, Timestamp};

use crate::contact::Contact;
use crate::engine::{self, Census, Observed, Offer, Outlook, Population, Slots, Standing, table};
use crate::gate_counts::{GateCounts, StageCounts};
use crate::grace::Grace;
use crate::ledger::{Ledger, Rules};
use crate::ledgers::{Ledgers, Unread};
use crate::limits::{
    FAILED_NAMES_MAX, LOST_AFTER_DEADLINES, MAJORITY_FAILURES_MIN, MISSED_TURNS_MAX, MISSING_NAMES_MAX, MISSING_SEARCH_MAX,
};
use crate::metrics::{Finding, MetricVerdict};
use crate::queries::Queries;
use crate::rollout_view::RolloutView;
use crate::sequential::Weights;
use crate::{ages, late, roster, update_slots};

/// The gate of the current stage. Without one, only the tests of passed stages apply.
fn gate_of<'a>(rollout: &'a RolloutView<'_>) -> Cow<'a, Gate> {
    rollout.stage().and_then(|stage| stage.gate.as_ref()).map_or_else(Cow::default, Cow::Borrowed)
}

/// The evidence of a cluster. `ledgers` must be up to date with the other fields.
pub(crate) struct DeviceReports<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) fleet_state: &'a FleetState,
    pub(crate) ledgers: &'a Ledgers,
    pub(crate) queries: &'a Queries,
    pub(crate) update_slots: &'a update_slots::UpdateSlots,
    pub(crate) now: Timestamp,
}

impl DeviceReports<'_> {
    /// The counts and findings for the current stage. Its ledger must be complete.
    pub(crate) fn counted(&self, rollout: &RolloutView<'_>) -> StageCounts {
        let Some(ledger) = self.ledgers.get(rollout.release()) else { return StageCounts::default() };
        let (summary, mut counted) = (ledger.summary(), self.totals(rollout, ledger, 0));
        self.leave_out_offline(rollout, ledger.rules(), &mut counted);
        let (slots, empty) = (self.slots(rollout), Population::default());
        let is_stuck = summary.population.admitted.failed > 0
            && update_slots::is_stuck(self.catalog, self.fleet_state, rollout.release(), self.now);
        for (domain, counts) in counted.targets() {
            let population = domain.map_or(&summary.population, |domain| summary.cell_populations.get(domain).unwrap_or(&empty));
            let observed = slots.as_ref().map(|slots| slots.assess(domain, population, is_stuck, counts));
            counts.findings = table::run(&gate_of(rollout), counts, observed.as_ref());
            counts.is_braked = domain.is_none() && slots.as_ref().is_some_and(|slots| slots.is_braked(counts));
        }
        counted
    }

    /// A device stays in the queue for an update slot when it goes offline. Once it has missed its turn, nothing waits for it.
    fn leave_out_offline(&self, rollout: &RolloutView<'_>, rules: &Rules, counted: &mut StageCounts) {
        let (release, Some(stage)) = (rollout.release(), rollout.stage().filter(|_| counted.stage.unfinished > 0)) else {
            return;
        };
        for key in self.update_slots.missed_turns(release).take(MISSED_TURNS_MAX) {
            let device = Loaded::find(self.catalog, self.fleet_state, &release.product, key);
            let known = device.known();
            if known.seen.is_some_and(|seen| seen.queued_in().is_some()) && stage.selector.matches(&known) {
                counted.each(rules.cell_of(&known), |counts| counts.unfinished = counts.unfinished.saturating_sub(1));
            }
        }
    }

    /// `None` unless the gate of the current stage has a sequential test.
    pub(crate) fn slots<'a>(&'a self, rollout: &'a RolloutView<'a>) -> Option<Slots<'a>> {
        Slots::of(self.catalog, self.fleet_state, rollout, self.ledgers, self.now)
    }

    /// The counts so far, from an incomplete ledger. Its findings take all devices that it lacks to be healthy, and in every stage and
    /// cell, so a failure among them is certain.
    pub(crate) fn counted_so_far(&self, rollout: &RolloutView<'_>, unread: Unread) -> StageCounts {
        let Some((ledger, stage)) = self.ledgers.get(rollout.release()).zip(rollout.stage()) else {
            return StageCounts::default();
        };
        let (summary, mut counted, gate) = (ledger.summary(), self.totals(rollout, ledger, unread.attempts), gate_of(rollout));
        let admits_all = matches!(stage.exposure, Exposure::Percent { share: Ppm::EVERYBODY, .. });
        let waiting_max = if admits_all { u32::MAX.into() } else { rollout.rollout().admitted.len() as u64 };
        for (domain, counts) in counted.targets() {
            let mut best = GateCounts { is_silent: false, metrics: MetricVerdict::Fine, ..counts.clone() };
            // A sequential test counts an offer as an attempt. Devices that may not exist must not complete the sample.
            if best.all.attempted >= u64::from(gate.min_sample) {
                best.all.attempted += unread.attempts + if stage.has_test() { unread.offers } else { 0 };
            }
            let population = domain.map_or(Some(&summary.population), |domain| summary.cell_populations.get(domain));
            let population = population.map(|it| it.at_best(unread.attempts + unread.offers, waiting_max));
            let observed =
                ledger.tests(stage).zip(population.as_ref()).map(|(tests, it)| Observed::new(tests, it, Outlook::default()));
            counts.findings = table::run(&gate, &best, observed.as_ref());
        }
        counted
    }

    /// The counts without findings. The devices of `unread` attempts are taken to be healthy.
    fn totals(&self, rollout: &RolloutView<'_>, ledger: &Ledger, unread: u64) -> StageCounts {
        let (summary, gate) = (ledger.summary(), gate_of(rollout));
        let mut counted = summary.counts.clone();
        self.count_new_problems(rollout, ledger.rules(), &mut counted);
        let by_age = if unread > 0 { Vec::new() } else { ledger.ages.tallies(self.now, summary.counted_crashes) };
        counted.earlier.values_mut().for_each(|tally| tally.healthy += unread);
        counted.stage.failing_age = Weights::for_parts(&gate).and_then(|weights| ages::failing(&by_age, weights));
        counted.stage.failing_stage = late::failing_stage(rollout, &counted.earlier, &by_age);
        // The fleet state compares the crashes of any device that names the release.
        counted.stage.crashes_more = counted.stage.crashed >= MAJORITY_FAILURES_MIN
            && self.fleet_state.is_worse(&rollout.release().id, rollout.rollout().acknowledged_at);
        for domain in rollout.stage().iter().flat_map(|stage| &stage.domains).flat_map(|domains| &domains.values) {
            counted.cells.entry(domain.clone()).or_default();
        }
        let lacks_metric = summary.unreported_metric.is_some() && !self.queries.are_assumed_to_hold;
        let shared = (self.queries.state(rollout, self.now), counted.stage.metrics, lacks_metric);
        counted.targets().for_each(|(_, counts)| (counts.query, counts.metrics, counts.lacks_metric) = shared);
        counted
    }

    /// The change of the roster that is due, if any. `counts` are those of the stage.
    pub(crate) fn roster_step(&self, rollout: &RolloutView<'_>, counts: &GateCounts) -> Option<StepAction> {
        let (ledger, stage) = (self.ledgers.get(rollout.release())?, rollout.stage()?);
        if ledger.rules().has_passed {
            self.slots(rollout)?.waitlist_step(counts)
        } else if !rollout.is_stage_open() || !rollout.has_stages() {
            None
        } else if stage.reassigns_slots() {
            self.slots(rollout)?.step(counts)
        } else {
            roster::growth(rollout, ledger)
        }
    }

    /// When counts or roster next change without a new report.
    pub(crate) fn next_at(&self, rollout: &RolloutView<'_>) -> Option<Timestamp> {
        let ledger = self.ledgers.get(rollout.release())?;
        let slots = self.slots(rollout);
        let has_failures = ledger.summary().population.admitted.failed > 0;
        let down_at =
            has_failures.then(|| update_slots::next_down_at(self.catalog, self.fleet_state, rollout.release(), self.now));
        slots.iter().flat_map(Slots::edges).chain(down_at.flatten()).filter(|at| *at > self.now).chain(ledger.next_at()).min()
    }

    /// The rollout's grace period, while it runs.
    pub(crate) fn grace(&self, rollout: &RolloutView<'_>) -> Option<Grace> {
        Grace::of(self.catalog, rollout, self.ledgers.outage, self.now)
    }

    /// When a device last reported success.
    pub(crate) fn last_success(&self, rollout: &RolloutView<'_>) -> Option<Timestamp> {
        self.ledgers.get(rollout.release())?.ages.last_installed()
    }

    /// The numbers behind the findings, one line for each slice of interest.
    pub(crate) fn details(&self, rollout: &RolloutView<'_>) -> Vec<String> {
        let Some(ledger) = self.ledgers.get(rollout.release()) else { return Vec::new() };
        let (summary, rules) = (ledger.summary(), ledger.rules());
        let is_withdrawn = rollout.rollout().state == RolloutState::RolledBack;
        let mut lines = self.slots(rollout).map(|slots| engine::findings(&slots.observed, is_withdrawn)).unwrap_or_default();
        lines.extend(engine::slices_finding(&summary.population, &summary.sliced_by).filter(|_| rollout.is_running(self.now)));
        let slots = self.slots(rollout).filter(|_| rollout.is_running(self.now));
        lines.extend(slots.and_then(|slots| slots.stacking_finding()));
        lines.extend(engine::crash_finding(&summary.crashes, summary.counted_crashes, rules.crash_window()));
        let Census { missing, silent, .. } = summary.population.admitted;
        lines
            .extend((missing + silent > 0 || summary.contact.loses_proven).then(|| self.name_missing(rollout, ledger)).flatten());
        lines.extend((summary.population.admitted.unfinished() > 0).then(|| self.name_stalled(rollout, ledger)).flatten());
        lines.extend(rollout.rollout().gate_failed.then(|| self.name_failed(rollout, ledger)).flatten());
        lines.extend(summary.lost_proven.iter().map(|(slice, arms)| engine::lost_proven_finding(slice.as_deref(), *arms)));
        lines.extend(engine::outage_finding(&summary.silence, summary.counted_silence));
        lines.extend(summary.metrics.iter().map(ToString::to_string));
        lines
    }

    /// What is stored with the reason: the first metric that is beyond its limit, or the result of the query.
    pub(crate) fn failure_details(&self, rollout: &RolloutView<'_>, test: GateTest) -> Option<String> {
        match test {
            GateTest::Metrics => self.ledgers.get(rollout.release())?.summary().metrics.iter().find_map(Finding::failure),
            GateTest::Query => self.queries.violation(rollout),
            _ => None, // Their counts are stored as evidence.
        }
    }

    /// The first few devices that match, beginning with the roster.
    fn examples(
        &self,
        rollout: &RolloutView<'_>,
        ledger: &Ledger,
        limit: usize,
        matches: impl Fn(&DeviceKey, Option<&Seen>, Standing) -> bool,
    ) -> Vec<DeviceKey> {
        let Some(timing) = ledger.rules().timing else { return Vec::new() };
        let (release, roster) = (rollout.release(), &rollout.rollout().admitted);
        let attempted = self.fleet_state.attempts(&release.id).map(|(key, _)| key).filter(|key| !roster.contains(key));
        let is_example = |key: &DeviceKey| {
            let (seen, attempt) = (self.fleet_state.device(&release.product, key), self.fleet_state.attempt(&release.id, key));
            let offer = Offer { at: seen.as_ref().and_then(|seen| seen.offer_of(&release.id)), has_slot: true };
            let standing = timing.standing(attempt.as_deref(), offer, Contact::of(seen.as_deref(), &release.id), self.now);
            matches(key, seen.as_deref(), ledger.summary().weak_proof.apply(standing))
        };
        roster.iter().cloned().chain(attempted).take(MISSING_SEARCH_MAX).filter(is_example).take(limit).collect()
    }

    fn name_failed(&self, rollout: &RolloutView<'_>, ledger: &Ledger) -> Option<String> {
        let (release, product) = (&rollout.release().id, &rollout.release().product);
        let is_repeated = rollout.rollout().acknowledged_at.is_some();
        // An acknowledged device that has not retried yet would cause the next pause.
        let has_failed = |key: &DeviceKey| self.fleet_state.attempt(release, key).is_some_and(|attempt| attempt.has_failed());
        let limit = if is_repeated { FAILED_NAMES_MAX } else { MISSING_NAMES_MAX };
        let found = self.examples(rollout, ledger, limit, |key, _, standing| match standing {
            Standing::Failed | Standing::RolledBack => true,
            Standing::Acknowledged { has_rolled_back: false } | Standing::Retrying { .. } => has_failed(key),
            _ => false,
        });
        let (names, key) = (Vec::from_iter(found.iter().map(DeviceKey::as_str)).join(", "), found.first()?.as_str());
        let repair = is_repeated.then(|| {
            format!(
                ". To go on without one, `tidegate apply` {{kind: hold, id: NAME, product: {product}, scope: {{device: {key:?}}}, \
                 hold: repair}}; `deploy` still counts it as failed"
            )
        });
        Some(format!(
            "failed devices include {names}; see `tidegate events tail --release {release}`{}",
            repair.unwrap_or_default()
        ))
    }

    fn name_stalled(&self, rollout: &RolloutView<'_>, ledger: &Ledger) -> Option<String> {
        let found = self.examples(rollout, ledger, MISSING_NAMES_MAX, |_, _, standing| {
            matches!(standing, Standing::Stalled(_) | Standing::Lost { .. } | Standing::Hanging)
        });
        let names = Vec::from_iter(found.iter().map(DeviceKey::as_str)).join(", ");
        let timing = ledger
            .rules()
            .timing
            .filter(|_| ledger.summary().population.admitted.stalled > 0 && rollout.rollout().held().is_none());
        let wait = timing.map(|it| format!("; the gate waits about {} for each", it.deadline.times(LOST_AFTER_DEADLINES)));
        (!found.is_empty()).then(|| format!("stalled devices include {names}{}", wait.unwrap_or_default()))
    }

    /// Names some of the missing and silent devices.
    fn name_missing(&self, rollout: &RolloutView<'_>, ledger: &Ledger) -> Option<String> {
        let (release, loses_proven) = (rollout.release(), ledger.summary().contact.loses_proven);
        let found = self.examples(rollout, ledger, MISSING_NAMES_MAX, |key, seen, standing| {
            matches!(standing, Standing::Missing | Standing::Silent)
                || loses_proven
                    && seen.is_some_and(|seen| crate::contact::is_lost(self.fleet_state, rollout, key, seen, self.now))
        });
        let has_succeeded =
            |key| self.fleet_state.attempt(&release.id, key).is_some_and(|attempt| attempt.healthy_since().is_some());
        let after = if found.iter().all(has_succeeded) { "; they went missing after they had reported success" } else { "" };
        let names = Vec::from_iter(found.iter().map(DeviceKey::as_str)).join(", ");
        (!found.is_empty()).then(|| format!("missing or silent devices include {names}{after}"))
    }

    /// Counts the new problems, if the gate fails on them. Codes and their stored reporters are bounded, so this needs no ledger.
    fn count_new_problems(&self, rollout: &RolloutView<'_>, rules: &Rules, counted: &mut StageCounts) {
        if !rollout.stage().and_then(|stage| stage.gate.as_ref()).is_some_and(|gate| gate.fail_on_new_problem) {
            return;
        }
        let release = rollout.release();
        let attempt = |key: &DeviceKey| self.fleet_state.attempt(&release.id, key);
        for (_, reported) in self.fleet_state.new_codes(&release.id).filter(|(_, code)| !code.is_acknowledged(rules.baseline())) {
            let reporters = reported.reporters_in(release.rollout.stage_index);
            let reporters: Vec<_> =
                reporters.map(|key| Loaded::find(self.catalog, self.fleet_state, &release.product, key)).collect();
            let reporters = reporters.iter().map(Loaded::known);
            let reporters = reporters.filter(|known| {
                !rules.is_isolated(known) && rules.may_have_offered(known, attempt(known.key).as_deref(), &release.rollout)
            });
            counted.record_problem(reporters.map(|known| rules.cell_of(&known)));
        }
    }
}
