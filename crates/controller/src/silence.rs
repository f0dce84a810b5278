//! Compares how often devices go silent after an offer with a control group: same model and region, but no offer.
//!
//! The test is that of `fleet_state::crashes`, with w the share of the group that was offered the release. Nights, holidays and
//! outages silence both sides and cancel out.

use tidegate_fleet::Seen;
use tidegate_fleet::bucket::round_up;
use tidegate_fleet::census::silent_after;
use tidegate_fleet::limits::COMPARISON_FALSE_ALARMS;
use tidegate_model::{Exposure, Product, ReleaseId, Span, Stage, Timestamp};

use crate::engine::control::Arms;
use crate::limits::{CONTROL_GONE_INTERVALS, SILENCE_BUCKETS};
use crate::rollout_view::RolloutView;

/// Which devices the silence test of one release compares.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Silence {
    release: ReleaseId,
    after: Span,
    activated_at: Timestamp,
    acknowledged_at: Option<Timestamp>,
}

impl Silence {
    /// `None` without a sequential test, or if admission was not random: testers or a fault domain may go offline together.
    /// `check_interval` is zero unless the gate has learned it.
    pub(crate) fn of(product: &Product, view: &RolloutView<'_>, check_interval: Span) -> Option<Self> {
        let is_tested = view.stage()?.gate.as_ref()?.sequential_test.is_some();
        let is_randomized = |stage: &Stage| {
            stage.selector.is_everybody() && stage.domains.is_none() && !matches!(stage.exposure, Exposure::Tags(_))
        };
        let reached = usize::try_from(view.rollout().stage_index).ok()?.saturating_add(1);
        let is_comparable = view.policy.stages.iter().take(reached).all(is_randomized);
        let (activated_at, acknowledged_at) = (view.rollout().activated_at?, view.rollout().acknowledged_at);
        let release = view.release().id.clone();
        let after = silent_after(product).max(check_interval.times(CONTROL_GONE_INTERVALS));
        (is_tested && is_comparable).then_some(Self { release, after, activated_at, acknowledged_at })
    }

    pub(crate) fn was_offered(&self, seen: &Seen) -> bool {
        [&seen.offered, &seen.runs].into_iter().any(|release| release.as_ref() == Some(&self.release))
    }

    /// When the device becomes silent, barring new contact. `None` if it was not seen during the rollout, or went silent before the
    /// last acknowledgement.
    pub(crate) fn silent_at(&self, seen: &Seen) -> Option<Timestamp> {
        let at = round_up(seen.at.plus(self.after), Span::from_millis(self.after.as_millis() / SILENCE_BUCKETS));
        (seen.at >= self.activated_at && self.acknowledged_at.is_none_or(|acknowledged| at > acknowledged)).then_some(at)
    }
}

/// True if clearly more devices fell silent with the release than without it.
pub(crate) fn is_worse(groups: impl Iterator<Item = Arms>) -> bool {
    groups.map(Arms::evidence).sum::<f64>() >= -libm::log(COMPARISON_FALSE_ALARMS)
}

#[cfg(test)]
mod tests {
    use tidegate_model::Salt;

    use super::*;

    /// Simulates 1,000 devices for ten days. Each goes silent with probability 1/500 per hour; the 100 with an offer `times` as
    /// often. Returns the hour of detection.
    fn play(seed: u64, times: f64) -> Option<u64> {
        let salt = Salt(u128::from(seed).to_be_bytes());
        let mut arms = Arms::default();
        arms.add(true, 100, false);
        arms.add(false, 900, false);
        let mut is_silent = vec![false; 1_000];
        (0..240).find(|hour| {
            for (number, is_silent) in is_silent.iter_mut().enumerate().filter(|(_, is_silent)| !**is_silent) {
                let (was_offered, drawn) = (number < 100, salt.position(&format!("{hour}/{number}")).group(1_000_000));
                let chance = 2_000.0 * if was_offered { times } else { 1.0 };
                if f64::from(drawn) < chance {
                    *is_silent = true;
                    if was_offered { &mut arms.updated } else { &mut arms.control }.affected += 1;
                }
            }
            is_worse([arms].into_iter())
        })
    }

    #[test]
    fn equal_silence_passes_and_excess_silence_is_detected() {
        let found = |times| (0..200).filter_map(|seed| play(seed, times)).collect::<Vec<u64>>();
        let alarms = found(1.0).len();
        assert!(alarms <= 4, "{alarms} of 200 harmless releases were stopped");
        let worse = found(10.0);
        assert!(worse.len() >= 198, "{} of 200 releases that silence ten times as many devices were stopped", worse.len());
        let mean = worse.iter().sum::<u64>() / worse.len() as u64;
        assert!(mean < 24, "after {mean} hours on average");
    }
}
