//! How one device counts for a rollout.

mod control;
mod late;
mod offered;
mod reported;
mod standing;

use std::collections::{BTreeMap, BTreeSet};

use tidegate_eligibility::Reason;
use tidegate_eligibility::limits::POLL_INTERVAL_DEFAULT;
use tidegate_eligibility::targets::{Mismatch, Targeting, Targets};
use tidegate_fleet::attempt::{Attempt, Baseline};
use tidegate_fleet::bucket::end_of;
use tidegate_fleet::known::Known;
use tidegate_fleet::limits::COMPARISON_ATTRIBUTES;
use tidegate_machine::stopped_slices;
use tidegate_model::withdrawal::{PATIENCE_DEFAULT, UNHEALTHY_ATTRIBUTE};
use tidegate_model::{
    Basis, CohortId, DeviceFacts, DeviceState, Exposure, Gate, Ppm, ProductId, Release, ReleaseId, RolloutState, Salt, Selector,
    Span, Stage, Timestamp, cadence, continuous, pacing, update_slots, waitlist,
};

use super::Claim;
use super::candidates::{Candidate, Rank};
use super::entry::{Entry, Labels, Period};
use super::leases::Slot;
use crate::contact::ContactSamples;
use crate::engine::{End, Habit, Learned, Timing};
use crate::fleet::Fleet;
use crate::limits::LEASE_INTERVALS;
use crate::quota;
use crate::rollout_view::RolloutView;
use crate::silence::Silence;

/// Everything that is known about one device and one release.
pub(crate) struct DeviceRow<'a> {
    pub(crate) known: Known<'a>,
    pub(crate) is_in_cohort: bool,
    pub(crate) targeting: Targeting,
    pub(crate) attempt: Option<&'a Attempt>,
    /// Whether it reports on the release without [an offer](Rules::may_have_offered). Its reports count once a stage admits it.
    pub(crate) is_stranger: bool,
    /// Whether it has a slot, or [counts as if](Rules::is_on_roster) it had.
    pub(crate) is_on_roster: bool,
    pub(crate) claim: Claim,
    pub(crate) is_dismissed: bool,
    /// Whether it runs the release's bundle. Only known once the last stage has passed.
    pub(crate) has_bundle: bool,
}

/// The parts of the catalog that decide how a device counts. If they change, the ledger is rebuilt.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Rules {
    pub(crate) product: ProductId,
    pub(crate) cohort: CohortId,
    pub(super) release: ReleaseId,
    pub(super) stage: Stage,
    /// When the stage or its waitlist opened, and its [period](Self::period). Only leases depend on this.
    pub(super) lease_terms: (Timestamp, Span),
    /// A device that was seen after this time is present.
    present_since: Timestamp,
    /// The time limits of a gate with a sequential test.
    pub(crate) timing: Option<Timing>,
    /// The devices whose checks are logged to compare how many are overdue, and how often.
    pub(super) control: Option<(ContactSamples, Span)>,
    /// When the stage opened. Checks are logged during a pause too, so that does not shift it.
    opened_at: Timestamp,
    /// When the rollout began, and for how long the [habits](Habit) of new devices may be unknown.
    measuring: Option<(Timestamp, Span)>,
    /// Its limits on device metrics.
    pub(super) metrics: Vec<crate::metrics::Limit>,
    index: u32,
    /// The share by position that the stage fills.
    share: Option<Ppm>,
    salt: Option<Salt>,
    /// Whether the devices with an attempt stand in for the roster.
    pub(crate) has_dropped_roster: bool,
    active_window: Span,
    acknowledged: Option<(Timestamp, Baseline)>,
    /// The gate's deadline, allowing for refused reports.
    deadline: Option<Span>,
    /// The same for devices that are still downloading.
    download_deadline: Option<Span>,
    /// Stages that have passed and had a test.
    tested: BTreeSet<u32>,
    /// `None` if any device may have got the release.
    reached: Option<offered::Reached>,
    /// The attribute values of its stopped slices.
    isolated: Vec<(String, String)>,
    silence: Option<Silence>,
    pub(crate) targets: Targets,
    /// The maintenance windows, open or closed, if there are any and the stage is paced.
    windows: Option<Targets>,
    /// Whether the last stage has passed, and the rollout may have a waitlist.
    pub(crate) has_passed: bool,
    /// Whether the targets stay paced after the last gate, so that no stage needs to wait for held ones.
    paces_late: bool,
    /// Set once they are.
    late: Option<late::Late>,
    /// For how long a device that updates may be silent before the stage ends without it; `None` if the stage waits for none.
    finish_patience: Option<Span>,
    /// When its bake ended, if so.
    baked_at: Option<Timestamp>,
    /// Whether any device record limits the roster to registered devices.
    prefers_registered: bool,
    /// The selectors of passed stages that were for other devices. All stages share one roster.
    earlier_selectors: Vec<Selector>,
    /// Of these, the ones whose devices are all admitted, if the current stage is paced.
    open_selectors: Vec<Selector>,
    /// Of these, the ones whose waitlist has become part of the last stage's.
    carried_selectors: Vec<Selector>,
    /// The later releases, under a sequential test.
    later: BTreeSet<ReleaseId>,
    /// Those of them whose sampled devices have their checks logged, and how often.
    logged_later: BTreeMap<ReleaseId, Span>,
    was_completed: bool,
    /// Whether the gate has failed after completion.
    pub(super) has_failed_late: bool,
    /// Whether the release is withdrawn, so that the counts only explain.
    is_withdrawn: bool,
    /// Whether the last stage admits all its own targets. Those that had missed a slot are on the list all the same.
    is_pacing_ended: bool,
}

impl Rules {
    /// The rules of the rollout's current stage; `None` if the stage does not exist. They keep what was `learned`, if that still holds.
    pub(crate) fn of(fleet: &Fleet<'_>, view: &RolloutView<'_>, learned: Option<Learned>, assumes_offers: bool) -> Option<Self> {
        let (release, rollout, stage) = (view.release(), view.rollout(), view.stage()?);
        let Fleet { catalog, fleet_state, product, .. } = *fleet;
        let deadline = stage.gate.as_ref().and_then(|gate| gate.deadline);
        let limit = deadline.and_then(|deadline| quota::silence_limit(catalog, release, deadline));
        let acknowledged = rollout.acknowledged_at.map(|at| (at, fleet_state.baseline(&release.id, at)));
        let learn = || fleet.habits().learned_by(&release.id).keeping_hold(learned, fleet_state, release).or_similar(learned);
        let timing = Timing::of(catalog, view, fleet_state, learn);
        let check_interval = timing.and_then(|timing| timing.learned.check_interval).unwrap_or_default();
        // Under `max_unavailable`, it takes a device one more check to get its offer.
        let queued = update_slots::limit_of(release, &view.policy)
            .map(|_| check_interval.max(product.check_interval().unwrap_or_default()));
        let period = view.period().max(queued.map_or(check_interval, |interval| interval.times(2)).times(LEASE_INTERVALS));
        let passed = || view.policy.stages.iter().zip(&rollout.passed);
        let earlier = || passed().filter(|(earlier, _)| earlier.selector != stage.selector);
        let open = earlier().filter(|(_, passed)| passed.exposure == Exposure::All && pacing::is_paced(stage));
        let has_passed = waitlist::is_open(release, &view.policy);
        let lists_any = waitlist::takes_any_target(release, &view.policy);
        let carries = |index: &usize| lists_any && pacing::carries_waitlist(release, &view.policy, *index);
        let carried = (0..view.policy.stages.len()).filter(carries).map(|index| view.policy.stages[index].selector.clone());
        let ended = passed().nth_back(1).filter(|(_, passed)| lists_any && passed.exposure == Exposure::All);
        let ended = ended.map(|_| stage.selector.clone());
        let is_completed = timing.is_some_and(|timing| timing.is_completed());
        let is_withdrawn = rollout.state == RolloutState::RolledBack;
        let later = || continuous::successors(catalog, release).take_while(|_| timing.is_some());
        let watched = later().filter(|later| waitlist::is_watched(catalog, later));
        let log_interval = |later: &Release| cadence::control_interval(later, &catalog.policies().get(&later.id)?.body);
        Some(Self {
            later: later().map(|later| later.id.clone()).collect(),
            logged_later: watched.filter_map(|later| Some((later.id.clone(), log_interval(later)?))).collect(),
            was_completed: rollout.was_completed && timing.is_some(),
            is_withdrawn,
            has_failed_late: is_completed && rollout.gate_failed,
            targets: fleet.targets(release),
            windows: pacing::is_paced(stage).then(|| fleet.windows(release)).flatten(),
            has_passed,
            paces_late: view.paces_late(),
            late: late::Late::of(view),
            finish_patience: (!has_passed && (stage.domains.is_some() || queued.is_some()))
                .then(|| timing.map(|timing| timing.deadline).or(deadline).unwrap_or(PATIENCE_DEFAULT)),
            baked_at: stage
                .gate
                .as_ref()
                .filter(|_| has_passed && !is_completed)
                .and_then(|gate| rollout.bake_ends_at(None, gate.bake))
                .map(|at| rollout.late_pacing.map_or(at, |pacing| pacing.since.min(at))),
            has_dropped_roster: tidegate_model::roster::was_dropped(rollout),
            prefers_registered: !pacing::samples_all_targets(stage),
            earlier_selectors: earlier().map(|(earlier, _)| earlier.selector.clone()).collect(),
            open_selectors: open.map(|(earlier, _)| earlier.selector.clone()).chain(ended.clone()).collect(),
            carried_selectors: carried.collect(),
            is_pacing_ended: ended.is_some(),
            release: release.id.clone(),
            lease_terms: (view.opened_at().max(view.listed_at()).filter(|_| timing.is_some()).unwrap_or_default(), period),
            // A stage that has taken over a bake has settled before it opened.
            present_since: view
                .opened_at()
                .into_iter()
                .chain(rollout.stage_settled_at)
                .min()
                .filter(|_| timing.is_some())
                .unwrap_or_default(),
            timing,
            control: cadence::control_interval(release, &view.policy)
                // Otherwise its checks are not logged, and all would seem to be overdue.
                .filter(|_| timing.is_some() && !is_completed && !is_withdrawn)
                .map(|interval| (crate::contact::contact_samples(fleet_state, &release.product), interval)),
            opened_at: rollout.stage_opened_at.max(view.listed_at()).filter(|_| timing.is_some()).unwrap_or_default(),
            measuring: rollout.activated_at.zip(timing.and_then(|timing| {
                Habit::measuring_time(product.check_interval().unwrap_or(POLL_INTERVAL_DEFAULT), timing.soak)
            })),
            metrics: stage.gate.iter().filter(|_| timing.is_some()).flat_map(crate::metrics::Limit::all).collect(),
            product: release.product.clone(),
            cohort: release.cohort.clone(),
            stage: stage.clone(),
            index: rollout.stage_index,
            share: view.filled_share().filter(|(_, basis)| *basis == Basis::Hash).map(|(share, _)| share),
            salt: rollout.salt,
            active_window: product.active_window,
            acknowledged,
            deadline: limit,
            download_deadline: deadline
                .and_then(|deadline| Some(reported::download_deadline(catalog, release, deadline)?.max(limit?))),
            tested: crate::late::tests(view).map(|(index, _)| index).collect(),
            isolated: stopped_slices::of(catalog, &release.id),
            reached: offered::Reached::of(view).filter(|_| !assumes_offers),
            silence: Silence::of(product, view, check_interval),
        })
    }

    pub(super) fn has_same_slots(&self, other: &Self) -> bool {
        (self.index, self.lease_terms) == (other.index, other.lease_terms)
    }

    /// The time in which a device that is online checks: the bake or soak, unless the gate has learned that it takes longer.
    pub(crate) fn period(&self) -> Span {
        self.lease_terms.1
    }

    /// The time in which a device that has a slot usually succeeds.
    pub(crate) fn pace(&self) -> Span {
        self.timing.map_or(Span::ZERO, |timing| timing.deadline).max(self.period())
    }

    pub(crate) fn crash_window(&self) -> Span {
        self.timing.map(|timing| timing.crash_window()).unwrap_or_default()
    }

    pub(crate) fn learned(&self) -> Option<Learned> {
        Some(self.timing?.learned)
    }

    /// Whether only a continuous gate still watches the rollout.
    pub(crate) fn is_completed(&self) -> bool {
        self.timing.is_some_and(|timing| timing.is_completed())
    }

    pub(super) fn is_frozen(&self) -> bool {
        self.timing.is_some_and(|timing| timing.retry.is_none())
    }

    pub(super) fn gate(&self) -> Option<&Gate> {
        self.stage.gate.as_ref()
    }

    pub(crate) fn baseline(&self) -> Option<Baseline> {
        self.acknowledged.map(|(_, baseline)| baseline)
    }

    pub(crate) fn is_isolated(&self, known: &Known<'_>) -> bool {
        self.isolated.iter().any(|(name, value)| known.attribute(name) == Some(value))
    }

    pub(crate) fn cell_of<'a>(&self, known: &Known<'a>) -> Option<&'a str> {
        let domains = self.stage.domains.as_ref()?;
        known.resolved_attribute(&domains.key).filter(|value| domains.values.iter().any(|listed| listed == value))
    }

    /// Passes each entry of the device to `emit`.
    pub(super) fn entries(&self, row: &DeviceRow<'_>, labels: &mut Labels, mut emit: impl FnMut(Entry, Period)) {
        self.roster_entries(row, &mut emit);
        if row.is_stranger {
            let cell = self.cell_of(&row.known).map(|cell| labels.intern(cell));
            if self.is_member(row) {
                emit(Entry::Member { cell }, Period::ALWAYS);
            }
            return;
        }
        self.contact_entries(row, labels, &mut emit);
        if self.is_isolated(&row.known) {
            return;
        }
        let cell = self.cell_of(&row.known).map(|cell| labels.intern(cell));
        let is_unstarted = self.is_member(row) && !self.has_started(row);
        let is_in_share = || self.is_in_share(&row.known);
        let while_active = || Period::until(self.inactive_at(&row.known));
        // A device that has yielded its slot needs a new offer, so the waitlist must pace it too.
        let has_yielded = self.has_passed && self.slot(row) == Some(Slot::Dismissed);
        if has_yielded || is_unstarted && (self.has_passed || row.is_blocked() && is_in_share()) {
            emit(Entry::Unstarted(self.slices_of(row, labels)), while_active());
            let traits = self.traits_of(row, labels).into_iter().flatten();
            traits.for_each(|slice| emit(Entry::UnstartedInSlice(slice), while_active()));
        }
        if is_unstarted && row.is_blocked() {
            let is_stranded = row.targeting == Targeting::Blocked(Reason::DowngradeBlocked);
            let (is_awaited, is_admitted) = (!self.is_left_out(row) && is_in_share(), self.admits_at_end(row));
            emit(Entry::Blocked { cell, is_awaited, is_admitted, is_stranded }, while_active());
        } else if is_unstarted && pacing::is_paced(&self.stage) && self.is_present(row) && is_in_share() {
            emit(Entry::Present, while_active());
        }
        if let Some(period) = self.unfinished_period(row) {
            emit(Entry::Unfinished { cell }, period);
        }
        match &self.timing {
            Some(timing) => self.standing_entries(timing, row, cell, labels, &mut emit),
            None => self.reported_entries(row, cell, labels, &mut emit),
        }
    }

    /// For how long the stage or cell waits for the device to finish, if at all.
    fn unfinished_period(&self, row: &DeviceRow<'_>) -> Option<Period> {
        let (patience, seen) = (self.finish_patience?, row.known.seen?);
        let is_over = row.attempt.is_some_and(|attempt| !attempt.outcomes.is_empty() || attempt.is_deferred);
        if is_over || row.is_blocked() || !self.is_member(row) || !self.admits_at_end(row) {
            return None;
        }
        if seen.queued_in().is_some() {
            return Some(Period::until(self.inactive_at(&row.known)));
        }
        let active_at = row.attempt.and_then(|attempt| attempt.reported_at).max(seen.offer_of(&self.release))?;
        Some(Period::until(Some(end_of(active_at, patience))))
    }

    /// Whether a hold or a pin keeps the device from the release, and it will be paced when that ends. It then takes no place in the
    /// stage. A window opens by itself, and a stranded device waits for a revert that status must name.
    fn is_left_out(&self, row: &DeviceRow<'_>) -> bool {
        let is_awaited = |reason| matches!(reason, Reason::HoldWindow | Reason::DowngradeBlocked);
        self.paces_late && matches!(row.targeting, Targeting::Blocked(reason) if !is_awaited(reason)) && !self.has_started(row)
    }

    /// When the device reported success, and when it failed afterwards. `None` if that failure is acknowledged.
    pub(super) fn lifetime(&self, row: &DeviceRow<'_>) -> Option<(Timestamp, Option<End>)> {
        let attempt =
            row.attempt.filter(|attempt| attempt.ending_since(self.baseline()).is_some() && !self.is_isolated(&row.known))?;
        if self.has_moved_on(row) {
            return attempt.lifetime().map(|(since, _)| (since, None));
        }
        let reported = || attempt.lifetime().map(|(since, failed_at)| (since, failed_at.map(End::Failure)));
        self.timing.map_or_else(reported, |timing| timing.lifetime(attempt))
    }

    /// The device's place in the queue for the roster, if it may join. After the last stage, the queue is for the waitlist.
    pub(super) fn candidate(&self, row: &DeviceRow<'_>, labels: &mut Labels) -> Option<Candidate> {
        let may_join = if row.claim != Claim::None {
            true
        } else if self.is_completed() {
            false
        } else if self.has_passed {
            let can_use_slot = row.is_on_roster && self.is_present(row) && !row.is_blocked();
            !can_use_slot && !row.is_dismissed && !self.has_started(row) && !self.is_isolated(&row.known)
        } else if self.stage.reassigns_slots() {
            let can_use_slot = !row.is_blocked() || self.has_started(row);
            can_use_slot && !row.is_dismissed && !self.admits_at_end(row) && !self.is_isolated(&row.known)
        } else {
            self.stage.exposure.needs_roster() && !row.is_on_roster
        };
        if !may_join || !self.is_member(row) {
            return None;
        }
        let Known { key, record, .. } = row.known;
        let position = self.salt?.position(key.as_str());
        let is_unregistered = record.is_none() && self.prefers_registered;
        let rank = Rank { is_unregistered, is_new: !row.is_dismissed, position, key: key.clone() };
        Some(Candidate { rank, expires_at: self.inactive_at(&row.known), details: self.details_of(row, labels) })
    }

    fn roster_entries(&self, row: &DeviceRow<'_>, emit: &mut impl FnMut(Entry, Period)) {
        let is_registered = row.known.record.is_some();
        if row.is_in_cohort && is_registered && self.prefers_registered {
            emit(Entry::Registered, Period::ALWAYS);
        }
        let is_sized_by_fleet = match self.stage.exposure {
            Exposure::Percent { basis: Basis::Roster, .. } => true,
            Exposure::Proven(_) => self.timing.is_some(),
            Exposure::All | Exposure::Percent { .. } | Exposure::Count(_) | Exposure::Tags(_) | Exposure::Ramp(_) => false,
        };
        if is_sized_by_fleet && self.is_member(row) && !self.is_left_out(row) {
            let is_in_share = self.is_in_share(&row.known);
            emit(Entry::RosterMember { is_registered, is_in_share }, Period::until(self.inactive_at(&row.known)));
        }
        let healthy_since = row.attempt.and_then(Attempt::healthy_since).filter(|_| row.is_on_roster && self.timing.is_none());
        if let (Exposure::Proven(proven), Some(since)) = (&self.stage.exposure, healthy_since) {
            emit(Entry::Proven, Period::from(end_of(since, proven.soak)));
        }
    }

    fn contact_entries(&self, row: &DeviceRow<'_>, labels: &mut Labels, emit: &mut impl FnMut(Entry, Period)) {
        let Some((silence, seen)) = self.silence.as_ref().zip(row.known.seen).filter(|_| is_in_service(row)) else { return };
        let Some(silent_at) = silence.silent_at(seen) else { return };
        let group = COMPARISON_ATTRIBUTES.map(|name| row.known.attribute(name).map(|value| labels.intern(value)));
        let was_offered = silence.was_offered(seen);
        emit(Entry::Contact { group, was_offered, is_silent: false }, Period::until(Some(silent_at)));
        emit(Entry::Contact { group, was_offered, is_silent: true }, Period::from(silent_at));
    }

    /// Whether the device is a target that the stage selects. An update can change what a device reports, so it stays one after that.
    fn is_member(&self, row: &DeviceRow<'_>) -> bool {
        let is_target = match row.targeting {
            Targeting::Excluded(mismatch) => mismatch != Mismatch::Platform && self.has_started(row),
            _ => true, // Ready or blocked.
        };
        // A slot would make its reports count.
        let is_suspect = row.is_stranger && row.attempt.and_then(offered::last_trouble).is_some();
        is_target
            && !is_suspect
            && is_in_service(row)
            && (self.stage.selector.matches(&row.known) || self.is_carried(row))
            && (!(self.is_inherited(row) || row.has_bundle) || self.has_started(row))
    }

    /// Whether it was offered a later release, and this one has completed. Its failures then do not count, because the later
    /// release may have caused them.
    fn has_moved_on(&self, row: &DeviceRow<'_>) -> bool {
        let Some(seen) = row.known.seen.filter(|_| self.was_completed && !self.later.is_empty()) else { return false };
        let releases = [&seen.offered, &seen.runs, &seen.history.previous].into_iter().flatten().map(ReleaseId::as_str);
        releases.chain(seen.facts.attribute(UNHEALTHY_ATTRIBUTE)).any(|id| self.later.contains(id))
    }

    /// Whether a passed stage already admits the device. A paced stage watches it, but does not wait for it to start.
    fn is_inherited(&self, row: &DeviceRow<'_>) -> bool {
        self.open_selectors.iter().any(|selector| selector.matches(&row.known)) && !self.is_carried(row)
    }

    /// Whether the device came from the waitlist of an earlier stage, and now counts for the last one.
    fn is_carried(&self, row: &DeviceRow<'_>) -> bool {
        let is_of_earlier_stage = || self.carried_selectors.iter().any(|selector| selector.matches(&row.known));
        (row.is_dismissed && self.is_pacing_ended || (row.is_dismissed || row.is_on_roster) && is_of_earlier_stage())
            && row.attempt.is_none_or(|attempt| attempt.began_in(self.index))
    }

    /// False if the stage fills a share by position, and the device is beyond it.
    fn is_in_share(&self, known: &Known<'_>) -> bool {
        self.share.zip(self.salt).is_none_or(|(share, salt)| share.admits(salt.position(known.key.as_str())))
    }

    fn has_started(&self, row: &DeviceRow<'_>) -> bool {
        row.attempt.is_some() || row.known.seen.is_some_and(|seen| seen.offer_of(&self.release).is_some())
    }

    fn inactive_at(&self, known: &Known<'_>) -> Option<Timestamp> {
        known.seen.map(|seen| end_of(seen.at, self.active_window).plus(Span::from_millis(1)))
    }

    fn site_hour<'a>(&self, known: &Known<'a>, attempt: &Attempt) -> Option<(&'a str, u64)> {
        let site = known.resolved_attribute(self.gate()?.site.as_deref()?)?;
        Some((site, attempt.reported_at?.since(Timestamp::from_millis(0)).as_millis() / 3_600_000))
    }

    /// True if the exposure of the stage, once it has reached its end, admits the device.
    fn admits_at_end(&self, row: &DeviceRow<'_>) -> bool {
        let has_roster = self.stage.exposure.needs_roster() || self.stage.tops_up_share();
        let is_inherited = || matches!(self.stage.exposure, Exposure::Count(_) | Exposure::Proven(_)) && self.is_inherited(row);
        has_roster && row.is_on_roster || self.admits_unlisted(&self.stage.exposure, &row.known) || is_inherited()
    }

    /// The same for a device that is not on the roster.
    fn admits_unlisted(&self, exposure: &Exposure, known: &Known<'_>) -> bool {
        let position = || self.salt.map(|salt| salt.position(known.key.as_str()));
        match exposure {
            Exposure::All => true,
            Exposure::Percent { share, basis: Basis::Hash } => position().is_some_and(|position| share.admits(position)),
            Exposure::Percent { share, basis: Basis::Roster } => *share == Ppm::EVERYBODY,
            Exposure::Count(_) | Exposure::Proven(_) => false,
            Exposure::Tags(any_of) => any_of.iter().any(|tag| known.has_tag(tag)),
            Exposure::Ramp(ramp) => {
                let origin = Timestamp::from_millis(0);
                ramp.admission(origin, origin.plus(ramp.length())).admits(position())
            }
        }
    }
}

impl DeviceRow<'_> {
    fn is_blocked(&self) -> bool {
        matches!(self.targeting, Targeting::Blocked(_))
    }
}

fn is_in_service(row: &DeviceRow<'_>) -> bool {
    row.is_in_cohort && row.known.record.is_none_or(|record| record.state() == DeviceState::Active)
}
