//! The roster of a stage with a sequential test: how many slots it has, and who gets them.
//!
//! The harm of a release that breaks every device, or every device of one model, is bounded without statistics: only proven devices
//! earn more slots. The stage passes only when these slots would suffice for all targets that it can expect, including blocked ones.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_eligibility::limits::POLL_INTERVAL_DEFAULT;
use tidegate_fleet::FleetState;
use tidegate_fleet::limits::OVERDUE_INTERVALS;
use tidegate_fleet::limits::SIGHTING_LAG;
use tidegate_model::{Basis, Catalog, DeviceKey, Exposure, Span, Stage, StepAction, Timestamp, continuous, pacing, update_slots};

use super::forecast::{Growth, Pace, Skip};
use super::learned::install_time;
use super::slice_set::SliceSet;
use super::{Census, Membership, Observed, Outlook, Overtaken, Population, TestVerdict, Tests};
use crate::batch;
use crate::gate_counts::GateCounts;
use crate::ledger::{Candidate, Ledger, Slot};
use crate::ledgers::Ledgers;
use crate::limits::{
    ABSENT_AFTER_PERIODS, ADMIT_KEYS_MAX, EARLY_DEADLINES, EARLY_FACTOR, ESTIMATE_MIN, GROWTH_PART_MIN, INSTALL_PERCENTILE,
    PRESENCE_LAG, PRESENCE_PERIODS, ROSTER_KEYS_MAX, ROUND_PART, SPARE_KNOWN_PART,
};
use crate::rollout_view::RolloutView;

/// The admissions of a stage at one instant.
pub(crate) struct Slots<'a> {
    catalog: &'a Catalog,
    pub(super) view: &'a RolloutView<'a>,
    stage: &'a Stage,
    pub(super) ledger: &'a Ledger,
    pub(super) population: &'a Population,
    pub(super) tests: Tests,
    /// The population, as if more devices will be admitted.
    pub(crate) observed: Observed<'a>,
    overtaken: Overtaken<'a>,
    /// See [`Timing::slow_failures`](super::Timing::slow_failures).
    slow_failures: Option<Span>,
    /// The time within which nearly all installations of this release have succeeded.
    own_install: Option<Span>,
    now: Timestamp,
}

impl<'a> Slots<'a> {
    /// `None` unless the gate of the current stage has a sequential test.
    pub(crate) fn of(
        catalog: &'a Catalog,
        fleet_state: &FleetState,
        view: &'a RolloutView<'a>,
        ledgers: &'a Ledgers,
        now: Timestamp,
    ) -> Option<Self> {
        let (stage, ledger) = (view.stage()?, ledgers.get(view.release())?);
        let (population, overtaken) = (&ledger.summary().population, ledgers.overtaken_by(view.release()));
        let own_install = install_time(fleet_state, &view.release().id, INSTALL_PERCENTILE);
        let (tests, slow_failures) = (ledger.tests(stage)?, ledger.rules().timing?.slow_failures(own_install));
        let observed = Observed::new(tests, population, Outlook::default());
        Some(Self { catalog, view, stage, ledger, population, tests, observed, overtaken, slow_failures, own_install, now })
    }

    /// The change of the roster that is due, if any. `counts` are those of the stage.
    pub(crate) fn step(&self, counts: &GateCounts) -> Option<StepAction> {
        // Their offer was recorded after they lost their slot. They need it back to retry.
        let returning = self.ledger.leases.queue(Slot::Returning).map(|(_, key)| key).filter(|key| self.may_rejoin(key));
        let returning = batch::keys(returning);
        if !returning.is_empty() {
            return Some(self.admit(returning));
        }
        let expired = if self.claimants().next().is_some() { batch::keys(self.ledger.expired_leases()) } else { BTreeSet::new() };
        if !expired.is_empty() {
            return Some(StepAction::Dismiss(expired));
        }
        Some(batch::keys(&self.joining(self.is_braked(counts))))
            .filter(|devices| !devices.is_empty())
            .map(|devices| self.admit(devices))
    }

    /// Completes the counts of the stage, or of one of its cells. Returns what its tests observe.
    pub(crate) fn assess<'p>(
        &self,
        domain: Option<&str>,
        population: &'p Population,
        is_stuck: bool,
        counts: &mut GateCounts,
    ) -> Observed<'p> {
        let Population { admitted, current, .. } = population;
        let needs_blocked = if self.allowance().is_some() {
            // Whether the devices with a running lease are absent is not known yet.
            let leased = admitted.waiting.saturating_sub(counts.blocked_admitted) * u64::from(self.has_lease());
            counts.blocked_awaited > 0 && (!self.covers_targets(leased) || self.would_open_blocked_slice())
                || admitted.started() == 0 && 2 * counts.blocked > counts.known
        } else {
            // The proof of earlier stages has been spent on opening this one.
            counts.blocked_admitted > admitted.started() && !self.tests.failures.pass(current.failed, current.proven)
                || counts.blocked == counts.known.max(1)
        };
        let is_idle = admitted.pending() == 0 && (admitted.started() == 0 || admitted.proven > 0) && !self.is_growing();
        counts.awaits_blocked = needs_blocked && is_idle;
        counts.is_growing |= needs_blocked || self.is_growing() || !self.covers_targets(0) || self.retries_dismissed();
        counts.has_baked = counts.crashed == 0 && self.has_baked();
        let outlook = self.outlook(domain, needs_blocked);
        let outlook = Outlook { is_grown: !counts.is_growing, is_stuck, has_baked: counts.has_baked, ..outlook };
        let observed = Observed::new(self.tests, population, outlook);
        counts.census = *admitted;
        counts.mostly_waits = observed.mostly_waits();
        counts.looks_bad = self.tests.looks_worse(admitted) || self.tests.is_doubtful(admitted, admitted.failed_late);
        observed
    }

    fn has_baked(&self) -> bool {
        let admitted = &self.population.admitted;
        admitted.total() == admitted.healthy() + admitted.failed + admitted.deferred
            && pacing::can_skip_bake(self.view.release(), &self.view.policy)
            && self.tests.passes_alone(admitted, self.mature())
    }

    /// The proven devices of the stage that have outlasted the window in which a crash is a strike.
    fn mature(&self) -> u64 {
        let Population { admitted, inherited, .. } = self.population;
        admitted.healthy().saturating_sub(self.tests.unsettled.young).min(admitted.proven).saturating_sub(inherited.healthy())
    }

    /// Whether its lost canaries keep all remaining devices from a stacked release. The brakes do not count, because they end by themselves.
    fn is_cut_off(&self) -> bool {
        self.overtaken.is_cut_off(self.population)
            && self.is_growing()
            && self.within_slices(self.stacked_free().min(1) as usize).is_empty()
    }

    fn stacked_free(&self) -> u64 {
        self.overtaken.free(&self.population.admitted, |it| Some(&it.admitted))
    }

    /// About how long the remaining stages will take; `None` unless they are paced, or if that is only minutes.
    pub(crate) fn remaining(&self) -> Option<Span> {
        let Exposure::Proven(proven) = self.stage.exposure else { return None };
        let targets = self.ledger.summary().roster_members.min(ROSTER_KEYS_MAX as u64);
        let (pace, admitted) = (self.pace()?, &self.population.admitted);
        let (policy, own_bake) = (&self.view.policy, self.stage.gate.as_ref()?.bake);
        let later = policy.stages.iter().enumerate().skip(self.view.rollout().stage_index as usize + 1);
        let bakes =
            later.filter(|(index, _)| !pacing::continues_pace(policy, *index)).filter_map(|(_, it)| Some(it.gate.as_ref()?.bake));
        let own_bake = self.view.rollout().bake_ends_at(None, own_bake).map_or(own_bake, |end| end.since(self.now));
        let left = targets.saturating_sub(admitted.started());
        let serial = self.max_unavailable().map(|limit| pace.serial_update().times(left.div_ceil(limit)));
        let soaking = self.ledger.ages.of_last(admitted.soaking, self.now);
        let needed = self.tests.failures.healthy_to_pass(admitted.failed).max(targets.div_ceil(2));
        let skip = pacing::can_skip_bake(self.view.release(), policy).then(|| {
            let (devices, age) = (self.tests.failures.healthy_to_pass(admitted.failed), self.ledger.rules().crash_window());
            let young = self.ledger.ages.of_last(self.tests.unsettled.young, self.now);
            Skip { devices: devices.saturating_sub(self.mature()), age, young: young.collect() }
        });
        let growth = Growth { slots: self.allowance()?, factor: proven.factor, targets, needed, bake: own_bake, skip };
        let remaining = bakes.fold(growth.duration(pace, admitted, soaking)?.max(serial.unwrap_or_default()), Span::plus);
        (self.view.is_stage_open() && targets > 0 && remaining >= ESTIMATE_MIN).then_some(remaining)
    }

    fn pace(&self) -> Option<Pace> {
        let (learned, soak) = (self.ledger.rules().learned()?, self.ledger.rules().timing?.soak);
        // A short bake suggests that devices check more often than they are told to.
        let assumed = POLL_INTERVAL_DEFAULT.min(Span::from_millis(soak.as_millis() / OVERDUE_INTERVALS));
        let install = learned.install.or(self.own_install).unwrap_or_default();
        Some(Pace { check_interval: learned.check_interval.unwrap_or(assumed), install, soak })
    }

    /// Says so if an unproven rollout behind this one keeps slots from being used.
    pub(crate) fn stacking_finding(&self) -> Option<String> {
        self.overtaken.finding(self.population).filter(|_| self.free() > 0 && self.is_growing())
    }

    /// Whether the stage must still give devices their first slot.
    fn is_growing(&self) -> bool {
        let is_open_ended = matches!(self.stage.exposure, Exposure::Proven(_));
        let is_open_ended = is_open_ended && self.ceiling().is_none_or(|ceiling| self.population.admitted.total() < ceiling);
        self.stage.reassigns_slots() && (is_open_ended || self.free() > 0) && self.fresh().next().is_some()
    }

    /// Whether the earned slots would suffice for all targets that are known to be waiting, and `more`.
    fn covers_targets(&self, more: u64) -> bool {
        let summary = self.ledger.summary();
        let waiting = if self.unblocked_checked_at().is_some_and(|at| self.now < at) {
            summary.roster_members.saturating_sub(summary.beyond_share + self.population.admitted.started())
        } else {
            summary.counts.stage.blocked_awaited + summary.present + more
        };
        let waiting = waiting.max(summary.barred);
        waiting == 0
            || self.ceiling().is_some_and(|ceiling| self.population.admitted.started() >= ceiling)
            || self.taken() >= ROSTER_KEYS_MAX
            || self.allowance().is_none_or(|allowance| self.population.admitted.started() + waiting <= allowance)
    }

    /// When the targets whose hold ended last have had the time to check. Until then, none counts as absent.
    fn unblocked_checked_at(&self) -> Option<Timestamp> {
        self.ledger.unblocked_at().map(|at| at.plus(self.ledger.rules().period()).plus(SIGHTING_LAG))
    }

    /// Whether dismissed devices wait for the slots that others are about to earn.
    fn retries_dismissed(&self) -> bool {
        self.second_turns().next().is_some() && (self.has_lease() || self.population.admitted.pending() > 0)
    }

    fn has_lease(&self) -> bool {
        self.ledger.leases.next_expiry().is_some() || self.reserved_until().is_some()
    }

    /// Until when the slots of dismissed canaries stay empty. One may have got its offer just before, and would exceed the limit.
    fn reserved_until(&self) -> Option<Timestamp> {
        let Population { admitted, inherited, .. } = self.population;
        self.ledger.leases.next_confirmation().filter(|_| admitted.proven == inherited.proven)
    }

    /// Whether more offers may come to the stage, or to one of its cells.
    fn outlook(&self, domain: Option<&str>, needs_blocked: bool) -> Outlook {
        let has_slot_to_fill = (self.is_growing() && (self.free() > 0 || self.population.admitted.waiting > 0))
            || (needs_blocked && self.free() > 0);
        let is_widening = self.view.exposure_ends_at().is_some_and(|at| at > self.now)
            || (domain.is_none() && !self.view.rollout().all_cells_passed());
        Outlook {
            is_final: !(has_slot_to_fill || is_widening || self.has_lease()) && self.view.is_stage_open(),
            is_cut_off: self.is_cut_off(),
            watches_crashes: self.crashes_watched_until().is_some_and(|until| self.now < until),
            are_others_absent: self.absent_at(domain).is_some_and(|at| at <= self.now),
            targets: domain.is_none().then(|| self.ledger.summary().counts.stage.known),
            ..Outlook::default()
        }
    }

    /// When time alone changes the roster or the outlook.
    pub(crate) fn edges(&self) -> impl Iterator<Item = Timestamp> {
        let domains = self.view.rollout().cells.keys().map(|domain| self.absent_at(Some(domain)));
        [
            self.ledger.leases.next_expiry(),
            self.reserved_until(),
            self.top_up_at(),
            self.absent_at(None),
            self.presence_known_at(),
            self.unblocked_checked_at(),
            self.early_until(),
            self.crashes_watched_until(),
        ]
        .into_iter()
        .chain(domains)
        .flatten()
    }

    fn crashes_watched_until(&self) -> Option<Timestamp> {
        let (rollout, has_crashes) = (self.view.rollout(), self.ledger.summary().counts.stage.crashed > 0);
        rollout.stage_settled_at.filter(|at| has_crashes && Some(*at) < rollout.stage_opened_at)?;
        Some(self.view.opened_at()?.plus(self.stage.gate.as_ref()?.bake))
    }

    /// Until when the roster stays small at most. Where installations are slow, prompt successes earn slots long before a slow failure shows.
    fn early_until(&self) -> Option<Timestamp> {
        let opened_at = self
            .view
            .opened_at()
            .filter(|_| !pacing::continues_pace(&self.view.policy, self.view.rollout().stage_index as usize))?;
        Some(opened_at.plus(self.slow_failures?.times(EARLY_DEADLINES)))
    }

    /// The devices that may join now, while slow failures have not had the time to show.
    fn slow_failure_limit(&self) -> Option<u64> {
        let Exposure::Proven(proven) = self.stage.exposure else { return None };
        let (admitted, first) = (&self.population.admitted, u64::from(proven.first));
        let own = admitted.total() - self.population.inherited.total();
        let (limit, succeeded) = (first * EARLY_FACTOR, admitted.healthy() - self.population.inherited.healthy());
        // The roster may have passed the limit before installations turned out to be slow.
        let tried = limit.max(succeeded + admitted.unfinished() + admitted.deferred);
        let is_ruled_out = self.ledger.rules().learned().is_some_and(|learned| learned.succeeds_as_usual(succeeded, tried));
        let early = self.early_until().filter(|until| self.now < *until && !is_ruled_out).map(|_| limit.saturating_sub(own));
        let may_fail_slowly = self.slow_failures.is_some() || admitted.hanging + admitted.failed_late > 0;
        let is_undecided = may_fail_slowly && (self.tests.may_stall_often(admitted) || self.tests.looks_worse(admitted));
        let round = if admitted.in_progress > 0 { 0 } else { (admitted.started() / ROUND_PART).max(self.canaries(proven.first)) };
        early
            .into_iter()
            .chain(self.tests.unclear_loss_limit(admitted))
            .chain(is_undecided.then_some(round.saturating_sub(admitted.waiting)))
            .min()
    }

    fn absent_at(&self, domain: Option<&str>) -> Option<Timestamp> {
        let opened_at = domain.map_or(self.view.opened_at(), |domain| self.view.rollout().cells.get(domain)?.opened_at)?;
        let by_age = opened_at.max(self.view.exposure_ends_at()?).plus(self.ledger.rules().period().times(ABSENT_AFTER_PERIODS));
        Some(by_age.plus(SIGHTING_LAG)).max(self.unblocked_checked_at().filter(|_| !self.stage.exposure.needs_roster()))
    }

    /// Whether slots go to present devices first: some were wasted, and a device that has checked usually checks again in time.
    fn prefers_present(&self) -> bool {
        !self.view.rollout().dismissed.is_empty() && self.ledger.summary().missed_slots <= self.population.admitted.started()
    }

    /// When every active device has been seen by [presence tracking](tidegate_model::presence). That has run without a break at least
    /// since as many devices were dismissed as the roster has slots now, filled or not.
    fn presence_known_at(&self) -> Option<Timestamp> {
        let rollout = self.view.rollout();
        let slots = rollout.admitted.len().saturating_add(usize::try_from(self.free()).ok()?).max(1);
        // The roster may have had more slots before it was sized to the live devices.
        let slots = if let Exposure::Proven(proven) = self.stage.exposure { slots.max(proven.first as usize) } else { slots };
        if rollout.dismissed.len() < slots || !self.prefers_present() {
            return None;
        }
        let (since, _) = self.ledger.leases.queue(Slot::Dismissed).nth(slots - 1)?;
        Some(since.plus(self.ledger.rules().period().times(PRESENCE_PERIODS)).plus(PRESENCE_LAG).max(self.absent_at(None)?))
    }

    /// When the devices within a share have had the time to check.
    fn top_up_at(&self) -> Option<Timestamp> {
        Some(self.view.opened_at().filter(|_| self.stage.tops_up_share())?.plus(self.ledger.rules().period()).plus(SIGHTING_LAG))
    }

    /// The slots of a `proven` exposure, free or not.
    pub(super) fn allowance(&self) -> Option<u64> {
        let Exposure::Proven(proven) = self.stage.exposure else { return None };
        // The proof of inherited devices has already opened the release to the rest of their stage.
        let Population { admitted, inherited, .. } = self.population;
        let earned = earned(self.canaries(proven.first), proven.factor, self.proof(admitted).saturating_sub(inherited.proven));
        Some(earned.min(self.ceiling().unwrap_or(u64::MAX)) + inherited.total())
    }

    /// The most slots, if the stage fills a share of the roster, or a later one admits only a share of the targets.
    fn ceiling(&self) -> Option<u64> {
        let own = self.view.filled_share().filter(|(_, basis)| *basis == Basis::Roster).map(|(share, _)| share);
        let share = own.or_else(|| pacing::ceiling(&self.view.policy, self.view.rollout().stage_index as usize))?;
        Some(crate::roster::share_of(share, self.ledger.summary().roster_members))
    }

    /// The devices that earn slots. After completion, no control group shows whether time alone may prove a device.
    pub(super) fn proof(&self, census: &Census) -> u64 {
        census.proven.saturating_sub(if self.ledger.rules().is_completed() { census.unchecked } else { 0 })
    }

    /// Whether proven devices have added slots to those of the canaries.
    pub(crate) fn has_earned(&self) -> bool {
        let Population { admitted, inherited, .. } = self.population;
        self.allowance().is_some() && admitted.proven > inherited.proven
    }

    /// The slots that need no proof: as many as `configured`, or fewer in a small fleet.
    fn canaries(&self, configured: u32) -> u64 {
        // Dismissing devices must never add a slot, or they would be dismissed and admitted in turn.
        let live = self.live_devices(u64::from(configured) * pacing::FIRST_KNOWN_PART);
        let known = self.ledger.summary().roster_members.min(live.unwrap_or(u64::MAX));
        let Population { admitted, inherited, .. } = self.population;
        let (own, first_max) = (known.saturating_sub(inherited.total()), configured.max(1).into());
        let first = pacing::first_slots(configured, own);
        // The few canaries of a small fleet may all have users who never agree.
        let has_spare = admitted.deferred >= first;
        if has_spare { own.div_ceil(SPARE_KNOWN_PART).max(own.div_ceil(3).min(2)).clamp(first, first_max) } else { first }
    }

    /// Slots that no device occupies.
    fn free(&self) -> u64 {
        let (admitted, known) = (&self.population.admitted, self.ledger.summary().roster_members);
        match self.stage.exposure {
            Exposure::Proven(_) => self.allowance().unwrap_or(0).saturating_sub(admitted.total()),
            Exposure::Percent { share, basis: Basis::Roster } => {
                crate::roster::share_of(share, known).saturating_sub(admitted.total())
            }
            Exposure::Percent { basis: Basis::Hash, .. } => {
                let has_waited = admitted.waiting == 0 || self.top_up_at().is_some_and(|at| at <= self.now);
                u64::from(has_waited && admitted.started() == 0 && self.ledger.leases.queue(Slot::Leased).next().is_none())
            }
            Exposure::All | Exposure::Count(_) | Exposure::Tags(_) | Exposure::Ramp(_) => 0,
        }
    }

    /// The devices that have shown to be online, counted up to about `enough`, if most others are absent. They need a canary too.
    fn live_devices(&self, enough: u64) -> Option<u64> {
        let started = self.population.admitted.started();
        let is_mostly_absent = self.prefers_present() && self.view.rollout().dismissed.len() as u64 > 2 * started;
        let present = || self.ledger.present().take(usize::try_from(enough).unwrap_or(usize::MAX)).count() as u64;
        is_mostly_absent.then(|| started + present()).filter(|live| *live > 0)
    }

    /// The slots of one slice, free or not. Only a `proven` exposure limits them.
    pub(super) fn slice_allowance(&self, slice: &Census) -> u64 {
        let Exposure::Proven(proven) = self.stage.exposure else { return u64::MAX };
        if self.observed.verdict_in(slice) >= TestVerdict::Brake {
            0
        } else {
            earned(proven.first.into(), proven.factor, self.proof(slice))
        }
    }

    fn free_in(&self, slice: impl Fn(&Population) -> Option<&Census>) -> u64 {
        let own = slice(self.population).copied().unwrap_or_default();
        let stacked = self.overtaken.free(&own, |earlier| slice(earlier).filter(|census| census.total() > 0));
        self.slice_allowance(&own).saturating_sub(own.total()).min(stacked)
    }

    fn free_in_trait(&self, name: &str) -> u64 {
        if !self.overtaken.is_exposed(name) {
            return self.free_in(|it| it.traits.get(name));
        }
        let own = self.population.traits.get(name).copied().unwrap_or_default();
        self.slice_allowance(&own).saturating_sub(own.total())
    }

    /// Devices that have never had a slot, as many as the roster can still take.
    fn fresh(&self) -> impl Iterator<Item = Candidate<'a>> + use<'a> {
        // After the last stage, only devices on the waitlist need one.
        let has_capacity = self.taken() < ROSTER_KEYS_MAX && !self.ledger.rules().has_passed;
        let prefers_present = self.prefers_present();
        let are_others_absent =
            self.population.admitted.started() > 0 && self.presence_known_at().is_some_and(|at| at <= self.now);
        // Unless all checks are logged, mostly the control group is known to be present. Preferring it would use it up.
        let (rules, rollout) = (self.ledger.rules(), self.view.rollout());
        let is_tracked = are_others_absent || rollout.dismissed.len() >= rollout.admitted.len();
        let is_preferred = move |it: &Candidate<'a>| it.is_present && (is_tracked || !rules.is_singled_out(it.key));
        let present = self.within_share(self.ledger.present()).take_while(move |_| prefers_present).filter(is_preferred);
        let others = self.within_share(self.ledger.candidates()).take_while(move |_| !are_others_absent);
        let others = others.filter(move |candidate| !(prefers_present && is_preferred(candidate)));
        let absent = self.absent_slices();
        let others = others.filter(move |candidate| candidate.is_present || !absent.contains(candidate));
        present.chain(others).take_while(move |_| has_capacity)
    }

    /// Those of a queue that are within the share that the stage fills. A small share may contain no active device, so the first one
    /// counts too until any has begun.
    fn within_share<I: Iterator<Item = Candidate<'a>>>(&self, queue: I) -> impl Iterator<Item = Candidate<'a>> + use<'a, I> {
        let may_top_up = self.may_top_up();
        queue.enumerate().take_while(move |(place, it)| it.is_in_share || may_top_up && *place == 0).map(|(_, it)| it)
    }

    fn may_top_up(&self) -> bool {
        self.population.admitted.started() == self.population.inherited.started()
    }

    /// The slices that have lost as many slots to absent devices as they have, such as a retired model. Trying the rest a few at a
    /// time would take ever longer, because leases grow with the stage's age. The waitlist paces those that return.
    fn absent_slices(&self) -> SliceSet<'a> {
        if !self.prefers_present() || self.absent_at(None).is_none_or(|at| self.now < at) {
            return SliceSet::default();
        }
        SliceSet::of(&self.ledger.summary().absent, self.population, |slice, absent| {
            // Otherwise the stage has no more slots than the slice, and presence tracking looks for its live devices.
            slice.proven < self.population.admitted.proven && (1..=absent).contains(&self.slice_allowance(slice))
        })
    }

    /// A roster that takes only registered devices may have dismissed others before the first record existed.
    fn may_rejoin(&self, key: &DeviceKey) -> bool {
        !self.ledger.summary().has_registered || self.catalog.records().get(&self.view.release().product, key.as_str()).is_some()
    }

    /// The devices for which an unused slot is reassigned. Dismissed ones take turns while there is no evidence at all, and those
    /// that are online also while there is too little.
    fn claimants(&self) -> impl Iterator<Item = Candidate<'a>> {
        let has_evidence = self.population.admitted.healthy() + self.population.admitted.strikes() > 0;
        let has_passed = self.ledger.rules().has_passed;
        let takes_turns = has_passed || !has_evidence || (self.population.admitted.healthy() > 0 && !self.covers_targets(0));
        let again = self.ledger.dismissed(has_evidence || has_passed).take_while(move |_| takes_turns);
        self.fresh().chain(again.filter(|it| self.may_rejoin(it.key) && (it.is_in_share || self.may_top_up())))
    }

    /// The dismissed devices that get the slots of a `proven` exposure which nobody claims.
    fn second_turns(&self) -> impl Iterator<Item = Candidate<'a>> {
        let is_due = self.population.admitted.proven > 0
            && self.allowance().is_some()
            && self.within_share(self.ledger.candidates()).next().is_none()
            && !self.ledger.rules().has_passed;
        self.ledger.dismissed(false).take_while(move |_| is_due).filter(|it| it.is_in_share && self.may_rejoin(it.key))
    }

    /// The devices that get a slot next. One may occur twice.
    fn candidates(&self) -> impl Iterator<Item = Candidate<'a>> {
        self.claimants().chain(self.second_turns())
    }

    /// Whether proof earns no slots for now, because the outcomes so far look bad.
    pub(crate) fn is_braked(&self, counts: &GateCounts) -> bool {
        !self.tests.is_step && (self.observed.verdict() >= TestVerdict::Brake || counts.may_exceed_limit())
    }

    fn joining(&self, is_braked: bool) -> BTreeSet<DeviceKey> {
        let admitted = &self.population.admitted;
        let free = self.free().min(self.stacked_free());
        let mut free = usize::try_from(free).unwrap_or(usize::MAX).min(ADMIT_KEYS_MAX);
        free = self.slow_failure_limit().map_or(free, |limit| free.min(limit as usize));
        let capacity = ROSTER_KEYS_MAX.saturating_sub(self.taken());
        let batch = if admitted.soaking > 0 { (self.view.rollout().admitted.len() / GROWTH_PART_MIN).min(capacity) } else { 0 };
        if free == 0 || is_braked || self.reserved_until().is_some() || (free < batch && self.candidates().nth(free).is_some()) {
            return BTreeSet::new();
        }
        // The lease of a slot would run out while its device waits for an update slot.
        let updating = admitted.waiting + admitted.in_progress + admitted.retrying;
        let leases = self.max_unavailable().map(|limit| (limit + self.spare_leases()).saturating_sub(updating));
        self.within_slices(leases.map_or(free, |leases| free.min(leases as usize)))
    }

    /// The leases beyond `max_unavailable`: while no device updates, as many as absent devices have wasted. A few at a time, it would take
    /// ever longer to try the rest, because leases grow with the stage's age. Update slots still limit those that turn out to be online.
    fn spare_leases(&self) -> u64 {
        let (admitted, last_success) = (&self.population.admitted, self.ledger.ages.last_installed());
        let is_quiet = last_success.is_none_or(|at| at.plus(self.ledger.rules().period()) <= self.now);
        if is_quiet && admitted.in_progress + admitted.retrying == 0 { self.ledger.summary().absent.admitted.total() } else { 0 }
    }

    /// The first `free` candidates that have a slot in each of their slices.
    fn within_slices(&self, mut free: usize) -> BTreeSet<DeviceKey> {
        if free == 0 {
            return BTreeSet::new();
        }
        let mut capacity = ROSTER_KEYS_MAX.saturating_sub(self.taken());
        let (mut joining, mut free_by_model) = (BTreeSet::new(), BTreeMap::new());
        let mut free_windowed = self.free_in(|it| Some(&it.windowed));
        let mut free_carried = self.free_in(|it| Some(&it.carried));
        let mut free_by_board: BTreeMap<Option<&str>, u64> = BTreeMap::from([(None, u64::MAX)]);
        let is_empty = self.population.admitted.total() == self.population.inherited.total();
        let mut free_by_trait: BTreeMap<&str, u64> = BTreeMap::new();
        for Candidate {
            key, slices: Membership { model, board, is_windowed, is_carried }, traits, is_new, is_in_share, ..
        } in self.candidates()
        {
            let left = free_by_model.entry(model).or_insert_with(|| self.free_in(|it| it.models.get(model)));
            let is_full = |name| *free_by_trait.entry(name).or_insert_with(|| self.free_in_trait(name)) == 0;
            let left_of_board = free_by_board.entry(board).or_insert_with(|| self.free_in(|it| it.boards.get(board?)));
            if *left == 0
                || !(is_in_share || is_empty && joining.is_empty())
                || *left_of_board == 0
                || (is_windowed && free_windowed == 0)
                || (is_carried && free_carried == 0)
                || traits.into_iter().flatten().any(is_full)
                || !joining.insert(key.clone())
            {
                continue;
            }
            traits.into_iter().flatten().for_each(|name| _ = free_by_trait.entry(name).and_modify(|left| *left -= 1));
            *left_of_board -= 1;
            free_windowed -= u64::from(is_windowed);
            free_carried -= u64::from(is_carried);
            (*left, capacity, free) = (*left - 1, capacity - usize::from(is_new), free - 1);
            if free == 0 || !is_in_share || (is_new && capacity == 0) {
                break;
            }
        }
        joining
    }

    fn max_unavailable(&self) -> Option<u64> {
        let latest = continuous::latest(self.catalog, self.view.release());
        Some(update_slots::limit(self.catalog, latest)?.of(self.ledger.summary().counts.stage.known))
    }

    /// Devices that are on the roster or were dismissed from it.
    pub(super) fn taken(&self) -> usize {
        self.view.rollout().admitted.len() + self.view.rollout().dismissed.len()
    }

    pub(super) fn admit(&self, devices: BTreeSet<DeviceKey>) -> StepAction {
        let new = devices.iter().filter(|key| !self.view.rollout().dismissed.contains(*key)).count();
        StepAction::Admit { devices, size: u32::try_from(self.taken() + new).expect("rosters are bounded") }
    }
}

/// The slots of devices that start with `first`, and earn `factor` more with each proven device.
fn earned(first: u64, factor: u32, proven: u64) -> u64 {
    first + u64::from(factor) * proven
}
