//! What is stored of a device's sightings.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_model::{ReleaseId, Timestamp};

use crate::event::Sighting;
use crate::limits;

/// The latest sighting of a device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// When it was last seen.
    pub at: Timestamp,
    /// What it reported then.
    pub facts: Arc<SeenFacts>,
    /// The installed release, if reported.
    pub runs: Option<ReleaseId>,
    /// The release that it was offered last.
    pub offered: Option<ReleaseId>,
    /// When that release was first offered; absent in older stored formats.
    pub offered_at: Option<Timestamp>,
    /// Its last crash that counted in the comparison between releases.
    pub crashed_at: Option<Timestamp>,
}

impl Seen {
    /// When it was first offered the release, if that was its last offer.
    pub(crate) fn offer_of(&self, release: &ReleaseId) -> Option<Timestamp> {
        (self.offered.as_ref() == Some(release)).then(|| self.offered_at.unwrap_or(self.at))
    }
}

/// Reported attributes and tags.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SeenFacts {
    /// Attributes, ordered by name.
    pub attributes: Vec<(String, String)>,
    /// Tags.
    pub tags: BTreeSet<String>,
}

impl SeenFacts {
    /// Whether they equal [`Self::of`] the sighting.
    pub(super) fn are_those_of(&self, sighting: &Sighting) -> bool {
        let attributes = self.attributes.iter().map(|(name, value)| (name, value));
        attributes.eq(sighting.attributes.iter().take(limits::SIGHTED_FACTS_MAX))
            && self.tags.iter().eq(sighting.tags.iter().take(limits::SIGHTED_FACTS_MAX))
    }

    pub(super) fn of(sighting: &Sighting) -> Self {
        let attributes = sighting.attributes.iter().take(limits::SIGHTED_FACTS_MAX);
        Self {
            attributes: attributes.map(|(name, value)| (name.clone(), value.clone())).collect(),
            tags: sighting.tags.iter().take(limits::SIGHTED_FACTS_MAX).cloned().collect(),
        }
    }
}
