//! The steps of a [waitlist](tidegate_model::waitlist): who is put on it, who gets a slot, and when it ends.

use tidegate_model::{Evidence, StepAction, pacing};

use super::slice_set::SliceSet;
use super::{Census, Slots, WeakProof};
use crate::batch;
use crate::limits::ROSTER_KEYS_MAX;

impl<'a> Slots<'a> {
    /// The change that is due after the last stage has passed, if any.
    pub(crate) fn waitlist_step(&self) -> Option<StepAction> {
        let (admitted, unstarted) = (&self.population.admitted, &self.ledger.summary().unstarted);
        let targets = admitted.started() + unstarted.admitted.total();
        let covers_all = self.allowance().is_none_or(|allowance| targets <= allowance);
        let (uncovered, covers_carried) = (self.uncovered(), self.covers(&self.population.carried, unstarted.carried.total()));
        let is_provisional = self.ledger.summary().weak_proof == WeakProof::Provisional;
        let is_in_doubt = self.tests.is_suspect(admitted) || self.ledger.summary().contact.loses_proven || is_provisional;
        let is_covered = covers_all && covers_carried && uncovered.is_empty() && !is_in_doubt;
        if is_covered || unstarted.admitted.total() == 0 || targets > ROSTER_KEYS_MAX as u64 {
            let end = || StepAction::Pass { domain: None, evidence: Evidence::default() };
            return (!self.view.rollout().dismissed.is_empty()).then(end);
        }
        let joining = self
            .ledger
            .candidates()
            .filter(|it| !covers_all || uncovered.contains(it) || it.slices.is_carried && !covers_carried)
            .take(ROSTER_KEYS_MAX.saturating_sub(self.taken()));
        let joining = batch::keys(joining.map(|candidate| candidate.key));
        if joining.is_empty() { self.step() } else { Some(StepAction::Dismiss(joining)) }
    }

    /// Whether passing would open the release to more blocked targets of a slice than that has earned. Only the last stage has a
    /// waitlist for them, so the stage before a widening must wait.
    pub(super) fn would_open_blocked_slice(&self) -> bool {
        let next = self.view.rollout().stage_index as usize + 1;
        let ends_pacing = next < self.view.policy.stages.len() && !pacing::continues_pace(&self.view.policy, next);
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
