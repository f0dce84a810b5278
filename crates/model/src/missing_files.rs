//! The hold that keeps a bundle from devices while the cluster has lost one of its files.
//!
//! It is an ordinary freeze that is limited to the bundle, so every released node, edge and SDK obeys it. Only its id is special.

use crate::bundle::{Artifact, Bundle, BundleState};
use crate::catalog::Catalog;
use crate::digest::Digest;
use crate::ids::{BundleId, HoldId};

/// The id of a bundle's hold. It is derived from a hash, because a bundle id may already have the maximum length.
#[must_use]
pub fn hold_id(bundle: &BundleId) -> HoldId {
    let hash = Digest::of("missing-files", bundle.as_str().as_bytes()).to_string();
    HoldId::new(&format!("missing-files-{}", &hash[..24])).expect("letters, digits and dashes, 38 of them")
}

/// Whether a bundle is held because a file is missing.
#[must_use]
pub fn is_held(catalog: &Catalog, bundle: &BundleId) -> bool {
    catalog.holds().get(&hold_id(bundle)).is_some()
}

/// The files that the cluster must have to offer a bundle. Deltas are optional: devices fall back to the full file.
pub fn required(bundle: &Bundle) -> impl Iterator<Item = &Artifact> {
    let is_ready = bundle.state == BundleState::Ready;
    bundle.artifacts.iter().filter(move |artifact| is_ready && artifact.is_hosted() && artifact.base_sha256.is_none())
}

/// All bundles that are held.
pub fn held(catalog: &Catalog) -> impl Iterator<Item = &Bundle> {
    let bundles = catalog.bundles().values().map(|stored| &stored.body);
    bundles.filter(|bundle| bundle.artifacts.iter().any(Artifact::is_hosted) && is_held(catalog, &bundle.id))
}
