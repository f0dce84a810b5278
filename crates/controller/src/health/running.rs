//! Which releases devices run.

use tidegate_model::{Catalog, ProductId, Release, ReleaseId, Timestamp};

use super::{Health, VersionChange};

/// The installed software as reported by a device, unvalidated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReportedRelease<'a> {
    /// A release.
    pub release: &'a str,
    /// A bundle.
    pub bundle: &'a str,
    /// A version.
    pub version: &'a str,
}

impl ReportedRelease<'_> {
    /// Resolves by release id, else to the newest release of the bundle, else to the only release of the version.
    #[must_use]
    pub fn find(self, catalog: &Catalog, product: &ProductId) -> Option<ReleaseId> {
        let named = catalog.releases().get(self.release).map(|stored| &stored.body);
        if let Some(release) = named.filter(|release| release.product == *product) {
            return Some(release.id.clone());
        }
        let of_product = || catalog.releases().values().filter(|stored| stored.body.product == *product && stored.body.linked);
        if !self.bundle.is_empty() {
            let of_bundle = of_product().filter(|stored| stored.body.bundle.as_str() == self.bundle);
            return of_bundle.max_by_key(|stored| stored.created).map(|stored| stored.body.id.clone());
        }
        let mut of_version = of_product().filter(|stored| has_version(catalog, &stored.body, self.version));
        of_version.next().filter(|_| !self.version.is_empty() && of_version.next().is_none()).map(|stored| stored.body.id.clone())
    }
}

fn has_version(catalog: &Catalog, release: &Release, version: &str) -> bool {
    let of_bundle = || catalog.bundles().get(&release.bundle).and_then(|stored| stored.body.version.as_ref());
    release.version.as_ref().or_else(of_bundle).is_some_and(|own| own.as_str() == version)
}

impl Health {
    /// How many seen devices run each release; `None` for those that have not reported one.
    pub(crate) fn current_versions<'a>(&'a self, product: &'a ProductId) -> impl Iterator<Item = (Option<&'a ReleaseId>, u64)> {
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
