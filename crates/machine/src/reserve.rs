//! Which entries may use what is set aside for stops and reverts: request table entries, disk space, and a commit without delay.

use tidegate_model::{BundleState, Command, Entry, Spec, StepAction, TrustChange};

use crate::impact::Impact;
use crate::limits::REPEATED_STOP_OBJECTS_MAX;
use crate::state::State;

/// Whether the entry stops offers or reverts devices, whatever else it does, or approves a proposal that does.
///
/// A small entry that might have been a stop and widens nothing qualifies too. So the caller of a repeated stop learns that it is
/// in effect, instead of being told that there is no space.
#[must_use]
pub fn may_use_reserve(state: &State, entry: &Entry) -> bool {
    let proposed = match entry.command.as_trust() {
        Some(TrustChange::Approve(id)) => state.trust().proposals.get(id).and_then(|proposal| proposal.command.as_ref()),
        _ => None, // Any other command stands for itself.
    };
    let parts = proposed.unwrap_or(&entry.command).parts();
    if !parts.iter().any(is_worth_trying) {
        return false;
    }
    let objects: usize = parts
        .iter()
        .map(|part| if matches!(part, Command::Apply(_) | Command::Merge(_)) { part.documents().count() } else { 1 })
        .sum();
    let impact = Impact::of_entry(state, entry);
    impact.stops || impact.reverts || !impact.widens() && objects <= REPEATED_STOP_OBJECTS_MAX
}

/// Spares frequent writes the trial run.
fn is_worth_trying(command: &Command) -> bool {
    match command {
        Command::Transition(_) | Command::Rollback(_) => true,
        Command::Apply(_) | Command::Merge(_) => command.documents().any(|document| match &document.spec {
            Spec::Hold(_) => true,
            Spec::Bundle(bundle) => bundle.state == BundleState::Recalled,
            Spec::Release(release) => release.disabled == Some(true) || release.dead_end,
            _ => false, // Only failures can too, and the controller writes so many that they would use up the reserve.
        }),
        Command::ControllerStep(command) => {
            matches!(command.step, StepAction::Fail { .. } | StepAction::Freeze { .. } | StepAction::SetHeld(_))
        }
        _ => false, // No other command can stop an offer.
    }
}
