//! How often a device checks. Nodes and edges measure this on the checks that they suppress, and the evidence on those that it logs.

use std::ops::RangeInclusive;

use crate::{Exposure, Policy, Release, Span, pacing};

/// The attribute in which a sighting carries the measured interval, in milliseconds, because its released message cannot gain a
/// field. Zero: there is none, and the device waits for a release, so the gap before this check says nothing.
pub const INTERVAL_ATTRIBUTE: &str = "tidegate.check_interval_ms";

/// The attribute in which a sighting says that the device's last three recorded checks all differed.
pub const CHANGING_ATTRIBUTE: &str = "tidegate.keeps_changing";

/// After a change, nodes and edges suppress a device's next few checks for at most this long.
pub const CONFIRMATION_INTERVAL: Span = Span::from_secs(5 * 60);

/// A client that checks more often than this while it waits for a release may be a script that stops once it has it.
pub const WAITING_GAP_MIN: Span = Span::from_secs(8);

/// Gaps after which a device counts as checking regularly.
const REGULAR_GAPS: u8 = 3;
/// The longest interval. This covers a long weekend.
const GAP_MAX: Span = Span::from_days(4);
/// One gap raises the interval of a regular device by at most this factor. A longer one is more likely an absence.
const GROWTH_MAX: u64 = 8;
/// A shorter interval grows as this one does, so that one which was rounded to zero recovers.
const INTERVAL_MIN: Span = Span::from_secs(1);

/// For how long a device must run the release before a check proves it; `None` unless the gate of the current stage has a test.
#[must_use]
pub fn soak(release: &Release, policy: &Policy) -> Option<Span> {
    let gate =
        policy.stages.get(release.rollout.stage_index as usize)?.gate.as_ref().filter(|gate| gate.sequential_test.is_some())?;
    Some(if let Exposure::Proven(proven) = pacing::current_exposure(release, policy)? { proven.soak } else { gate.bake })
}

/// For how long a node or edge may suppress the unchanged checks of a device that soaks a release.
#[must_use]
pub fn repeat_interval(soak: Span) -> Span {
    Span::from_millis(soak.as_millis() / 6)
}

/// How often the unchanged checks of a device are logged while a gate with this deadline needs signs of life from it.
#[must_use]
pub fn log_interval(deadline: Span) -> Span {
    Span::from_millis(deadline.as_millis() / 3)
}

/// The [`log_interval`] of a release's control group; `None` unless the gate of the current stage has a test.
#[must_use]
pub fn control_interval(release: &Release, policy: &Policy) -> Option<Span> {
    policy.stages.get(release.rollout.stage_index as usize)?.gate.as_ref()?.test_deadline().map(log_interval)
}

/// The gaps between two checks that count as following the `advised` interval.
#[must_use]
pub fn advised_gaps(advised: Span) -> RangeInclusive<Span> {
    quarters(advised, 3)..=quarters(advised, 6)
}

fn quarters(span: Span, count: u64) -> Span {
    Span::from_millis(span.as_millis() / 4).times(count)
}

/// An estimate of a device's check interval. It follows a longer gap quickly, and forgets it within a few checks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cadence {
    /// The estimate so far.
    pub interval: Span,
    /// The gaps that it is based on, up to three.
    pub gaps: u8,
}

impl Cadence {
    /// The estimate after one more gap between two checks. No absence makes a regular device irregular, or time alone would prove it.
    #[must_use]
    pub fn after_gap(self, gap: Span) -> Self {
        match self.usual() {
            _ if gap == Span::ZERO => self,
            Some(usual) => self.after_measurement(gap.min(usual.max(INTERVAL_MIN).times(GROWTH_MAX))),
            None if gap > GAP_MAX => Self::default(),
            None => Self { gaps: self.gaps + 1, ..self.after_measurement(gap) },
        }
    }

    /// The estimate after another process has measured a [usual interval](Self::usual).
    #[must_use]
    pub fn after_measurement(self, interval: Span) -> Self {
        Self { interval: interval.min(GAP_MAX).max(Span::from_millis(self.interval.as_millis() / 2)), gaps: REGULAR_GAPS }
    }

    /// The usual interval; `None` unless the device checks regularly.
    #[must_use]
    pub fn usual(self) -> Option<Span> {
        (self.gaps >= REGULAR_GAPS).then_some(self.interval)
    }
}

/// The estimate of one node or edge, which may answer only some of the device's checks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LocalCadence {
    /// The estimate.
    pub cadence: Cadence,
    /// Whether a recent gap was about as long as the product advises.
    pub follows_advice: bool,
}

impl LocalCadence {
    /// If the device follows the `advised` interval, a longer gap usually means that other nodes answered the checks in between, or
    /// that it was away. So that raises the estimate only by a quarter, until it is four times the advice.
    #[must_use]
    pub fn after_gap(self, gap: Span, advised: Span) -> Self {
        let gaps = advised_gaps(advised);
        let (usual, mut cadence) = (self.cadence.interval, self.cadence.after_gap(gap));
        let is_long = gap > *gaps.end();
        let follows_advice = if is_long { self.follows_advice && usual < advised.times(4) } else { gaps.contains(&gap) };
        if is_long && follows_advice {
            cadence.interval = cadence.interval.min(usual.plus(quarters(usual, 1).max(INTERVAL_MIN)));
        }
        Self { cadence, follows_advice }
    }
}
