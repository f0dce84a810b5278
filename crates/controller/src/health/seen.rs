//! What is stored of a device's sightings.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_model::{ReleaseId, Timestamp};

use crate::event::Sighting;
use crate::limits;

/// What is known of a device because it was seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Seen {
    /// When, last.
    pub(crate) at: Timestamp,
    /// What it said of itself.
    pub(crate) facts: Arc<SeenFacts>,
    /// The release that it runs, as far as it has said.
    pub(crate) runs: Option<ReleaseId>,
    /// The release that it was offered last.
    pub(crate) offered: Option<ReleaseId>,
}

/// What a device said of itself.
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
