//! What follows from the reports of a device: what it runs, and what else it may have.

use crate::FleetState;
use crate::attempt::Attempt;
use crate::facts::VERSION_ATTRIBUTE;
use crate::report::Report;
use crate::seen::Seen;
use std::collections::BTreeSet;
use std::sync::Arc;
use tidegate_model::withdrawal::UNHEALTHY_ATTRIBUTE;
use tidegate_model::{DeviceKey, ReleaseId, Timestamp};

/// What is installed on a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Software<'a> {
    /// It has not said.
    Unreported,
    /// It says that it has nothing.
    Nothing,
    /// A release.
    Release(&'a ReleaseId),
    /// Something that was not released here, under the device's name for it.
    Unknown(&'a str),
}

impl Seen {
    /// What the device runs, by its last check or a later report of success.
    pub fn software(&self) -> Software<'_> {
        if let Some(release) = &self.runs {
            return Software::Release(release);
        }
        match self.report.as_deref().and_then(Report::name).or_else(|| self.facts.attribute(VERSION_ATTRIBUTE)) {
            None => Software::Unreported,
            Some(name) if tidegate_model::is_nothing_installed(name) => Software::Nothing,
            Some(name) => Software::Unknown(name),
        }
    }

    /// The release that the device has named as unhealthy, unless it has installed another since.
    pub fn unhealthy_release(&self) -> Option<&str> {
        self.facts.attribute(UNHEALTHY_ATTRIBUTE).filter(|_| !self.is_report_outdated)
    }

    /// The time of its last recorded check, or else of its last report.
    pub fn checked_at(&self) -> Timestamp {
        self.checks.map_or(self.at, |checks| checks.last_at)
    }
}

impl FleetState {
    /// The other releases that a device may have: one that it could not undo, and those that it was offered or has begun, and of
    /// which it has reported no outcome. Many updaters keep a download until their next restart, whatever they are told meanwhile.
    pub fn may_have<'a>(&self, device: &DeviceKey, seen: &'a Seen) -> BTreeSet<&'a str> {
        let has_ended = |attempt: Arc<Attempt>| {
            let last = attempt.outcomes.last().filter(|_| !attempt.is_installing());
            last.is_some_and(|last| last.ending.is_failure() || Some(last.ingested.at) >= seen.offered_at)
        };
        let offered =
            seen.offered.iter().filter(|id| seen.has_pending_offer() && !self.attempt(id, device).is_some_and(has_ended));
        // An attempt from before the one that it has finished is over.
        let installed_at = seen.history.updated_at;
        let open = seen.open_attempts.iter().filter(|open| open.reported_at >= installed_at);
        let releases = offered.chain(open.map(|open| &open.release)).map(ReleaseId::as_str).chain(seen.unhealthy_release());
        releases.filter(|id| seen.runs.as_ref().is_none_or(|runs| runs.as_str() != *id)).collect()
    }
}
