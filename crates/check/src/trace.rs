//! A bounded, readable trace of a decision.

use tidegate_eligibility::{Entry, Reason, Request, Snapshot, TraceSink};
use tidegate_model::ReleaseId;

use crate::files;
use crate::limits::TRACE_LINES_MAX;

/// Keeps the first [`TRACE_LINES_MAX`] steps of a decision, and the last.
#[derive(Default)]
pub(crate) struct Trace<'s> {
    pub(crate) entries: Vec<Entry<'s>>,
}

impl Trace<'_> {
    /// The lines, in which a release without a file for the device names the platforms.
    pub(crate) fn lines(&self, snapshot: &Snapshot, request: &Request<'_>) -> Vec<TraceLine> {
        let detailed = |line: TraceLine| {
            let release = line.release.as_deref().filter(|_| line.code == Reason::IncompatibleHardware.as_str());
            let mismatch = release.and_then(|release| files::mismatch(snapshot, request, release));
            TraceLine { detail: mismatch.unwrap_or(line.detail), ..line }
        };
        self.entries.iter().map(TraceLine::from).map(detailed).collect()
    }
}

impl<'s> TraceSink<'s> for Trace<'s> {
    fn record(&mut self, entry: Entry<'s>) {
        if self.entries.len() == TRACE_LINES_MAX {
            self.entries.pop();
        }
        self.entries.push(entry);
    }
}

/// One line of a trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceLine {
    /// Step of the decision, such as `position` or `candidate`.
    pub step: &'static str,
    /// The release, cohort, hold, override or field concerned; may be empty.
    pub subject: String,
    /// The subject, if it is a release.
    pub release: Option<String>,
    /// Resulting reason code; may be empty.
    pub code: &'static str,
    /// Human-readable description.
    pub detail: String,
}

impl TraceLine {
    /// The last lines of a decision that ended with `reason` because `release` is withheld.
    pub(crate) fn withheld(release: &ReleaseId, reason: Reason) -> [Self; 2] {
        let withheld = Self {
            step: "withheld",
            subject: release.to_string(),
            release: Some(release.to_string()),
            code: Reason::SnapshotStale.as_str(),
            detail: format!("{release} is withheld until device reports are recorded and judged again"),
        };
        [withheld, Self::from(&Entry::Decided { reason })]
    }

    /// The same for a device that lacks an update slot.
    pub(crate) fn queued(cohort: &tidegate_model::CohortId, reason: Reason) -> [Self; 2] {
        let detail = format!("the device waits for an update slot: cohort {cohort} is under max_unavailable");
        let queued = Self { step: "queued", subject: cohort.to_string(), release: None, code: reason.as_str(), detail };
        [queued, Self::from(&Entry::Decided { reason })]
    }
}

impl From<&Entry<'_>> for TraceLine {
    fn from(entry: &Entry<'_>) -> Self {
        let (step, subject, is_release) = match entry {
            Entry::Cohort { cohort } => ("cohort", cohort.to_string(), false),
            Entry::Hold { hold, .. } => ("hold", hold.to_string(), false),
            Entry::Override { id, .. } => ("override", id.to_string(), false),
            Entry::Ignored { field } => ("ignored", field.as_str().to_owned(), false),
            Entry::Position { release, .. } => ("position", release.to_string(), true),
            Entry::MovedOn { release } => ("moved_on", release.to_string(), true),
            Entry::Candidate { release, .. } => ("candidate", release.to_string(), true),
            Entry::Revert { release, .. } => ("revert", release.to_string(), true),
            Entry::Decided { .. } => ("decided", String::new(), false),
        };
        Self {
            step,
            release: is_release.then(|| subject.clone()),
            subject,
            code: entry.code().map_or("", |reason| reason.as_str()),
            detail: entry.to_string(),
        }
    }
}
