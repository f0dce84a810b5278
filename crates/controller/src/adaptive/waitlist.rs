//! The steps of a [waitlist](tidegate_model::waitlist): who is put on it, who gets a slot, and when it ends.

use std::collections::BTreeSet;

use tidegate_model::{Evidence, StepAction, pacing};

use super::{Census, Slots};
use crate::limits::{ADMIT_KEYS_MAX, ROSTER_KEYS_MAX, WAITLIST_STEP_BYTES_MAX};

impl Slots<'_> {
    /// The change that is due after the last stage has passed, if any.
    pub(crate) fn waitlist_step(&self) -> Option<StepAction> {
        let (admitted, unstarted) = (&self.population.admitted, &self.ledger.summary().unstarted);
        let targets = admitted.started() + unstarted.admitted.total();
        let covers_all = self.allowance().is_none_or(|allowance| targets <= allowance);
        let (uncovered_models, covers_windowed) = self.slice_coverage();
        let covers_carried = self.covers(Some(&self.population.carried), &unstarted.carried);
        let is_covered =
            covers_all && covers_windowed && covers_carried && uncovered_models.is_empty() && !self.tests.is_suspect(admitted);
        if is_covered || unstarted.admitted.total() == 0 || targets > ROSTER_KEYS_MAX as u64 {
            let end = || StepAction::Pass { domain: None, evidence: Evidence::default() };
            return (!self.view.rollout().dismissed.is_empty()).then(end);
        }
        let mut bytes = 0;
        let joining: BTreeSet<_> = self
            .ledger
            .candidates()
            .filter(|it| {
                !covers_all
                    || uncovered_models.contains(it.slices.model)
                    || it.slices.is_windowed && !covers_windowed
                    || it.slices.is_carried && !covers_carried
            })
            .take(ROSTER_KEYS_MAX.saturating_sub(self.taken()).min(ADMIT_KEYS_MAX))
            .take_while(|candidate| {
                bytes += candidate.key.as_str().len();
                bytes <= WAITLIST_STEP_BYTES_MAX
            })
            .map(|candidate| candidate.key.clone())
            .collect();
        if joining.is_empty() { self.step() } else { Some(StepAction::Dismiss(joining)) }
    }

    /// Whether passing would open the release to more blocked targets of a slice than that has earned. Only the last stage has a
    /// waitlist for them, so the stage before a widening must wait.
    pub(super) fn would_open_blocked_slice(&self) -> bool {
        let next = self.view.rollout().stage_index as usize + 1;
        let ends_pacing = next < self.view.policy.stages.len() && !pacing::continues_pace(&self.view.policy, next);
        ends_pacing && self.taken() < ROSTER_KEYS_MAX && self.slice_coverage() != (BTreeSet::new(), true)
    }

    /// The models whose slots do not suffice for their unstarted targets, and whether those of the devices with a window do.
    fn slice_coverage(&self) -> (BTreeSet<&str>, bool) {
        let unstarted = &self.ledger.summary().unstarted;
        let models = unstarted.models.iter().filter(|(model, left)| !self.covers(self.population.models.get(*model), left));
        (models.map(|(model, _)| model.as_str()).collect(), self.covers(Some(&self.population.windowed), &unstarted.windowed))
    }

    fn covers(&self, slice: Option<&Census>, unstarted: &Census) -> bool {
        let census = slice.copied().unwrap_or_default();
        unstarted.total() == 0 || census.started() + unstarted.total() <= self.slice_allowance(&census)
    }
}
