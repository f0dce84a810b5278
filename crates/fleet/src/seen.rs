//! What is stored of a device's sightings.

use std::sync::Arc;

use tidegate_model::{ReleaseId, Timestamp};

use crate::Report;
use crate::checks::Checks;
use crate::facts::{SeenFacts, VERSION_ATTRIBUTE};
use crate::history::History;
use crate::layered::TableId;

/// The latest sighting of a device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// When it was last seen.
    pub at: Timestamp,
    /// What it reported then.
    pub facts: SeenFacts,
    /// The rest of its last check; absent in older stored formats.
    pub report: Option<Arc<Report>>,
    /// Whether it has reported another release in an event since that check.
    pub is_report_outdated: bool,
    /// The installed release, if it has one. See [`Self::software`].
    pub runs: Option<ReleaseId>,
    /// The release that it was offered last.
    pub offered: Option<ReleaseId>,
    /// When that release was first offered; absent in older stored formats.
    pub offered_at: Option<Timestamp>,
    /// Its last crash that counted in the comparison between releases.
    pub crashed_at: Option<Timestamp>,
    /// Its checks; absent in older stored formats.
    pub checks: Option<Checks>,
    /// Its past; empty in older stored formats.
    pub history: History,
    /// Derived from its attempts: those without an outcome.
    pub open_attempts: Vec<OpenAttempt>,
    /// Derived from its attempts: it does not run the offered release, and has no attempt at it.
    pub is_offer_open: bool,
}

/// How far an attempt without an outcome has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// It has not begun.
    Offered,
    /// It downloads.
    Downloading,
    /// It installs or restarts.
    Installing,
}

/// An attempt without an outcome. It is copied into the device's row, because its counter changes when the device is seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenAttempt {
    /// The release.
    pub release: ReleaseId,
    /// The table that has the attempt. If the release now has another, the attempt has expired.
    pub table: TableId,
    /// The stage that was open at its first event.
    pub first_in: Option<u32>,
    /// The previous release, if reported.
    pub before: Option<ReleaseId>,
    /// Its progress.
    pub phase: Phase,
    /// The last report if it installs, else the first.
    pub reported_at: Option<Timestamp>,
    /// Whether the device has postponed it.
    pub is_deferred: bool,
    /// Whether it has reported a restart.
    pub has_rebooted: bool,
}

impl Seen {
    /// A device that has reported nothing but `facts`.
    #[must_use]
    pub fn new(at: Timestamp, facts: SeenFacts) -> Self {
        let open_attempts = Vec::new();
        Self {
            at,
            facts,
            report: None,
            is_report_outdated: false,
            runs: None,
            offered: None,
            offered_at: None,
            crashed_at: None,
            checks: None,
            history: History::default(),
            open_attempts,
            is_offer_open: false,
        }
    }

    /// Whether it does not run the release that it was offered last.
    pub fn has_pending_offer(&self) -> bool {
        self.was_offered_other_than(self.runs.as_ref())
    }

    /// Whether its last offer is neither this release, nor the origin of this copy in a cohort that was split off since.
    pub fn was_offered_other_than(&self, release: Option<&ReleaseId>) -> bool {
        let Some(offered) = &self.offered else { return false };
        let suffix = release.and_then(|release| release.as_str().strip_prefix(offered.as_str()));
        !suffix.is_some_and(|suffix| suffix.is_empty() || suffix.starts_with('@'))
    }

    /// The version without a release that it runs, or ran before its first update.
    pub fn unreleased_version(&self) -> Option<&str> {
        self.facts.attribute(VERSION_ATTRIBUTE).or_else(|| Some(self.history.replaced.get(VERSION_ATTRIBUTE)?))
    }

    /// The cohort in which its last logged check lacked only an update slot.
    pub fn queued_in(&self) -> Option<&str> {
        self.facts.attribute(tidegate_model::update_slots::QUEUED_ATTRIBUTE)
    }

    /// When it was first offered the release, if that was its last offer.
    pub fn offer_of(&self, release: &ReleaseId) -> Option<Timestamp> {
        (self.offered.as_ref() == Some(release)).then(|| self.offered_at.unwrap_or(self.at))
    }
}
