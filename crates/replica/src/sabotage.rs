//! Deliberate defects, with which tests prove that they can fail. They exist only with the feature `testing`.

#[cfg(any(test, feature = "testing"))]
use std::sync::Arc;

use tidegate_machine::State;
use tidegate_model::Entry;
#[cfg(any(test, feature = "testing"))]
use {tidegate_machine::RequestTable, tidegate_model::Timestamp, tidegate_platform::Clock};

/// One way to break the replicated application.
#[cfg(any(test, feature = "testing"))]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sabotage {
    /// Entries are applied with the local time instead of the log time, so nodes diverge.
    ApplyReadsClock,
    /// Requests are not deduplicated: a retry is executed again.
    RequestIdIgnored,
    /// Install events are not deduplicated.
    EventsCountAgain,
}

/// The breakage chosen at start, none in every real build.
#[derive(Default)]
pub(crate) struct Breakage {
    #[cfg(any(test, feature = "testing"))]
    pub(crate) chosen: Option<(Sabotage, Arc<dyn Clock>)>,
}

impl Breakage {
    /// Called before each entry is carried out.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn spoil(&self, state: &mut State, entry: &mut Entry) {
        match &self.chosen {
            Some((Sabotage::ApplyReadsClock, clock)) => entry.proposed_at = Timestamp::from_millis(clock.wall_ms()),
            Some((Sabotage::RequestIdIgnored, _)) => *state = state.clone().with_answers(RequestTable::default()),
            Some((Sabotage::EventsCountAgain, _)) | None => {}
        }
    }

    /// Called before each entry is carried out.
    #[cfg(not(any(test, feature = "testing")))]
    #[allow(clippy::unused_self, reason = "mirrors the testing build")]
    pub(crate) const fn spoil(&self, _: &mut State, _: &mut Entry) {}
}
