//! A decision, which borrows from its snapshot.

use tidegate_model::{Bundle, ReleaseId, Span, Timestamp, VersionText, named_enum};

use crate::reason::Reason;

/// The result of an update check: a function of (snapshot, request, now).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decision<'s> {
    /// The one reason code.
    pub reason: Reason,
    /// What to install (or to read, for `OFFER_INFO`); with `NEEDS_USER` the release to prompt for; else absent.
    pub target: Option<Target<'s>>,
    /// Whether the target is critical for this device.
    pub urgency: Urgency,
    /// Who decides on the device; effective for this device and mode of request.
    pub install_mode: InstallMode,
    /// Where the target comes from; absent without a target.
    pub source: Option<Source>,
    /// The earliest time at which the decision can change, if known.
    pub next_eligible_at: Option<Timestamp>,
    /// Config version of the snapshot.
    pub config_version: u64,
    /// The product's poll interval; the shell adds the jitter.
    pub retry_after: Span,
    /// Whether the product wants the public answer flattened; see [`Decision::public`].
    pub flatten: bool,
}

/// What is offered.
#[derive(Clone, Copy, Debug)]
pub struct Target<'s> {
    /// The release; absent for an override.
    pub release: Option<&'s ReleaseId>,
    /// The bundle with its artifacts.
    pub bundle: &'s Bundle,
    /// Software version of the release, else of the bundle.
    pub version: Option<&'s VersionText>,
}

named_enum! {
    /// The urgency of an offer.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
    pub enum Urgency {
        /// A regular update.
        #[default]
        Normal = "normal",
        /// Critical for this device.
        Critical = "critical",
    }
}

named_enum! {
    /// Who decides on the device.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
    pub enum InstallMode {
        /// The device installs automatically.
        #[default]
        Auto = "auto",
        /// The user is asked.
        Ask = "ask",
        /// Nothing is installed.
        Info = "info",
    }
}

named_enum! {
    /// Where a target comes from.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Source {
        /// The release graph.
        Release = "release",
        /// An override.
        Override = "override",
        /// The revert target of a withdrawn release.
        Revert = "revert",
    }
}

impl PartialEq for Target<'_> {
    /// The same release and the same bundle, by id: within one snapshot that is everything.
    fn eq(&self, other: &Self) -> bool {
        self.release == other.release && self.bundle.id == other.bundle.id && self.version == other.version
    }
}

impl Eq for Target<'_> {}

impl Decision<'_> {
    /// True if the device is offered something.
    #[must_use]
    pub fn is_offer(&self) -> bool {
        self.reason.is_offer()
    }

    /// The decision to send to the device: `UP_TO_DATE` if the product flattens this reason.
    #[must_use]
    pub fn public(self) -> Self {
        if !self.flatten || !self.reason.is_flattened() {
            return self;
        }
        Self { reason: Reason::UpToDate, next_eligible_at: None, ..self }
    }
}
