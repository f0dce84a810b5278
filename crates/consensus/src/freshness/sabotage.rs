//! Injected freshness bugs, to show that tests detect them. Without the feature `testing`, every switch is a constant `false`.

use std::sync::Arc;
use std::time::Duration;

#[cfg(any(test, feature = "testing"))]
use tidegate_platform::freshness::Breakage;
use tidegate_platform::{Clock, Freshness};

/// One way to break the staleness promise.
#[cfg_attr(not(any(test, feature = "testing")), allow(dead_code, reason = "only tests choose one"))]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sabotage {
    /// Takes the clock when the proof is taken, before the decision, so that a stop in between goes unnoticed.
    ClockReadFirst,
    /// A late response is credited to the start time of a later attempt.
    ReusedStart,
    /// The leader serves read indexes without a quorum round.
    NoQuorumRound,
    /// Age is always zero.
    NeverExpires,
}

/// The breakage chosen at start, none in every real build.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Faults {
    pub(crate) chosen: Option<Sabotage>,
}

impl Faults {
    pub(crate) fn has(self, bug: Sabotage) -> bool {
        cfg!(any(test, feature = "testing")) && self.chosen == Some(bug)
    }

    /// The node's freshness tracker, with the chosen bug.
    pub(crate) fn freshness(self, clock: Arc<dyn Clock>, max_staleness: Duration) -> Freshness {
        let freshness = Freshness::new(clock, max_staleness);
        #[cfg(any(test, feature = "testing"))]
        let freshness = freshness.broken(match self.chosen {
            Some(Sabotage::ClockReadFirst) => Some(Breakage::ClockReadFirst),
            Some(Sabotage::NeverExpires) => Some(Breakage::NeverExpires),
            Some(Sabotage::ReusedStart | Sabotage::NoQuorumRound) | None => None,
        });
        freshness
    }
}
