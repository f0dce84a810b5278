//! The planner's format-independent input.

use std::collections::BTreeMap;

use tidegate_model::{
    Artifact, CohortId, DottedVersion, InstallMode, Ramp, Requirement, Signature, Timestamp, Urgency, VersionScheme, VersionText,
};

/// A stream, its entries by version, ascending.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stream {
    /// The reference time: from the document, or the time of the import.
    pub written_at: Option<Timestamp>,
    /// All entries.
    pub entries: Vec<Entry>,
    /// The files of versions whose entries have no details.
    pub payloads: BTreeMap<VersionText, Vec<Artifact>>,
    /// What was ignored or rounded.
    pub warnings: Vec<String>,
    /// How versions are ordered.
    pub order: Order,
    /// Whether the format can express barriers and dead ends. If not, releases keep `required` and `dead_end`.
    pub has_barriers: bool,
    /// Settings for new objects.
    pub defaults: Defaults,
}

/// How versions are ordered. The planner only compares them, so any order can be mapped to dotted numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Order {
    /// They are dotted numbers.
    Dotted,
    /// An explicit rank for each version in the stream or the cohort.
    Ranked(BTreeMap<VersionText, DottedVersion>),
}

/// Settings for objects that the import creates. Existing objects keep theirs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Defaults {
    /// Version scheme of a new product, and the only one that an existing product may have.
    pub scheme: VersionScheme,
    /// Whether a new product accepts the groups that devices report.
    pub client_phased: bool,
    /// The cohort that a new cohort follows.
    pub follows: Option<CohortId>,
    /// Whether new rollouts complete automatically.
    pub auto_complete: bool,
    /// Whether interactive checks bypass the ramp of new rollouts.
    pub interactive_bypasses_phase: bool,
}

/// One version of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The version as written.
    pub text: VersionText,
    /// The version's sort key.
    pub version: DottedVersion,
    /// If set, no device may skip it. The text is the reason.
    pub barrier: Option<String>,
    /// If set, its devices get no further updates. The text is the reason.
    pub dead_end: Option<String>,
    /// Its rollout.
    pub rollout: Option<Rollout>,
    /// Release details; `None` if the format has none, which leaves those fields unchanged.
    pub details: Option<Details>,
}

/// Release fields other than the rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Details {
    /// The urgency.
    pub urgency: Urgency,
    /// The install mode.
    pub install_mode: InstallMode,
    /// Device requirements.
    pub requirement: Requirement,
    /// Files to fetch.
    pub artifacts: Vec<Artifact>,
    /// Signatures of these files.
    pub signatures: Vec<Signature>,
    /// The publication time in the feed.
    pub published_at: Option<Timestamp>,
    /// Release notes.
    pub notes: String,
    /// Versions that may update to it; by default all lower ones.
    pub version_requirement: Option<String>,
}

/// The rollout of a version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rollout {
    /// The document does not say. A new version is staged by its cohort's default, and any other is for all devices.
    Unstated,
    /// All devices.
    Full,
    /// No device before `origin`, then the ramp's share.
    Throttled {
        /// Beginning.
        origin: Timestamp,
        /// Growth.
        ramp: Ramp,
    },
}

impl Stream {
    /// The newest offered version.
    pub fn newest_offered(&self) -> Option<DottedVersion> {
        self.entries.iter().rfind(|entry| entry.is_offered()).map(|entry| entry.version)
    }

    /// The entry of a version.
    pub fn entry(&self, version: DottedVersion) -> Option<&Entry> {
        self.entries.binary_search_by_key(&version, |entry| entry.version).ok().map(|index| &self.entries[index])
    }

    /// The entry of the next lower version.
    pub fn entry_below(&self, version: DottedVersion) -> Option<&Entry> {
        self.entries[..self.entries.partition_point(|entry| entry.version < version)].last()
    }

    /// Whether a version is offered to all devices at the stream's reference time.
    pub fn is_full(&self, entry: &Entry) -> bool {
        entry.is_for_all_at_once() || self.written_at.is_some_and(|now| entry.is_full_at(now))
    }
}

impl Order {
    /// A version's sort key; `None` if it cannot be ordered.
    pub fn sort_key(&self, text: &VersionText) -> Option<DottedVersion> {
        match self {
            Self::Dotted => DottedVersion::parse(text.as_str()).ok(),
            Self::Ranked(ranks) => ranks.get(text).copied(),
        }
    }
}

impl Entry {
    /// True if it is offered to at least some devices.
    pub fn is_offered(&self) -> bool {
        self.dead_end.is_none() && (self.rollout.is_some() || self.barrier.is_some())
    }

    /// The ramp and its origin, if the entry is throttled. A barrier without a rollout is offered to all devices.
    pub fn throttle(&self) -> Option<(Timestamp, &Ramp)> {
        match &self.rollout {
            Some(Rollout::Throttled { origin, ramp }) => Some((*origin, ramp)),
            Some(Rollout::Unstated | Rollout::Full) | None => None,
        }
    }

    /// True if there is no ramp, or it has reached 100% at `now`.
    pub fn is_full_at(&self, now: Timestamp) -> bool {
        self.throttle().is_none_or(|(origin, ramp)| ramp.ends_with_everybody() && origin.plus(ramp.length()) <= now)
    }

    /// The release notes, or the reason of a barrier or dead end.
    pub fn notes(&self) -> &str {
        let details = self.details.as_ref().map(|details| details.notes.as_str());
        self.dead_end.as_deref().or(self.barrier.as_deref()).or(details).unwrap_or_default()
    }

    /// True if it is critical for all devices.
    pub fn is_critical(&self) -> bool {
        self.details.as_ref().is_some_and(|details| details.urgency == Urgency::Critical)
    }

    /// True if it has no ramp, or bypasses it.
    fn is_for_all_at_once(&self) -> bool {
        self.throttle().is_none() || self.is_critical()
    }
}
