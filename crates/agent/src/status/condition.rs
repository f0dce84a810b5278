//! What is installed, what runs, and whether that is healthy.

use serde::Serialize;

use crate::messages::Target;
use crate::state::{Phase, State};

/// The software on a machine, as far as its agent knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Condition {
    /// The release that was put on the machine last, fully or partly, and not rolled back.
    pub installed: Option<Target>,
    /// The release that runs. Unknown while an install command is at work, and after it has failed.
    pub running: Option<Target>,
    /// Whether the installed release is healthy; `None` before the first verdict, and for a service that is stopped.
    pub healthy: Option<bool>,
}

impl Condition {
    /// `is_running` tells whether the payload with a digest has a process.
    pub(crate) fn of(state: &State, is_running: impl Fn(&str) -> bool) -> Self {
        let confirmed = state.installed.as_ref();
        let steady = confirmed
            .filter(|confirmed| {
                state.leftover().is_none() && (!state.is_service || confirmed.sha256.as_deref().is_some_and(&is_running))
            })
            .map(|confirmed| confirmed.target.clone());
        let Some(update) = state.update.as_ref().filter(|update| update.phase.is_begun()) else {
            let healthy = if state.unhealthy.is_some() { Some(false) } else { steady.as_ref().map(|_| true) };
            let installed = state.leftover().or(confirmed.map(|confirmed| &confirmed.target)).cloned();
            return Self { installed, running: steady, healthy };
        };
        let target = Some(update.target.clone());
        let is_leftover = state.leftover() == target.as_ref();
        let (running, is_failing) = match &update.phase {
            Phase::Trying { run, .. } if is_running(&update.artifact.sha256) => (target.clone(), run.crashes > 0),
            Phase::Trying { run, .. } => (steady, run.crashes > 0),
            Phase::Confirming { .. } if super::awaits_reboot(update) => (steady, false),
            Phase::Confirming { .. } => (target.clone(), is_leftover),
            Phase::Fetching | Phase::Ready | Phase::Installing { .. } => (None, false),
        };
        Self { installed: target, running, healthy: is_failing.then_some(false) }
    }
}
