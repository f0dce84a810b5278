//! Device input: sightings and install events.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{BundleId, DeviceKey, ProductId, ReleaseId, Span, Timestamp};

use crate::Report;

/// What a device reported about itself in a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sighting {
    /// The product of the check.
    pub product: ProductId,
    /// Checks without a device key produce no sighting.
    pub device: DeviceKey,
    /// Attributes that it reported.
    pub attributes: BTreeMap<String, String>,
    /// Reported tags; ignored for a registered device.
    pub tags: BTreeSet<String>,
    /// What it said about its software; absent in older stored formats, and if the check may predate a later report.
    pub report: Option<Report>,
    /// The release that it named. With a `report` that has a name, `None` is software without a release.
    pub runs: Option<ReleaseId>,
    /// The release that it was offered, if it was.
    pub offered: Option<ReleaseId>,
    /// Absent if the check is no evidence of contact, as in a rollout test or from an old edge.
    pub timing: Option<CheckTiming>,
}

impl Sighting {
    /// Whether it names software that has no release.
    pub fn names_unreleased(&self) -> bool {
        self.runs.is_none() && self.report.as_ref().and_then(Report::name).is_some()
    }

    /// Makes it say nothing about the installed software.
    pub(crate) fn forget_software(&mut self) {
        (self.runs, self.report) = (None, None);
    }
}

/// When a check was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckTiming {
    /// The time of its decision.
    pub at: Timestamp,
    /// The device's usual interval, if the node or edge that answered has measured one. Otherwise it is zero if the
    /// device waits for a release, and absent if it is idle or was offered one.
    pub interval: Option<Span>,
}

/// One install event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Idempotency key, chosen by the device.
    pub event_id: String,
    /// Product.
    pub product: ProductId,
    /// The sender.
    pub device: DeviceKey,
    /// The release that it is about.
    pub release: Option<ReleaseId>,
    /// The bundle that it is about; with neither, nothing is counted.
    pub bundle: Option<BundleId>,
    /// Software version, as the device writes it.
    pub version: Option<String>,
    /// What happened.
    pub kind: EventKind,
    /// When, by the device's clock.
    pub at: Timestamp,
    /// Code of a failure.
    pub code: String,
    /// Free-form description.
    pub message: String,
    /// Minutes of uptime on the release since the previous report.
    pub run_minutes: u32,
    /// Where a failure happened, if the device says so.
    pub phase: Option<FailurePhase>,
}

/// The step of an update that has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FailurePhase {
    /// The file did not arrive, or did not fit the disk. That says nothing about the release.
    Download,
    /// The device has refused the file.
    Verify,
    /// The installer has failed.
    Install,
    /// The new version did not start.
    Boot,
    /// It started, and then crashed or failed its probes.
    Health,
}

tidegate_model::named_enum! {
    /// What happened on a device.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum EventKind {
        /// It received an offer.
        Offered = "offered",
        /// It fetches the bundle.
        Downloading = "downloading",
        /// It installs it.
        Installing = "installing",
        /// It restarts into it.
        Rebooting = "rebooting",
        /// It runs it.
        Succeeded = "succeeded",
        /// It could not install it.
        Failed = "failed",
        /// It installed the release and then rolled back.
        RolledBackLocally = "rolled_back_locally",
        /// It postponed the installation.
        Deferred = "deferred",
        /// It reports its installed release.
        Running = "running",
        /// Software on it has crashed.
        Crashed = "crashed",
        /// It restarted unexpectedly.
        Restarted = "restarted",
    }
}

/// How an attempt ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Ending {
    /// The device runs the release.
    Succeeded,
    /// It could not install it.
    Failed,
    /// It rolled back locally. Also counts as failed.
    RolledBack,
}

impl EventKind {
    /// True for events of an installation attempt.
    #[must_use]
    pub const fn is_attempt(self) -> bool {
        match self {
            Self::Downloading | Self::Installing | Self::Rebooting | Self::Succeeded | Self::Failed | Self::RolledBackLocally => {
                true
            }
            Self::Offered | Self::Deferred | Self::Running | Self::Crashed | Self::Restarted => false,
        }
    }

    /// True for stability events, which are not part of an installation.
    #[must_use]
    pub const fn is_crash_or_restart(self) -> bool {
        matches!(self, Self::Crashed | Self::Restarted)
    }

    /// The result of the attempt, for terminal events.
    #[must_use]
    pub const fn ending(self) -> Option<Ending> {
        match self {
            Self::Succeeded => Some(Ending::Succeeded),
            Self::Failed => Some(Ending::Failed),
            Self::RolledBackLocally => Some(Ending::RolledBack),
            Self::Offered
            | Self::Downloading
            | Self::Installing
            | Self::Rebooting
            | Self::Deferred
            | Self::Running
            | Self::Crashed
            | Self::Restarted => None,
        }
    }
}

impl Ending {
    /// True for failures, local roll-backs included.
    #[must_use]
    pub const fn is_failure(self) -> bool {
        match self {
            Self::Succeeded => false,
            Self::Failed | Self::RolledBack => true,
        }
    }
}

impl Event {
    /// Whether it is a failure of the network or the disk, rather than of the release. Without a phase its code decides, unless the
    /// device `is_installing`.
    pub fn is_download_error(&self, is_installing: bool) -> bool {
        let has_word = || {
            let code = self.code.to_ascii_uppercase().replace(['-', ' '], "_");
            crate::limits::DOWNLOAD_ERROR_WORDS.iter().any(|word| code.contains(word))
        };
        self.kind == EventKind::Failed
            && self.phase.map_or_else(|| !is_installing && has_word(), |phase| phase == FailurePhase::Download)
    }
}

/// The result of ingesting an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IngestResult {
    /// It counts for the stage that is open.
    Counted,
    /// It was already ingested.
    Duplicate,
    /// No stage is open. A local rollback or failure is still recorded for the device.
    NotAttributed,
}
