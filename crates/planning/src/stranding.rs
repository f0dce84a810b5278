//! Finds the versions that could reach the later releases of a cohort only through a release that is now recalled.

use std::iter::once;

use tidegate_eligibility::counts_as_required;
use tidegate_eligibility::targets::can_revert_to;
use tidegate_model::continuous::successors;
use tidegate_model::{Catalog, Release, RolloutState, Scheme, Version, VersionText, version_of};

/// Versions whose upgrade path is followed. Those that a later release accepts directly do not count.
const VERSIONS_MAX: usize = 64;
/// These stand for the devices that are older than every release. Each scheme reads one of them.
const LOWEST_VERSIONS: [&str; 2] = ["0.0.0", "0"];

/// One such version, if there is any.
pub(crate) fn stranded_version(catalog: &Catalog, recalled: &Release) -> Option<VersionText> {
    let scheme = catalog.products().get(&recalled.product)?.body.scheme();
    let paths = Paths { catalog, scheme, recalled };
    let later = Vec::from_iter(successors(catalog, recalled).filter(|it| can_revert_to(catalog, it)));
    if later.is_empty() || recalled.rollout.state == RolloutState::RolledBack {
        return None;
    }
    let cohort = || {
        let releases = catalog.releases().values().map(|stored| &stored.body);
        releases.filter(|it| it.linked && (&it.product, &it.cohort) == (&recalled.product, &recalled.cohort))
    };
    let of_releases = cohort().filter_map(|it| {
        let text = version_of(catalog, it)?;
        Some((text.clone(), scheme.version(text.as_str())?, &catalog.releases().get(it.next.as_ref()?)?.body))
    });
    let lowest = LOWEST_VERSIONS.into_iter().find_map(|text| {
        let version = scheme.version(text)?;
        let entries = cohort().filter(|it| it.version_requirement.is_some() && paths.accepts(it, &version));
        let entries = entries.filter_map(|it| Some((paths.version_of(it)?, it)));
        let (_, entry) = entries.reduce(|lowest, other| if other.0.is_below(&lowest.0) { other } else { lowest })?;
        Some((VersionText::new(text).ok()?, version, entry))
    });
    let needs_step =
        |version: &Version| paths.accepts(recalled, version) && !later.iter().rev().any(|it| paths.accepts(it, version));
    let mut candidates = of_releases.chain(lowest).filter(|(_, version, _)| needs_step(version)).take(VERSIONS_MAX);
    let (text, ..) = candidates.find(|(_, version, first)| {
        let path = Vec::from_iter(once(*first).chain(successors(catalog, first)));
        paths.gets_past(version.clone(), &path, true) && !paths.gets_past(version.clone(), &path, false)
    })?;
    Some(text)
}

struct Paths<'a> {
    catalog: &'a Catalog,
    scheme: Scheme,
    recalled: &'a Release,
}

impl Paths<'_> {
    /// Whether a device gets from `version` to a release after the recalled one, if it always takes the last release that accepts it.
    fn gets_past(&self, mut version: Version, mut path: &[&Release], may_use_recalled: bool) -> bool {
        let Some(ahead) = path.iter().rev().position(|it| it.id == self.recalled.id) else { return false };
        let is_usable = |it: &Release| can_revert_to(self.catalog, it) || may_use_recalled && it.id == self.recalled.id;
        loop {
            let end = path.iter().position(|it| counts_as_required(it)).map_or(path.len(), |required| required + 1);
            let Some(step) = path[..end].iter().rposition(|it| is_usable(it) && self.accepts(it, &version)) else { return false };
            version = self.version_of(path[step]).unwrap_or(version);
            path = &path[step + 1..];
            if path.len() < ahead {
                return true;
            }
        }
    }

    fn accepts(&self, release: &Release, version: &Version) -> bool {
        let accepts = |text| self.scheme.requirement(text).is_ok_and(|requirement| requirement.accepts(version));
        release.version_requirement.as_deref().is_none_or(accepts)
    }

    fn version_of(&self, release: &Release) -> Option<Version> {
        self.scheme.version(version_of(self.catalog, release)?.as_str())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::fixtures::Cluster;

    /// Recalls one of these versions, which have these requirements. The answer must match what devices are then offered.
    fn stranded(releases: &[(&str, &str)], recalled: &str) -> Option<String> {
        let mut cluster = Cluster::with_versions(&Vec::from_iter(releases.iter().map(|(version, _)| *version)));
        for (version, requirement) in releases {
            let shared = format!("id: web-{version}, product: web, version: {version}");
            cluster.apply(&format!(
                "{{kind: release, {shared}, cohort: stable, bundle: web-{version}, version_requirement: '{requirement}'}}"
            ));
        }
        cluster.apply(&format!("{{kind: bundle, id: web-{recalled}, product: web, version: {recalled}, recalled: true}}"));
        let release = &cluster.catalog().releases()[format!("web-{recalled}").as_str()].body;
        let stranded = stranded_version(cluster.catalog(), release)?.to_string();
        assert_eq!(cluster.offer("m1", "prod", &stranded), "-");
        Some(stranded)
    }

    #[test]
    fn only_the_recall_of_the_last_step_to_later_releases_strands_devices() {
        let (first, step, spare, last) =
            (("1.0.0", "<1.0.0"), ("2.0.0", "<2.0.0"), ("2.1.0", "<2.1.0"), ("3.0.0", ">=2.0.0, <3.0.0"));
        assert_eq!(stranded(&[first, step, last], "2.0.0").as_deref(), Some("1.0.0"));
        assert_eq!(stranded(&[step, last], "2.0.0").as_deref(), Some("0.0.0"), "older releases may have been deleted");
        for recalled in ["1.0.0", "2.0.0", "2.1.0", "3.0.0"] {
            assert_eq!(stranded(&[first, step, spare, last], recalled), None, "{recalled}");
        }
        assert_eq!(stranded(&[first, step, ("3.0.0", "<3.0.0")], "2.0.0"), None);
    }
}
