//! The names of install event kinds and failure phases in JSON, query strings and flags.

use crate::device::v1::{FailurePhase, InstallEventKind};

const PREFIX: &str = "INSTALL_EVENT_KIND_";
const PHASE_PREFIX: &str = "FAILURE_PHASE_";

impl InstallEventKind {
    /// The rule that an unknown name breaks.
    pub const RULE: &str = "must be offered, downloading, installing, rebooting, succeeded, failed, rolled_back_locally, \
                            deferred, running, crashed or restarted";

    /// The name in `POST /v1/events`.
    #[must_use]
    pub fn name(self) -> String {
        self.as_str_name().trim_start_matches(PREFIX).to_ascii_lowercase()
    }

    /// Parses a [`name`](Self::name) or a protobuf name. Ignores case, and accepts dashes and spaces for underscores.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        let name = name.to_ascii_uppercase().replace(['-', ' '], "_");
        let kind = Self::from_str_name(&format!("{PREFIX}{}", name.strip_prefix(PREFIX).unwrap_or(&name)));
        kind.filter(|kind| *kind != Self::Unspecified)
    }
}

impl FailurePhase {
    /// The name in `POST /v1/events`; `None` if the phase is unspecified.
    #[must_use]
    pub fn name(self) -> Option<String> {
        (self != Self::Unspecified).then(|| self.as_str_name().trim_start_matches(PHASE_PREFIX).to_ascii_lowercase())
    }

    /// Parses a [`name`](Self::name) or a protobuf name, in any case.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::from_str_name(&format!("{PHASE_PREFIX}{}", name.to_ascii_uppercase().trim_start_matches(PHASE_PREFIX)))
    }
}
