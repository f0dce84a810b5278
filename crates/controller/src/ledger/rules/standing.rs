//! How one device counts under a gate with a sequential test.

use tidegate_fleet::attempt::Attempt;
use tidegate_fleet::bucket::end_of;
use tidegate_fleet::{Ending, Seen};
use tidegate_model::{DeviceFacts as _, late_pacing, pacing};

use super::{DeviceRow, Rules};
use crate::contact::Contact;
use crate::engine::{Offer, Proof, Scope, Standing, Timing};
use crate::ledger::candidates::Details;
use crate::ledger::entry::{Entry, Label, Labels, Period, Slices, State, Traits};
use crate::ledger::leases::Slot;
use crate::limits::MODEL_ATTRIBUTE;

impl Rules {
    pub(super) fn standing_entries(
        &self,
        timing: &Timing,
        row: &DeviceRow<'_>,
        cell: Option<Label>,
        labels: &mut Labels,
        emit: &mut impl FnMut(Entry, Period),
    ) {
        // A ledger follows devices of other cohorts only if they have reported or have a slot.
        if !row.is_in_cohort && row.attempt.is_none() && !self.keeps_slot(row) {
            return;
        }
        let is_member = self.is_member(row);
        if is_member {
            emit(Entry::Member { cell }, Period::ALWAYS);
        }
        let has_moved_on = self.has_moved_on(row);
        if (is_member || row.attempt.is_some()) && !has_moved_on {
            self.crash_entries(timing, row, labels, emit);
        }
        if row.attempt.is_some_and(|attempt| !attempt.crashes.is_empty()) {
            emit(Entry::HasCrashed, Period::ALWAYS);
        }
        let timeline = timing.timeline(row.attempt, self.offer(row), Contact::of(row.known.seen, &self.release));
        if is_member
            && matches!(timeline, [Some((_, Standing::Waiting)), ..] | [_, Some((_, Standing::Proven(Proof::Check))), ..])
        {
            self.idle_entries(row, labels, emit);
        } else if !is_member && row.attempt.is_none() {
            self.ahead_entries(row, labels, emit);
        }
        let slot = self.slot(row);
        if slot == Some(Slot::Dismissed) && !row.is_blocked() {
            self.dismissal_entries(row, labels, emit);
        }
        let began_in = row.attempt.and_then(|attempt| attempt.first_in).unwrap_or(self.index);
        let is_admitted = is_member && !self.is_left_out(row) && (self.admits_at_end(row) || slot == Some(Slot::Returning));
        let scope = if !is_admitted && !self.keeps_slot(row) || self.has_left_early(timing, row) {
            Scope::Outside
        } else if self.is_inherited(row) {
            Scope::Inherited
        } else if began_in < self.index {
            Scope::Earlier
        } else {
            Scope::Current
        };
        let judged = row.attempt.filter(|_| !has_moved_on);
        let late = judged.and_then(|attempt| timing.late_crashes(attempt));
        let late_strike = late.filter(|late| late.is_strike);
        let by_crashes = late_strike.map(|_| Standing::Crashed { is_once: false }).or_else(|| timing.after_crashes(judged?));
        if scope == Scope::Outside && slot.is_none() && by_crashes.is_none() && timeline[0] == Some((None, Standing::Waiting)) {
            return;
        }
        let overdue_after = row.known.seen.and_then(Seen::overdue_after).or(timing.usual_overdue_after());
        let overdue_after = overdue_after.filter(|_| self.control.is_some() && scope != Scope::Outside);
        if let Some((since, overdue_after)) = row.attempt.and_then(Attempt::healthy_since).zip(overdue_after) {
            emit(Entry::JustUpdated, Period::until(Some(timing.loss_shows_at(since, overdue_after))));
        }
        let slices = self.slices_of(row, labels);
        let is_inside = scope != Scope::Outside;
        let [previous, attributes @ ..] =
            if is_inside || slot.is_some() { self.traits_of(row, labels) } else { Traits::default() };
        let excused_by = (late.is_some() || by_crashes.is_some()).then(|| self.excuse(timing, row, labels)).flatten();
        let is_watched = by_crashes.is_none() && scope != Scope::Outside && !timing.is_completed();
        match (judged.filter(|_| is_watched).and_then(Attempt::healthy_since), late) {
            (Some(_), Some(late)) => emit(Entry::LateCrash { excused_by }, Period::until(Some(late.until))),
            (Some(since), None) => emit(Entry::Young, Period::until(Some(end_of(since, timing.crash_window())))),
            (None, _) => {}
        }
        let crashing_until = late_strike.map(|late| late.until).or_else(|| by_crashes.and(Self::crashing_until(timing, row)));
        let mut steps = timeline.into_iter().flatten().peekable();
        while let Some((from, without_crashes)) = steps.next() {
            let is_harmed =
                without_crashes == Standing::Missing || without_crashes.ending_with_strikes().is_some_and(Ending::is_failure);
            let is_excused = has_moved_on && is_harmed;
            let without_crashes = if is_excused { Standing::Deferred } else { without_crashes };
            // Other targets may have other habits.
            let is_own = matches!(scope, Scope::Current | Scope::Earlier);
            let (is_presumed, until) = (!is_own && !timing.is_completed(), steps.peek().and_then(|(from, _)| *from));
            if is_presumed && self.has_passed && matches!(without_crashes, Standing::Proven(Proof::Time { .. })) {
                emit(Entry::Unchecked, Period { from, until });
            }
            let without_crashes = if is_presumed { without_crashes.presumed() } else { without_crashes };
            let may_fail = by_crashes.into_iter().chain([without_crashes]).filter_map(Standing::ending).any(Ending::is_failure);
            let site_hour = row.attempt.filter(|_| may_fail).and_then(|attempt| self.site_hour(&row.known, attempt));
            let site_hour = site_hour.map(|(site, hour)| (labels.intern(site), hour));
            if is_own && self.baked_at.is_some_and(|at| self.offer(row).at > Some(at)) {
                emit(Entry::FromWaitlist(without_crashes), Period { from, until });
            }
            for (period, is_crashing) in (Period { from, until }).split(crashing_until) {
                let state = State { without_crashes, by_crashes, is_crashing, excused_by, are_crashes_late: late.is_some() };
                emit(Entry::Standing { cell, slices, scope, began_in, state, site_hour }, period);
                attributes
                    .into_iter()
                    .flatten()
                    .filter(|_| is_inside)
                    .for_each(|slice| emit(Entry::InSlice { slice, state }, period));
                let state = State { without_crashes: self.against_own_past(row, without_crashes), ..state };
                // One that ignores the offer again yields its slot, but not those that it has earned.
                if let Some(slice) = previous.filter(|_| is_inside || state.without_crashes == Standing::AS_BEFORE) {
                    emit(Entry::InSlice { slice, state }, period);
                }
            }
        }
    }

    fn dismissal_entries(&self, row: &DeviceRow<'_>, labels: &mut Labels, emit: &mut impl FnMut(Entry, Period)) {
        if self.is_present(row) {
            emit(Entry::MissedSlot, Period::ALWAYS);
        } else if !self.has_passed {
            emit(Entry::Absent(self.slices_of(row, labels)), Period::ALWAYS);
            self.traits_of(row, labels).into_iter().flatten().for_each(|slice| emit(Entry::AbsentInSlice(slice), Period::ALWAYS));
        }
    }

    /// Whether it went on to a later release within its soak, and without trouble. It then proves nothing, and another takes its slot.
    fn has_left_early(&self, timing: &Timing, row: &DeviceRow<'_>) -> bool {
        let Some((seen, attempt)) = row.known.seen.zip(row.attempt).filter(|_| !self.was_completed && !self.is_withdrawn) else {
            return false;
        };
        seen.runs.as_ref().is_some_and(|runs| self.later.contains(runs))
            && seen.history.previous.as_ref() == Some(&self.release)
            && attempt.crashes.is_empty()
            && seen
                .history
                .updated_at
                .zip(attempt.healthy_since())
                .is_some_and(|(left_at, since)| left_at < since.plus(timing.soak))
    }

    /// A device keeps its slot when it stops being a target. Otherwise moving broken canaries away would admit new ones.
    pub(super) fn keeps_slot(&self, row: &DeviceRow<'_>) -> bool {
        row.is_on_roster
            && pacing::is_paced(&self.stage)
            && !self.earlier_selectors.iter().any(|earlier| earlier.matches(&row.known))
    }

    /// The state of the device's slot, and its turn if it could use another.
    pub(in crate::ledger) fn lease(&self, row: &DeviceRow<'_>, labels: &mut Labels) -> Option<(Slot, Option<Details>)> {
        let slot = self.slot(row)?;
        let has_turn = slot == Slot::Dismissed && !row.is_blocked();
        Some((slot, has_turn.then(|| self.details_of(row, labels))))
    }

    pub(super) fn details_of(&self, row: &DeviceRow<'_>, labels: &mut Labels) -> Details {
        let (slices, traits) = (self.slices_of(row, labels), self.traits_of(row, labels));
        Details { slices, traits, is_present: self.is_present(row), is_in_share: self.is_in_share(&row.known), claim: row.claim }
    }

    /// The device's state, if its slot may be reassigned or has been.
    pub(super) fn slot(&self, row: &DeviceRow<'_>) -> Option<Slot> {
        if !(row.is_on_roster || row.is_dismissed)
            || !self.stage.reassigns_slots()
            || self.is_completed()
            || !(self.is_member(row) || self.keeps_slot(row))
            || self.is_isolated(&row.known)
        {
            return None;
        }
        let is_waiting = self.timing?.needs_offer(row.attempt, self.offer(row), Contact::of(row.known.seen, &self.release));
        match (row.is_on_roster, is_waiting) {
            (true, true) => Some(Slot::Leased),
            (true, false) => None,
            (false, true) => Some(Slot::Dismissed),
            (false, false) => Some(Slot::Returning),
        }
    }

    pub(super) fn is_present(&self, row: &DeviceRow<'_>) -> bool {
        self.timing.is_some() && row.known.seen.is_some_and(|seen| seen.at > self.present_since)
    }

    pub(super) fn slices_of(&self, row: &DeviceRow<'_>, labels: &mut Labels) -> Slices {
        Slices {
            model: row.known.attribute(MODEL_ATTRIBUTE).filter(|_| self.timing.is_some()).map(|model| labels.intern(model)),
            board: self.paces_late.then(|| labels.intern(late_pacing::board_of(|name| row.known.attribute(name)))),
            is_windowed: self.windows.as_ref().is_some_and(|windows| windows.restricts(&row.known)),
            is_carried: self.is_carried(row),
        }
    }

    fn offer(&self, row: &DeviceRow<'_>) -> Offer {
        let at = row.known.seen.and_then(|seen| seen.offer_of(&self.release));
        Offer { at, has_slot: row.is_on_roster && self.stage.exposure.needs_roster() }
    }
}
