//! Before cluster version 9, a hold was stored in the rollout's `flag`, as `CAUSE: message`. Replaying the log still writes that, and
//! the raise of the version converts it. The texts here are those of the builds that wrote it.

use tidegate_model::{Held, HeldCause, Release, Rollout, Signal};

use crate::edit::{BumpRevision, Edit};
use crate::settings::SAFE_DEFAULTS;

const CHECK_QUERY: &str = ". Check the query with `tidegate get policy ";
const LOST_PROVEN: &str = "have stopped checking after the release worked on them";
const OUTAGE: &str = "possible outage: devices have stopped checking, also those that are not updating";

/// Clears the flag if it is a hold.
pub(crate) fn clear(rollout: &mut Rollout) {
    rollout.flag.take_if(|flag| parse(flag).is_some());
}

/// Converts all holds, if the command has raised the cluster version to 9.
pub(crate) fn convert(edit: &mut Edit, version_before: u32) {
    if !(version_before < SAFE_DEFAULTS && edit.settings.cluster_version >= SAFE_DEFAULTS) {
        return;
    }
    let with_held = |release: &Release| {
        let held = Some(parse(release.rollout.flag.as_deref()?)?);
        Some(Release { rollout: Rollout { flag: None, held, ..release.rollout.clone() }, ..release.clone() })
    };
    let converted: Vec<_> = edit.before().releases().keys().filter_map(|id| with_held(&edit.release(id)?.body)).collect();
    for release in converted {
        edit.put(release, BumpRevision::No);
    }
}

fn parse(flag: &str) -> Option<Held> {
    let (cause, message) = flag.split_once(": ")?;
    let signal = match message.rsplit_once(CHECK_QUERY) {
        Some((_, release)) if !release.contains(' ') => Signal::Query,
        _ if message.contains(LOST_PROVEN) => Signal::ProvenContact,
        _ => Signal::Outcomes,
    };
    Some(Held { signal, slice: slice_of(message).map(str::to_owned), ..Held::new(HeldCause::parse(cause)?, message) })
}

fn slice_of(message: &str) -> Option<&str> {
    let (_place, finding) = message.rsplit_once(" known device")?.0.split_once(": ")?;
    let (finding, _known) = finding.rsplit_once(" (")?;
    Some(finding.strip_suffix(OUTAGE).unwrap_or(finding).rsplit_once(": ")?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_signal_and_the_slice_are_read_from_a_stored_message() {
        for slice in [None, Some("site south"), Some("site a: b (2 known devices; c)")] {
            for (problem, signal) in [(OUTAGE, Signal::Outcomes), (LOST_PROVEN, Signal::ProvenContact)] {
                let prefix = slice.map(|slice| format!("{slice}: ")).unwrap_or_default();
                let message = format!("stage all: {prefix}{problem} (9 known devices; 1 failed (1 rolled back)). Investigate");
                let expected = Held { signal, slice: slice.map(str::to_owned), ..Held::new(HeldCause::NoReports, &message) };
                assert_eq!(parse(&format!("NO_REPORTS: {message}")), Some(expected));
            }
        }
        assert_eq!(parse(&format!("NO_REPORTS: stage all: no data{CHECK_QUERY}r1`")).map(|it| it.signal), Some(Signal::Query));
        assert_eq!(parse("AFTER_WITHDRAWN"), None);
    }
}
