//! Reads the mark that the controller stores in a held rollout.

use tidegate_model::{Held, Release};

/// Is in the message if proven devices hold the rollout.
pub(crate) const LOST_PROVEN: &str = "have stopped checking after the release worked on them";
pub(crate) const OUTAGE: &str = "possible outage: devices have stopped checking, also those that are not updating";

/// The slice that the message of a hold names. A hold is stored and sent as that text alone.
pub(crate) fn slice_of(held: &Held) -> Option<&str> {
    let (_place, finding) = held.message.rsplit_once(" known device")?.0.split_once(": ")?;
    let (finding, _known) = finding.rsplit_once(" (")?;
    Some(finding.strip_suffix(OUTAGE).unwrap_or(finding).rsplit_once(": ")?.0)
}

/// Whether the rollout is held because its devices report nothing or have stopped checking. The release may be the cause.
#[must_use]
pub fn is_held_for_silence(release: &Release) -> bool {
    release.rollout.held().is_some_and(|held| held.is_for_silence())
}
