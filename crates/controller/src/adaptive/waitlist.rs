//! The steps of a [waitlist](tidegate_model::waitlist): who is put on it, who gets a slot, and when it ends.

use std::collections::BTreeSet;

use tidegate_model::{Evidence, StepAction};

use super::{Census, Slots};
use crate::limits::{ADMIT_KEYS_MAX, ROSTER_KEYS_MAX, WAITLIST_STEP_BYTES_MAX};

impl Slots<'_> {
    /// The change that is due after the last stage has passed, if any.
    pub(crate) fn waitlist_step(&self) -> Option<StepAction> {
        let (admitted, unstarted) = (&self.population.admitted, &self.ledger.summary().unstarted);
        let targets = admitted.started() + unstarted.admitted.total();
        let covers_all = self.allowance().is_none_or(|allowance| targets <= allowance);
        let covers_slice = |slice: Option<&Census>, unstarted: &Census| {
            let census = slice.copied().unwrap_or_default();
            unstarted.total() == 0 || census.started() + unstarted.total() <= self.slice_allowance(&census)
        };
        let models = unstarted.models.iter().filter(|(model, left)| !covers_slice(self.population.models.get(*model), left));
        let uncovered_models: BTreeSet<&str> = models.map(|(model, _)| model.as_str()).collect();
        let covers_windowed = covers_slice(Some(&self.population.windowed), &unstarted.windowed);

        let is_covered = covers_all && covers_windowed && uncovered_models.is_empty() && !self.tests.is_suspect(admitted);
        if is_covered || unstarted.admitted.total() == 0 || targets > ROSTER_KEYS_MAX as u64 {
            let end = || StepAction::Pass { domain: None, evidence: Evidence::default() };
            return (!self.view.rollout().dismissed.is_empty()).then(end);
        }
        let mut bytes = 0;
        let joining: BTreeSet<_> = self
            .ledger
            .candidates()
            .filter(|it| !covers_all || uncovered_models.contains(it.model) || it.is_windowed && !covers_windowed)
            .take(ROSTER_KEYS_MAX.saturating_sub(self.taken()).min(ADMIT_KEYS_MAX))
            .take_while(|candidate| {
                bytes += candidate.key.as_str().len();
                bytes <= WAITLIST_STEP_BYTES_MAX
            })
            .map(|candidate| candidate.key.clone())
            .collect();
        if joining.is_empty() { self.step() } else { Some(StepAction::Dismiss(joining)) }
    }
}
