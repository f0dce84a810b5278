//! Which releases may be promoted.

use tidegate_model::{Command, Release, StageState, Transition, Verb};

use crate::edit::Edit;
use crate::lifecycle::Action;
use crate::rejection::Cause;
use crate::settings::SAFE_DEFAULTS;

/// Why the release cannot be promoted yet; `None` if its last stage has passed, or it has been completed.
#[must_use]
pub fn unfinished(Release { id, rollout, .. }: &Release) -> Option<String> {
    (!rollout.was_completed && rollout.stage_state != StageState::Passed).then(|| {
        format!(
            "it has not passed its last stage. Wait for that, or pass each by hand: tidegate rollout advance {id} --reason TEXT"
        )
    })
}

/// Fails if the command, which `edit` has executed, promotes an unfinished release.
pub(crate) fn check(edit: &Edit, command: &Command) -> Result<(), Cause> {
    for part in command.parts().iter().filter(|_| edit.settings.cluster_version >= SAFE_DEFAULTS) {
        if let Command::Transition(Transition { release, verb: Verb::Promote { .. }, .. }) = part
            && let Some(why) = edit.release(release).and_then(|source| unfinished(&source.body))
        {
            return Err(Cause::IllegalStep { release: release.clone(), step: Action::Promote.as_str(), why: why.into() });
        }
    }
    Ok(())
}
