//! Why an active rollout cannot progress. The controller stores this in the rollout's `flag`, so that every node can report it.

use std::fmt;

use crate::canonical::Canonical;
use crate::named_enum;

named_enum! {
    /// Why a rollout is held.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum HeldCause {
        /// No known device matches the stage.
        NoDevices = "NO_DEVICES",
        /// No admitted device has been offered the release.
        NoOffers = "NO_OFFERS",
        /// Devices were offered the release, but have not finished installing it.
        NoReports = "NO_REPORTS",
        /// Devices cannot download the release.
        DownloadErrors = "DOWNLOAD_ERRORS",
        /// The stage has fewer devices or successes than its gate requires.
        TooFewSuccesses = "TOO_FEW_SUCCESSES",
        /// The product is near its fleet quota, or the event log's disk is full. No more devices are admitted.
        ReportsRefused = "REPORTS_REFUSED",
    }
}

/// A rollout that cannot progress. It continues automatically when the cause is gone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Held {
    /// The cause.
    pub cause: HeldCause,
    /// The numbers and the next command, for people.
    pub message: String,
}

impl fmt::Display for Held {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.cause.as_str(), self.message)
    }
}

impl Held {
    /// Precedes the release at the end of the message if the gate's query holds the rollout. Replaying the log depends on it.
    pub const CHECK_QUERY: &str = ". Check the query with `tidegate get policy ";

    /// Whether the gate's query is the cause. Stored holds tell that only by their message.
    #[must_use]
    pub fn is_for_query(&self) -> bool {
        self.message.rsplit_once(Self::CHECK_QUERY).is_some_and(|(_, release)| !release.contains(' '))
    }

    /// Whether the devices report nothing or have stopped checking. The release may be the cause.
    #[must_use]
    pub fn is_for_silence(&self) -> bool {
        self.cause == HeldCause::NoReports && !self.is_for_query()
    }

    /// The inverse of `Display`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (cause, message) = text.split_once(": ")?;
        Some(Self { cause: HeldCause::parse(cause)?, message: message.to_owned() })
    }
}

impl Canonical for Held {
    fn encode(&self, out: &mut Vec<u8>) {
        self.to_string().encode(out);
    }
}
