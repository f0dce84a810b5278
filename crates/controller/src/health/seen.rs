//! What is stored of a device's sightings.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_model::{ReleaseId, Timestamp};

use crate::event::Sighting;
use crate::limits;

/// The latest sighting of a device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Seen {
    pub(crate) at: Timestamp,
    pub(crate) facts: Arc<SeenFacts>,
    /// The installed release, if reported.
    pub(crate) runs: Option<ReleaseId>,
    /// The release that it was offered last.
    pub(crate) offered: Option<ReleaseId>,
    /// When that release was first offered; absent in older stored formats.
    pub(crate) offered_at: Option<Timestamp>,
    /// Its last crash that counted in the comparison between releases.
    pub(crate) crashed_at: Option<Timestamp>,
}

impl Seen {
    /// When it was first offered the release, if that was its last offer.
    pub(crate) fn offer_of(&self, release: &ReleaseId) -> Option<Timestamp> {
        (self.offered.as_ref() == Some(release)).then(|| self.offered_at.unwrap_or(self.at))
    }
}

/// Reported attributes and tags.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SeenFacts {
    pub(crate) attributes: Vec<(String, String)>,
    pub(crate) tags: BTreeSet<String>,
}

impl SeenFacts {
    pub(super) fn of(sighting: &Sighting) -> Self {
        let attributes = sighting.attributes.iter().take(limits::SIGHTED_FACTS_MAX);
        Self {
            attributes: attributes.map(|(name, value)| (name.clone(), value.clone())).collect(),
            tags: sighting.tags.iter().take(limits::SIGHTED_FACTS_MAX).cloned().collect(),
        }
    }
}
