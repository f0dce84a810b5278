//! Why a rollout cannot progress. The controller stores this in the rollout, so that every node can report it.

use std::fmt;

use crate::named_enum;

named_enum! {
    /// Why a rollout is held.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum HeldCause {
        /// No known device matches the stage.
        NoDevices = "NO_DEVICES",
        /// No admitted device has been offered the release.
        NoOffers = "NO_OFFERS",
        /// The reports that the gate needs are missing.
        NoReports = "NO_REPORTS",
        /// Devices cannot download the release.
        DownloadErrors = "DOWNLOAD_ERRORS",
        /// The stage has fewer devices or successes than its gate requires.
        TooFewSuccesses = "TOO_FEW_SUCCESSES",
        /// The product is near its fleet quota, or the event log's disk is full. No more devices are admitted.
        ReportsRefused = "REPORTS_REFUSED",
    }
}

named_enum! {
    /// The evidence that holds a rollout.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    pub enum Signal {
        /// The outcomes and metrics of the devices that update.
        #[default]
        Outcomes = "OUTCOMES",
        /// The checks of the devices that had already proven the release.
        ProvenContact = "PROVEN_CONTACT",
        /// The checks of the updated devices, most of which have stopped, in a stage that admits devices without a slot.
        Contact = "CONTACT",
        /// The gate's Prometheus query.
        Query = "QUERY",
    }
}

/// A rollout that cannot progress. It continues automatically when the cause is gone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Held {
    /// The cause.
    pub cause: HeldCause,
    /// The evidence behind it.
    pub signal: Signal,
    /// The name of the slice to which it is confined, such as `model corgi`.
    pub slice: Option<String>,
    /// The numbers and the next command, for people.
    pub message: String,
}

impl fmt::Display for Held {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.cause.as_str(), self.message)
    }
}

impl Held {
    /// A hold that concerns the outcomes of all devices.
    #[must_use]
    pub fn new(cause: HeldCause, message: impl Into<String>) -> Self {
        Self { cause, signal: Signal::Outcomes, slice: None, message: message.into() }
    }

    /// Whether the devices report nothing or have stopped checking. The release may be the cause.
    #[must_use]
    pub fn is_for_silence(&self) -> bool {
        self.cause == HeldCause::NoReports && self.signal != Signal::Query
    }
}
