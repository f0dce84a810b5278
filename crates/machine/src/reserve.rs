//! Which entries may use what is set aside for stops: request table entries, disk space, and a commit without delay.

use tidegate_model::{BundleState, Command, Entry, HoldKind, Spec, StepAction};

use crate::impact::Impact;
use crate::limits::REPEATED_STOP_OBJECTS_MAX;
use crate::state::State;

/// Whether the entry stops offers, whatever else it does.
///
/// A small entry that might have been a stop and widens nothing qualifies too. So the caller of a repeated stop learns that it is
/// in effect, instead of being told that there is no space.
#[must_use]
pub fn may_use_reserve(state: &State, entry: &Entry) -> bool {
    let parts = entry.command.parts();
    if !parts.iter().any(is_worth_trying) {
        return false;
    }
    let objects: usize = parts.iter().map(|part| if let Command::Apply(documents) = part { documents.len() } else { 1 }).sum();
    let impact = Impact::of_entry(state, entry);
    impact.stops || !impact.widens() && objects <= REPEATED_STOP_OBJECTS_MAX
}

/// Spares frequent writes the trial run.
fn is_worth_trying(command: &Command) -> bool {
    match command {
        Command::Transition(_) => true,
        Command::Apply(documents) => documents.iter().any(|document| match &document.spec {
            // The controller writes one for each failed device, which would use up the reserve.
            Spec::Hold(hold) => hold.kind != HoldKind::Backoff,
            Spec::Bundle(bundle) => bundle.state == BundleState::Recalled,
            Spec::Release(release) => release.disabled == Some(true),
            _ => false, // No other kind can stop an offer.
        }),
        Command::ControllerStep(command) => {
            matches!(command.step, StepAction::Fail { .. } | StepAction::Freeze { .. } | StepAction::SetHeld(_))
        }
        _ => false, // No other command can stop an offer.
    }
}
