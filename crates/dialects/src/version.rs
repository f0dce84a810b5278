//! Looks up the version that clients know a release by.

use tidegate_model::{Catalog, VersionText};

/// The version of a release, else of its bundle, else of `bundle`. Either id may be empty or unknown.
#[must_use]
pub fn version_of<'c>(catalog: &'c Catalog, release: &str, bundle: &str) -> Option<&'c str> {
    let release = catalog.releases().get(release).map(|stored| &stored.body);
    let bundle = catalog.bundles().get(release.map_or(bundle, |release| release.bundle.as_str()));
    release.and_then(|release| release.version.as_ref()).or_else(|| bundle?.body.version.as_ref()).map(VersionText::as_str)
}
