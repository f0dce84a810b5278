//! The result of a simulation.

use tidegate_model::{Held, Span};

/// How a rollout ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// It reached all targeted devices.
    Everybody,
    /// It was stopped, for this reason.
    Stopped(String),
    /// It is blocked on an operator, or on evidence that never arrives.
    Waits(String),
}

/// The rollout at one instant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Point {
    /// Time since the publication.
    pub after: Span,
    /// Name of the stage.
    pub stage: String,
    /// Active devices that were admitted.
    pub admitted: u64,
    /// Devices that were offered the release.
    pub reached: u64,
    /// Of these, devices that it breaks.
    pub harmed: u64,
}

/// The result of a simulation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// How it ended.
    pub ending: Ending,
    /// The timeline, with a point per change.
    pub points: Vec<Point>,
    /// The attribute and the value of each slice for which the gate has stopped the release.
    pub held: Vec<(String, String)>,
    /// What an operator had to do.
    pub manual_actions: Vec<String>,
    /// Each time that the rollout became held, since the publication.
    pub holds: Vec<(Span, Held)>,
    /// The lines of `rollout status` at the end, unless it reached everybody. They count simulated devices only.
    pub status: Vec<String>,
    /// Devices that had been reached when the cluster learned of the fault on a tenth device.
    pub reached_at_tenth_failure: Option<u64>,
}

impl Report {
    /// Whether it reached all targeted devices without an operator.
    #[must_use]
    pub fn is_unattended(&self) -> bool {
        self.ending == Ending::Everybody && self.manual_actions.is_empty() && self.held.is_empty()
    }

    /// The rollout at its end.
    #[must_use]
    pub fn last(&self) -> &Point {
        self.points.last().expect("a rollout begins with a point")
    }
}
