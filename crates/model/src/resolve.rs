//! Resolves what a release refers to: its version, files, policy and stage.

use std::borrow::Cow;

use crate::{Artifact, BundleId, BundleState, Catalog, Policy, Release, ReleaseId, Stage, VersionText};

/// The version of a release, or else that of its bundle.
#[must_use]
pub fn version_of<'c>(catalog: &'c Catalog, release: &'c Release) -> Option<&'c VersionText> {
    release.version.as_ref().or_else(|| catalog.bundles().get(&release.bundle)?.body.version.as_ref())
}

/// The policy of a release, or the implicit one.
#[must_use]
pub fn policy_of<'c>(catalog: &'c Catalog, release: &ReleaseId) -> Cow<'c, Policy> {
    catalog.policies().get(release).map_or_else(|| Cow::Owned(Policy::implicit(release.clone())), |it| Cow::Borrowed(&it.body))
}

/// The current stage of a release that has a policy of its own.
#[must_use]
pub fn stage_of<'c>(catalog: &'c Catalog, release: &Release) -> Option<&'c Stage> {
    catalog.policies().get(&release.id)?.body.stages.get(release.rollout.stage_index as usize)
}

/// Whether a bundle is recalled.
#[must_use]
pub fn is_recalled(catalog: &Catalog, bundle: &BundleId) -> bool {
    catalog.bundles().get(bundle).is_some_and(|stored| stored.body.state == BundleState::Recalled)
}

/// The artifacts that are not deltas.
pub fn full_files(artifacts: &[Artifact]) -> impl Iterator<Item = &Artifact> {
    artifacts.iter().filter(|file| file.base_sha256.is_none())
}
