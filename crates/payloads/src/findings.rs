//! Which files the leader has found missing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidegate_controller::FilePresence;
use tidegate_model::Artifact;
use tidegate_store::ContentId;

use crate::inventory::Inventory;

/// What this node has found out since it became the leader.
#[derive(Default)]
pub(crate) struct Findings {
    pub(crate) presence: BTreeMap<ContentId, FilePresence>,
    /// Per file, the pieces that a node could not read from the bucket. They may have the right size and the wrong content.
    pub(crate) suspects: BTreeMap<ContentId, BTreeSet<ContentId>>,
    /// The result of the last scan.
    pub(crate) inventory: Arc<Inventory>,
}

impl Findings {
    pub(crate) fn presence_of(&self, artifact: &Artifact) -> Option<FilePresence> {
        self.presence.get(&ContentId::parse(&artifact.sha256).filter(|_| artifact.is_hosted())?).copied()
    }

    pub(crate) fn is_missing(&self, file: ContentId) -> bool {
        self.presence.get(&file) == Some(&FilePresence::Missing)
    }
}
