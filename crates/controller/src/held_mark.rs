//! Reads the mark that the controller stores in a held rollout.

use tidegate_model::{Held, HeldCause, Release};

/// Precedes the release at the end of the message if the gate's query holds the rollout.
pub(crate) const CHECK_QUERY: &str = ". Check the query with `tidegate get policy ";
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
    release.rollout.held().is_some_and(|held| held.cause == HeldCause::NoReports && !is_for_query(&held))
}

/// Whether the gate's query is the cause. The released [`HeldCause`] has no variant for that, so only the message tells.
pub(crate) fn is_for_query(held: &Held) -> bool {
    held.message.rsplit_once(CHECK_QUERY).is_some_and(|(_, release)| !release.contains(' '))
}
