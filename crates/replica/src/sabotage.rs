//! Deliberate defects, with which tests prove that they can fail. They exist only with the feature `testing`.

use tidegate_machine::{RequestTable, State};
use tidegate_model::{Entry, Timestamp};
use tidegate_platform::Clock;

/// One way to break the replicated application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sabotage {
    /// Entries are applied with the local time instead of the log time, so nodes diverge.
    ApplyReadsClock,
    /// Requests are not deduplicated: a retry is executed again.
    RequestIdIgnored,
    /// Install events are not deduplicated.
    EventsCountAgain,
}

impl Sabotage {
    /// Called before each entry is applied.
    pub(crate) fn inject(self, clock: &dyn Clock, state: &mut State, entry: &mut Entry) {
        match self {
            Self::ApplyReadsClock => entry.proposed_at = Timestamp::from_millis(clock.wall_ms()),
            Self::RequestIdIgnored => *state = state.clone().with_requests(RequestTable::default()),
            Self::EventsCountAgain => {}
        }
    }
}
