//! Whether a device that reports on a release can have been offered it.

use tidegate_fleet::attempt::Attempt;
use tidegate_fleet::known::Known;
use tidegate_model::{Exposure, Rollout, Selector, Timestamp, Urgency, roster};

use super::Rules;
use crate::rollout_view::RolloutView;

/// How far a rollout has opened.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Reached {
    /// The selectors and exposures of the stages that have opened.
    stages: Vec<(Selector, Exposure)>,
    /// When the last gate passed. From then on, the roster no longer names every admitted device.
    open_since: Option<Timestamp>,
}

impl Reached {
    /// `None` if any device may have got the release.
    pub(super) fn of(view: &RolloutView<'_>) -> Option<Self> {
        let (release, rollout) = (view.release(), view.rollout());
        let open_since = rollout.late_pacing.map(|late| late.since);
        let has_ended = rollout.was_completed || roster::was_dropped(rollout);
        let is_limited = view.has_stages() && release.urgency == Urgency::Normal && (open_since.is_some() || !has_ended);
        let passed = view.policy.stages.iter().zip(&rollout.passed).map(|(stage, passed)| (stage, &passed.exposure));
        // Some devices of a share need no slot.
        let current = if view.fills_share() { view.policy.stages.get(rollout.stage_index as usize) } else { view.stage() };
        let reached = passed.chain(current.map(|stage| (stage, &stage.exposure)));
        let stages = reached.map(|(stage, exposure)| (stage.selector.clone(), exposure.clone()));
        is_limited.then(|| Self { stages: stages.collect(), open_since })
    }
}

impl Rules {
    /// Whether the device has a recorded offer, or a stage has admitted it. Offers are recorded lossily, and a device that decides
    /// locally makes no check that would tell its attributes. An admission does not explain trouble that came before it.
    pub(crate) fn may_have_offered(&self, known: &Known<'_>, attempt: Option<&Attempt>, rollout: &Rollout) -> bool {
        let Some(Reached { stages, open_since }) = &self.reached else { return true };
        // A report alone gives a device its cohort.
        let is_anonymous =
            known.record.is_none() && known.seen.is_none_or(|seen| seen.facts.attributes().all(|(name, _)| name == "cohort"));
        let admits = |(selector, exposure): &(Selector, Exposure)| {
            (is_anonymous || selector.matches(known))
                && (is_anonymous && matches!(exposure, Exposure::Tags(_)) || self.admits_unlisted(exposure, known))
        };
        let trouble_at = attempt.and_then(last_trouble);
        let tried_in = trouble_at.and(attempt).and_then(|attempt| attempt.attempted_in.iter().max());
        let opened = tried_in.map_or(stages.len(), |index| *index as usize + 1);
        let has_checked = !is_anonymous || known.seen.is_some_and(|seen| seen.offered.is_some());
        rollout.admitted.contains(known.key)
            || rollout.dismissed.contains(known.key)
            || known.seen.is_some_and(|seen| seen.offer_of(&self.release).is_some())
            || stages.iter().take(opened).any(admits)
            || open_since.is_some_and(|since| has_checked || trouble_at.is_none_or(|at| at >= since))
    }
}

/// The time of its last failure or crash.
pub(super) fn last_trouble(attempt: &Attempt) -> Option<Timestamp> {
    attempt.failures.last().copied().max(attempt.crashes.last().map(|crash| crash.at))
}
