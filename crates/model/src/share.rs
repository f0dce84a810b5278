//! A rollout's current share and next step, for status displays.

use crate::exposure::{APPLE_PERCENT, Admission, Exposure, Ramp};
use crate::position::Ppm;
use crate::release::Release;
use crate::rollout::RolloutState;
use crate::time::{Span, Timestamp};

impl Release {
    /// The share of selected devices that the current stage's `exposure` admits at `now`; `None` if it is not a share. It does
    /// not grow during a pause or freeze.
    #[must_use]
    pub fn share(&self, exposure: &Exposure, now: Timestamp) -> Option<Ppm> {
        let rollout = &self.rollout;
        let now = rollout.paused_at.map_or(now, |at| now.min(at));
        if rollout.stage_opened_at.is_none_or(|at| now < at) {
            return Some(Ppm::NOBODY);
        }
        match exposure {
            Exposure::All => Some(Ppm::EVERYBODY),
            Exposure::Percent { share, .. } => Some(*share),
            Exposure::Count(_) | Exposure::Tags(_) | Exposure::Proven(_) => None,
            Exposure::Ramp(ramp) => {
                let origin = rollout.ramp_origin(self.published_at)?;
                Some(ramp.admission(origin, rollout.ramp_now(now)).share())
            }
        }
    }

    /// When the trigger fires or the ramp next grows. `None` if it never does, or during a pause or freeze.
    #[must_use]
    pub fn next_step_at(&self, exposure: &Exposure, now: Timestamp) -> Option<Timestamp> {
        let rollout = &self.rollout;
        if rollout.waits_for_trigger(now) {
            return rollout.stage_opened_at;
        }
        let Exposure::Ramp(ramp) = exposure else { return None };
        if rollout.state != RolloutState::Active || rollout.frozen_since.is_some() {
            return None;
        }
        ramp.next_step_at(rollout.ramp_origin(self.published_at)?, now)
    }
}

impl Admission {
    /// The admitted share, rounded to a millionth, but never to 0% or 100%.
    #[must_use]
    pub fn share(self) -> Ppm {
        let nearest = |threshold: u64| (u128::from(threshold) * 1_000_000 + (1 << 63)) >> 64;
        match self {
            Self::Nobody => Ppm::NOBODY,
            Self::Everybody => Ppm::EVERYBODY,
            Self::Below(threshold) => {
                let ppm = u32::try_from(nearest(threshold)).expect("a millionth of 2^64 is more than one");
                Ppm::new(ppm.clamp(1, Ppm::EVERYBODY.get() - 1)).expect("between nobody and everybody")
            }
        }
    }
}

impl Ramp {
    /// When a ramp that began at `origin` next admits more than at `now`.
    fn next_step_at(&self, origin: Timestamp, now: Timestamp) -> Option<Timestamp> {
        if now < origin {
            return Some(origin);
        }
        let elapsed = now.since(origin);
        let after = match self {
            Self::Steps(steps) => steps.iter().map(|step| step.offset).find(|offset| *offset > elapsed)?,
            Self::Groups { groups, interval } => {
                let open = elapsed.as_millis().checked_div(interval.as_millis())? + 1;
                (open < u64::from(*groups)).then(|| interval.times(open))?
            }
            Self::Apple => (1..APPLE_PERCENT.len() as u64).map(Span::from_days).find(|offset| *offset > elapsed)?,
            Self::Linear { duration, .. } => {
                let next_minute = Span::from_millis((elapsed.as_millis() / 60_000 + 1) * 60_000);
                (elapsed < *duration).then(|| next_minute.min(*duration))?
            }
        };
        Some(origin.plus(after))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::exposure::RampStep;
    use crate::release::{GraphPlacement, InstallMode, Urgency};
    use crate::requirement::Requirement;
    use crate::rollout::Rollout;
    use crate::{BundleId, CohortId, ProductId, ReleaseId};

    const OPENED: Timestamp = Timestamp::from_secs(1_700_000_000);

    fn after_days(days: u64) -> Timestamp {
        OPENED.plus(Span::from_days(days))
    }

    /// A rollout whose first stage opened at [`OPENED`].
    fn rolling() -> Release {
        Release {
            id: ReleaseId::new("r1").unwrap(),
            product: ProductId::new("os").unwrap(),
            cohort: CohortId::new("stable").unwrap(),
            bundle: BundleId::new("b1").unwrap(),
            version: None,
            version_requirement: None,
            required: false,
            disabled: false,
            dead_end: false,
            requirement: Requirement::default(),
            urgency: Urgency::Normal,
            install_mode: InstallMode::Auto,
            published_at: None,
            notes: String::new(),
            consents: BTreeSet::new(),
            place: GraphPlacement::Latest,
            linked: true,
            next: None,
            rollout: Rollout { state: RolloutState::Active, stage_opened_at: Some(OPENED), ..Rollout::draft() },
        }
    }

    #[test]
    fn a_freeze_and_a_pause_hold_the_share() {
        let apple = Exposure::Ramp(Ramp::Apple);
        let share = |release: &Release, days| release.share(&apple, after_days(days)).map(Ppm::get);
        let mut release = rolling();
        assert_eq!([0, 1, 2, 3, 6].map(|day| share(&release, day)), [10_000, 20_000, 50_000, 100_000, 1_000_000].map(Some));
        assert_eq!(release.next_step_at(&apple, after_days(1)), Some(after_days(2)));

        release.rollout.frozen_since = Some(after_days(1));
        assert_eq!([1, 2, 9].map(|day| share(&release, day)), [20_000; 3].map(Some), "frozen");
        assert_eq!(release.next_step_at(&apple, after_days(2)), None, "nobody knows when the freeze ends");

        release.rollout.frozen_since = None;
        (release.rollout.state, release.rollout.paused_at) = (RolloutState::Paused, Some(after_days(2)));
        assert_eq!([2, 3, 9].map(|day| share(&release, day)), [50_000; 3].map(Some), "paused");
        assert_eq!(release.next_step_at(&apple, after_days(3)), None);
    }

    #[test]
    fn nobody_has_a_share_before_the_trigger() {
        let release = rolling();
        let before = Timestamp::from_secs(1_699_999_999);
        for exposure in [Exposure::All, Exposure::Count(3), Exposure::Ramp(Ramp::Apple)] {
            assert_eq!(release.share(&exposure, before), Some(Ppm::NOBODY), "{exposure:?}");
            assert_eq!(release.next_step_at(&exposure, before), Some(OPENED), "{exposure:?}");
        }
        assert_eq!(release.share(&Exposure::All, OPENED), Some(Ppm::EVERYBODY));
        assert_eq!(release.share(&Exposure::Count(3), OPENED), None);

        let mut paused = release;
        (paused.rollout.state, paused.rollout.paused_at) = (RolloutState::Paused, Some(before));
        assert_eq!(paused.share(&Exposure::All, after_days(1)), Some(Ppm::NOBODY), "its trigger fires when it is resumed");
    }

    proptest! {
        /// What a manifest says is what a page shows.
        #[test]
        fn a_step_is_reported_exactly(ppm in 0..=1_000_000_u32) {
            let share = Ppm::new(ppm).unwrap();
            let exposure = Exposure::Ramp(Ramp::Steps(vec![RampStep { offset: Span::ZERO, share }]));
            prop_assert_eq!(rolling().share(&exposure, OPENED), Some(share));
        }

        /// Between two announced steps nothing changes, and at each something does.
        #[test]
        fn the_next_step_is_the_next_change(minutes in 1..20_000_u64, groups in 2..50_u32, from in 0..900_000_u32, at in 0..2_000_000_u64) {
            let linear = Ramp::Linear { from: Ppm::new(from).unwrap(), duration: Span::from_secs(minutes * 60) };
            let interval = Span::from_secs(minutes);
            for ramp in [linear, Ramp::Groups { groups, interval }, Ramp::Apple] {
                let now = OPENED.plus(Span::from_secs(at));
                let admitted = |now| ramp.admission(OPENED, now);
                match ramp.next_step_at(OPENED, now) {
                    None => prop_assert_eq!(admitted(now), Admission::Everybody),
                    Some(next) => {
                        prop_assert!(next > now && admitted(next) != admitted(now), "{:?}", ramp);
                        prop_assert_eq!(admitted(Timestamp::from_millis(next.as_millis() - 1)), admitted(now));
                    }
                }
            }
        }
    }
}
