//! The messages that are stored with an action.

use super::{DdiAction, DdiActionState as State, phase};

/// Messages stored per action; older ones are dropped.
pub(super) const MESSAGES_MAX: usize = 10;

/// Longer messages are truncated.
const MESSAGE_BYTES_MAX: usize = 512;

/// The first message of an action whose file is an incremental package. It is never dropped.
pub(super) const INCREMENTAL: &str = "incremental package";

pub(super) fn append_messages(action: &mut DdiAction, details: &[String]) {
    action.set_phase(phase::shown_by(details).unwrap_or(action.phase()));
    let short =
        |text: &String| text.char_indices().take_while(|(at, _)| *at < MESSAGE_BYTES_MAX).map(|(_, letter)| letter).collect();
    action.messages.extend(details.iter().map(short));
    let surplus = action.messages.len().saturating_sub(MESSAGES_MAX);
    let first = usize::from(was_incremental(action));
    action.messages.drain(first..first + surplus);
}

/// Whether the device has fetched the action and has written nothing about it, so that it may have installed it.
pub(super) fn is_mute(action: &DdiAction) -> bool {
    matches!(action.state(), State::Retrieved | State::Canceling) && action.messages.len() == usize::from(was_incremental(action))
}

pub(super) fn was_incremental(action: &DdiAction) -> bool {
    action.messages.first().is_some_and(|message| message == INCREMENTAL)
}
