//! The steps after the last gate: which [boards open](tidegate_model::late_pacing), who gets a slot at once, who is put on the
//! [waitlist](tidegate_model::waitlist), and when that ends.

use std::collections::BTreeSet;

use tidegate_model::limits::OPEN_BOARDS_MAX;
use tidegate_model::{Evidence, StepAction, pacing, waitlist};

use super::slice_set::SliceSet;
use super::{Census, Slots, WeakProof};
use crate::batch;
use crate::gate_counts::GateCounts;
use crate::ledger::{Candidate, Claim};
use crate::limits::{ROSTER_KEYS_MAX, STEP_BOARDS_MAX, UNTRIMMED_SLOTS_MAX};

impl<'a> Slots<'a> {
    /// Whether the slots suffice for all unstarted targets, so that none has to wait.
    fn is_covered(&self) -> bool {
        let unstarted = &self.ledger.summary().unstarted;
        unstarted.admitted.total() == 0
            || self.covers_all() && self.covers_carried() && self.uncovered().is_empty() && !self.is_in_doubt()
    }

    fn targets(&self) -> u64 {
        self.population.admitted.started() + self.ledger.summary().unstarted.admitted.total()
    }

    fn covers_all(&self) -> bool {
        self.allowance().is_none_or(|allowance| self.targets() <= allowance)
    }

    fn covers_carried(&self) -> bool {
        self.covers(&self.population.carried, self.ledger.summary().unstarted.carried.total())
    }

    /// Whether the list also takes devices of an open board.
    fn lists_any(&self) -> bool {
        waitlist::takes_any_target(self.view.release(), &self.view.policy) && self.targets() <= ROSTER_KEYS_MAX as u64
    }

    /// Lists the devices that must wait for a slot. If `has_no_slots`, that is all that need one.
    pub(crate) fn listing(&self, has_no_slots: bool) -> Option<StepAction> {
        let (is_covered, covers_all, covers_carried) = (self.is_covered(), self.covers_all(), self.covers_carried());
        let (uncovered, is_in_doubt, lists_any) = (self.uncovered(), self.is_in_doubt(), self.lists_any());
        let must_wait = |it: &Candidate<'_>| {
            let lacks_slot = !covers_all || uncovered.contains(it) || it.slices.is_carried && !covers_carried;
            match it.claim {
                Claim::First | Claim::Again if has_no_slots => true,
                _ if is_covered => false,
                Claim::None => lists_any && lacks_slot,
                Claim::First => lacks_slot || is_in_doubt,
                Claim::Again | Claim::Keep => false,
            }
        };
        let unlisted = self.ledger.candidates().filter(|it| it.is_new).filter(must_wait);
        let listed = batch::keys(unlisted.take(ROSTER_KEYS_MAX.saturating_sub(self.taken())).map(|it| it.key));
        (!listed.is_empty()).then_some(StepAction::Dismiss(listed))
    }

    /// The change that is due after the last stage has passed, if any. While the gate waits for its query or a metric, no device gets
    /// a slot. They are listed instead, because a completed rollout runs its query only for a waitlist.
    pub(crate) fn waitlist_step(&self, counts: &GateCounts) -> Option<StepAction> {
        if let Some(step) = self.listing(counts.awaits_signal()).or_else(|| self.open_boards()) {
            return Some(step);
        }
        let (is_covered, lists_any) = (self.is_covered(), self.lists_any());
        let room = ROSTER_KEYS_MAX.saturating_sub(self.taken());
        let unlisted = || self.ledger.candidates().filter(|it| it.is_new);
        let has_claim = |it: &Candidate<'_>| matches!(it.claim, Claim::First | Claim::Again);
        let of_list = self.ledger.candidates().take_while(|it| is_covered && !it.is_new).filter(has_claim);
        let granted = batch::keys(of_list.chain(unlisted().filter(has_claim).take(room)).map(|it| it.key));
        if !granted.is_empty() {
            return Some(self.admit(granted));
        }
        if let Some(step) = self.trim_roster() {
            return Some(step);
        }
        let has_claims = self.ledger.candidates().any(|it| has_claim(&it));
        if self.view.rollout().dismissed.is_empty() && has_claims {
            Some(StepAction::EndPacing)
        } else if is_covered || !lists_any && !has_claims {
            let end = || StepAction::Pass { domain: None, evidence: Evidence::default() };
            (!self.view.rollout().dismissed.is_empty()).then(end)
        } else {
            self.step(counts)
        }
    }

    /// Opens the boards whose own devices have passed the test.
    pub(crate) fn open_boards(&self) -> Option<StepAction> {
        let open = &self.view.rollout().open_boards;
        let is_paced = self.view.rollout().late_pacing.is_some() || self.view.is_stage_open() && self.view.is_in_last_stage();
        let boards = self.population.boards.iter().take_while(|_| is_paced && !self.is_in_doubt());
        let proven = boards.filter(|(board, it)| !open.contains(*board) && self.tests.passes_alone(it, self.proof(it)));
        let room = OPEN_BOARDS_MAX.saturating_sub(open.len()).min(STEP_BOARDS_MAX);
        let boards = BTreeSet::from_iter(proven.take(room).map(|(board, _)| board.clone()));
        (!boards.is_empty()).then_some(StepAction::OpenBoards(boards))
    }

    /// Deletes the slots that no device needs, once they are most of the roster. Every edge would have to load them.
    fn trim_roster(&self) -> Option<StepAction> {
        let rollout = self.view.rollout();
        let slots =
            Some(rollout.admitted.len()).filter(|_| self.ledger.rules().is_completed() && rollout.late_pacing.is_some())?;
        let needed = || self.ledger.candidates().filter(|it| it.claim == Claim::Keep).map(|it| it.key);
        let count = (slots > UNTRIMMED_SLOTS_MAX).then(|| needed().count()).filter(|count| 2 * count < slots)?;
        Some(batch::keys(needed())).filter(|keep| keep.len() == count).map(|keep| StepAction::TrimRoster { keep })
    }

    fn is_in_doubt(&self) -> bool {
        let summary = self.ledger.summary();
        self.tests.is_suspect(&self.population.admitted)
            || summary.contact.loses_proven
            || summary.weak_proof == WeakProof::Provisional
    }

    /// Whether passing would open the release to more blocked targets of a slice than that has earned. Only the last stage has a
    /// waitlist for them, so the stage before a widening must wait.
    pub(super) fn would_open_blocked_slice(&self) -> bool {
        let next = self.view.rollout().stage_index as usize + 1;
        let ends_pacing = next < self.view.policy.stages.len()
            && !pacing::continues_pace(&self.view.policy, next)
            && !pacing::will_fill_share(self.view.release(), &self.view.policy);
        ends_pacing && self.taken() < ROSTER_KEYS_MAX && !self.uncovered().is_empty()
    }

    /// The slices whose slots do not suffice for their unstarted targets.
    fn uncovered(&self) -> SliceSet<'a> {
        SliceSet::of(&self.ledger.summary().unstarted, self.population, |slice, unstarted| !self.covers(slice, unstarted))
    }

    fn covers(&self, slice: &Census, unstarted: u64) -> bool {
        unstarted == 0 || slice.started() + unstarted <= self.slice_allowance(slice)
    }
}
