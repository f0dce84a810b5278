//! Which releases devices run.

use tidegate_model::{ProductId, ReleaseId, Timestamp};

use crate::{FleetState, VersionChange};

impl FleetState {
    /// How many seen devices run each release; `None` for those that have not reported one.
    pub fn current_versions<'a>(&'a self, product: &'a ProductId) -> impl Iterator<Item = (Option<&'a ReleaseId>, u64)> {
        self.versions.current(product)
    }

    /// Devices per release: the counts at `since`, and each hourly change after it.
    #[must_use]
    pub fn past_versions(&self, product: &ProductId, since: Timestamp) -> Vec<VersionChange> {
        let mut changes: Vec<VersionChange> = Vec::new();
        for change in self.versions.changes().filter(|change| change.product == *product) {
            // The previous count was superseded before `since`.
            if changes.last().is_some_and(|last| last.runs == change.runs && change.at() <= since) {
                changes.pop();
            }
            changes.push(change);
        }
        changes
    }
}
