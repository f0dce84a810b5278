//! The steps of a [waitlist](tidegate_model::waitlist): who is put on it, who gets a slot, and when it ends.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{Evidence, StepAction, pacing};

use super::{Census, Slots, WeakProof};
use crate::batch;
use crate::limits::ROSTER_KEYS_MAX;

/// The slices whose slots do not suffice for their unstarted targets.
#[derive(Default, PartialEq, Eq)]
struct Uncovered<'a> {
    models: BTreeSet<&'a str>,
    traits: BTreeSet<&'a str>,
    has_windowed: bool,
}

impl<'a> Slots<'a> {
    /// The change that is due after the last stage has passed, if any.
    pub(crate) fn waitlist_step(&self) -> Option<StepAction> {
        let (admitted, unstarted) = (&self.population.admitted, &self.ledger.summary().unstarted);
        let targets = admitted.started() + unstarted.admitted.total();
        let covers_all = self.allowance().is_none_or(|allowance| targets <= allowance);
        let Uncovered { models: uncovered_models, traits: uncovered_traits, has_windowed } = self.uncovered();
        let (covers_windowed, covers_slices) = (!has_windowed, uncovered_models.is_empty() && uncovered_traits.is_empty());
        let covers_carried = self.covers(Some(&self.population.carried), &unstarted.carried);
        let is_provisional = self.ledger.summary().weak_proof == WeakProof::Provisional;
        let is_in_doubt = self.tests.is_suspect(admitted) || self.ledger.summary().contact.loses_proven || is_provisional;
        let is_covered = covers_all && covers_windowed && covers_carried && covers_slices && !is_in_doubt;
        if is_covered || unstarted.admitted.total() == 0 || targets > ROSTER_KEYS_MAX as u64 {
            let end = || StepAction::Pass { domain: None, evidence: Evidence::default() };
            return (!self.view.rollout().dismissed.is_empty()).then(end);
        }
        let joining = self
            .ledger
            .candidates()
            .filter(|it| {
                !covers_all
                    || uncovered_models.contains(it.slices.model)
                    || it.traits.iter().flatten().any(|name| uncovered_traits.contains(name))
                    || it.slices.is_windowed && !covers_windowed
                    || it.slices.is_carried && !covers_carried
            })
            .take(ROSTER_KEYS_MAX.saturating_sub(self.taken()));
        let joining = batch::keys(joining.map(|candidate| candidate.key));
        if joining.is_empty() { self.step() } else { Some(StepAction::Dismiss(joining)) }
    }

    /// Whether passing would open the release to more blocked targets of a slice than that has earned. Only the last stage has a
    /// waitlist for them, so the stage before a widening must wait.
    pub(super) fn would_open_blocked_slice(&self) -> bool {
        let next = self.view.rollout().stage_index as usize + 1;
        let ends_pacing = next < self.view.policy.stages.len() && !pacing::continues_pace(&self.view.policy, next);
        ends_pacing && self.taken() < ROSTER_KEYS_MAX && self.uncovered() != Uncovered::default()
    }

    fn uncovered(&self) -> Uncovered<'_> {
        let (unstarted, population) = (&self.ledger.summary().unstarted, self.population);
        let names = |all: &'a BTreeMap<String, Census>, admitted: &BTreeMap<String, Census>| {
            all.iter().filter(|(name, left)| !self.covers(admitted.get(*name), left)).map(|(name, _)| name.as_str()).collect()
        };
        Uncovered {
            models: names(&unstarted.models, &population.models),
            traits: names(&unstarted.traits, &population.traits),
            has_windowed: !self.covers(Some(&population.windowed), &unstarted.windowed),
        }
    }

    fn covers(&self, slice: Option<&Census>, unstarted: &Census) -> bool {
        let census = slice.copied().unwrap_or_default();
        unstarted.total() == 0 || census.started() + unstarted.total() <= self.slice_allowance(&census)
    }
}
