//! The part of a status that only the leader's controller knows.

use tidegate_model::{Held, Outcomes, Timestamp};

use crate::due::Round;
use crate::gate_counts::StageCounts;
use crate::held;
use crate::rollout_view::RolloutView;

/// The controller's current counts for the stage of one rollout.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// The outcomes that its gate evaluates.
    pub stage: Outcomes,
    /// Known devices that it targets.
    pub targets: u64,
    /// Targets that a hold or a closed window keeps from the release.
    pub blocked: u64,
    /// Whether it cannot pass until some of those are free.
    pub awaits_blocked: bool,
    /// Why it cannot progress.
    pub held: Option<Held>,
    /// The end of the time in which devices may resend their reports.
    pub resends_until: Option<Timestamp>,
}

impl Counters {
    pub(crate) fn of(round: &Round<'_>, view: &RolloutView<'_>, counted: &StageCounts) -> Self {
        Self {
            stage: counted.stage.all,
            targets: counted.stage.known,
            blocked: counted.stage.blocked,
            awaits_blocked: counted.stage.awaits_blocked || counted.cells.values().any(|cell| cell.awaits_blocked),
            held: held::held(round.reports, view, counted, round.is_suspended(view)),
            resends_until: round.reports.grace(view).map(|grace| grace.until),
        }
    }
}
