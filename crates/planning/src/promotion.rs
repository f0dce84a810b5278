//! Promotion by deploying the files of a version again. Unlike the copy of one release, that can reach environments and all boards.

use tidegate_model::{Catalog, CohortId, InstallMode, Invalid, Release, RolloutState};

use crate::deployment::NewRelease;
use crate::{graph, staging};

/// The request that gives the releases of one version to `to`: a cohort, or attributes such as `env=prod`.
pub fn deployment(catalog: &Catalog, releases: &[&Release], to: &str) -> Result<NewRelease, Invalid> {
    let healthy = Vec::from_iter(releases.iter().filter(|release| is_promotable(release)));
    let version = healthy.first().and_then(|first| Some((first, graph::version_of(catalog, first)?)));
    let (first, version) = version.ok_or_else(|| Invalid::new("version", "", "has no release that is on offer"))?;
    let bundles = healthy.iter().filter_map(|release| catalog.bundles().get(&release.bundle));
    let files = bundles.flat_map(|bundle| &bundle.body.artifacts).filter(|file| file.base_sha256.is_none()).cloned().collect();
    let mut wanted = NewRelease::new(first.product.clone(), version.as_str(), files);
    (wanted.notes, wanted.ask) = (first.notes.clone(), matches!(first.install_mode, InstallMode::Ask { .. }));
    if to.contains('=') {
        wanted.selector = staging::parse_selector(&[to.to_owned()]).map_err(|invalid| invalid.at("selector"))?;
    } else {
        wanted.cohort = Some(CohortId::new(to).map_err(|invalid| invalid.at("selector"))?);
    }
    Ok(wanted)
}

/// Whether neither an operator nor a gate has stopped it.
pub fn is_promotable(release: &Release) -> bool {
    matches!(release.rollout.state, RolloutState::Active | RolloutState::Completed) && !release.disabled
}
