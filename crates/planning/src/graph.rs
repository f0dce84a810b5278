//! Queries on the release graphs of one product.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_eligibility::copies_of_paused;
use tidegate_eligibility::targets::can_revert_to;
use tidegate_machine::rollback::{Refusal, last_healthy, require_way_back};
use tidegate_machine::stages::is_unconstrained;
use tidegate_machine::version_order::{is_above, lowest_above};
use tidegate_model::hardware::parameter;
use tidegate_model::{
    Artifact, Bundle, BundleState, Catalog, CohortId, Created, Release, ReleaseId, ReleaseSpec, RolloutState, Stored, Timestamp,
    VersionText, board, is_recalled, policy_of, version_of,
};

use crate::release::Target;

/// The published releases of the target cohort.
pub fn published<'c>(catalog: &'c Catalog, target: &Target) -> Vec<&'c Release> {
    let releases = catalog.releases().values().map(|stored| &stored.body);
    releases.filter(|release| release.linked && release.product == target.product && release.cohort == target.cohort).collect()
}

/// The releases above `version` that are recalled or about to be `superseded`, but not withdrawn. Their devices stay on them.
pub fn abandoned_above<'c>(
    catalog: &'c Catalog,
    target: &Target,
    version: &VersionText,
    superseded: Option<&Release>,
) -> Vec<&'c Release> {
    let mut releases = published(catalog, target);
    releases.retain(|release| is_recalled(catalog, &release.bundle) || superseded.is_some_and(|other| other.id == release.id));
    releases.retain(|release| {
        release.rollout.state != RolloutState::RolledBack && is_above(catalog, target.scheme, release, version)
    });
    releases
}

/// The latest release of the target cohort.
pub fn latest<'c>(catalog: &'c Catalog, target: &Target) -> Option<&'c Release> {
    published(catalog, target).into_iter().find(|release| release.next.is_none())
}

/// The latest release of the target cohort, if it still limits its rollout. A new one must supersede it.
pub fn constrained_latest<'c>(catalog: &'c Catalog, target: &Target, now: Timestamp) -> Option<&'c Release> {
    latest(catalog, target).filter(|latest| !is_unconstrained(latest, &policy_of(catalog, &latest.id), now))
}

/// The release with the lowest version above `version` that is not withdrawn, recalled or `superseded`. If `version` became the latest
/// release, devices would stop at it and never get that one.
pub fn higher<'c>(
    catalog: &'c Catalog,
    target: &Target,
    version: &VersionText,
    superseded: Option<&Release>,
) -> Option<&'c Release> {
    lowest_above(catalog, target.scheme, live(catalog, target, superseded), version)
}

/// The oldest release with a later build than `files` for one of their boards, unless its version is below `version`. Devices refuse
/// an older build, so it orders versions whose text does not.
pub fn built_later<'c>(
    catalog: &'c Catalog,
    target: &Target,
    (version, files): (&VersionText, &[Artifact]),
    superseded: Option<&Release>,
) -> Option<&'c Release> {
    let built_at = |file: &Artifact| file.parameter(parameter::BUILT_AT)?.parse::<u64>().ok();
    let own = Vec::from_iter(files.iter().filter_map(|file| Some((file, built_at(file)?))));
    let lead = |other: &Artifact| {
        let mut rivals =
            own.iter().filter(|(file, _)| file.boards().any(|name| other.boards().any(|it| it.eq_ignore_ascii_case(name))));
        built_at(other).filter(|later| rivals.any(|(_, at)| at < later))
    };
    let is_below = |it: &Release| it.version.as_ref().is_some_and(|text| target.scheme.is_above(version.as_str(), text.as_str()));
    let later = live(catalog, target, superseded).filter(|it| !own.is_empty() && !is_below(it));
    let later = later.filter_map(|it| Some((catalog.bundles().get(&it.bundle)?.body.artifacts.iter().find_map(lead)?, it)));
    later.min_by_key(|(at, _)| *at).map(|(_, release)| release)
}

/// The published releases of all boards beside the target's, and of their parent. Empty unless the target is a board's cohort.
pub(crate) fn of_all_boards<'c>(catalog: &'c Catalog, target: &Target) -> Vec<&'c Stored<Release>> {
    let Some((parent, _)) = &target.board else { return Vec::new() };
    let is_beside = |it: &Release| board::without_board(catalog, &it.product, &it.cohort) == parent;
    let all = catalog.releases().values().map(|stored| &**stored);
    all.filter(|it| it.body.linked && it.body.product == target.product && is_beside(&it.body)).collect()
}

/// When each version got its first release. A board that is added later does not make a version newer.
pub(crate) fn first_created<'c>(catalog: &'c Catalog, releases: &[&'c Stored<Release>]) -> BTreeMap<&'c str, Created> {
    let mut first = BTreeMap::new();
    for (version, created) in releases.iter().filter_map(|it| Some((version_of(catalog, &it.body)?.as_str(), it.created))) {
        first.entry(version).and_modify(|at: &mut Created| *at = created.min(*at)).or_insert(created);
    }
    first
}

/// The board's first release whose version followed `version` on another board, if their texts have no order.
pub fn published_later<'c>(
    catalog: &'c Catalog,
    target: &Target,
    version: &VersionText,
    superseded: Option<&Release>,
) -> Option<&'c Release> {
    let first = first_created(catalog, &of_all_boards(catalog, target));
    let (own, has_order) = (*first.get(version.as_str())?, |text: &str| target.scheme.version(text).is_some());
    let later = live(catalog, target, superseded).filter_map(|it| {
        let text = version_of(catalog, it)?.as_str();
        Some((*first.get(text).filter(|at| **at > own && !(has_order(text) && has_order(version.as_str())))?, it))
    });
    later.min_by_key(|(at, _)| *at).map(|(_, release)| release)
}

/// The published releases that are not withdrawn, recalled or `superseded`.
fn live<'c>(catalog: &'c Catalog, target: &Target, superseded: Option<&Release>) -> impl Iterator<Item = &'c Release> + use<'c> {
    let mut releases = published(catalog, target);
    releases.retain(|it| it.rollout.state != RolloutState::RolledBack && !is_recalled(catalog, &it.bundle));
    releases.retain(|it| superseded.is_none_or(|other| other.id != it.id));
    releases.into_iter()
}

/// Places a draft on every path that leads to `next`, directly before it.
pub fn insert_before(catalog: &Catalog, next: &ReleaseId, draft: &mut ReleaseSpec) {
    let releases = catalog.releases().values().map(|stored| &stored.body);
    draft.previous = releases.filter(|release| release.next.as_ref() == Some(next)).map(|release| release.id.clone()).collect();
    draft.next = draft.previous.is_empty().then(|| next.clone());
}

/// The last release in a cohort's graph that is active or completed, enabled, and not a dead end.
pub fn latest_offered<'r>(releases: &'r [Release], cohort: &CohortId) -> Option<&'r Release> {
    let is_offered = |release: &&Release| {
        matches!(release.rollout.state, RolloutState::Active | RolloutState::Completed) && !release.disabled && !release.dead_end
    };
    let mut next: Option<&ReleaseId> = None;
    for _ in 0..releases.len() {
        let found =
            releases.iter().find(|release| release.cohort == *cohort && release.linked && release.next.as_ref() == next)?;
        if is_offered(&found) {
            return Some(found);
        }
        next = Some(&found.id);
    }
    None
}

/// For each cohort, the versions of the newest completed release and of the newest active one that are on offer. A release without a
/// gate stays active.
pub fn stable_versions(releases: &[Release], bundles: &[Bundle]) -> BTreeSet<String> {
    let bundles: BTreeMap<_, _> = bundles.iter().filter(|it| it.state == BundleState::Ready).map(|it| (&it.id, it)).collect();
    let is_completed = |release: &Release| release.rollout.state == RolloutState::Completed;
    let mut stable: Vec<_> = releases.iter().filter(|it| is_completed(it) || it.rollout.state == RolloutState::Active).collect();
    stable.retain(|release| !release.disabled && !release.dead_end && bundles.contains_key(&release.bundle));
    stable.sort_by_key(|release| release.rollout.activated_at);
    let newest: BTreeMap<_, _> = stable.into_iter().map(|it| ((&it.cohort, is_completed(it)), bundles[&it.bundle])).collect();
    newest.into_values().filter_map(|bundle| Some(bundle.version.as_ref()?.to_string())).collect()
}

/// The release that the devices of a withdrawn `release` go back to by default: its revert target while that can be offered, or else
/// the last healthy one.
///
/// # Errors
/// There is none, or no way back to a target that the operator has not chosen.
pub fn revert_to(catalog: &Catalog, release: &Release) -> Result<ReleaseId, Refusal> {
    let held_back: BTreeSet<ReleaseId> = copies_of_paused(catalog).into_values().flatten().collect();
    let stored = release.rollout.revert_to.as_ref().and_then(|id| catalog.releases().get(id)).map(|stored| &stored.body);
    let stored = stored.filter(|target| can_revert_to(catalog, target) && !held_back.contains(&target.id));
    let target = &stored.or_else(|| last_healthy(catalog, release)).ok_or(Refusal::NoTarget)?.id;
    if release.rollout.revert_to.as_ref() != Some(target) {
        require_way_back(catalog, release, target)?;
    }
    Ok(target.clone())
}

/// The nearest predecessor of `release` that is neither withdrawn nor disabled. Among equally near ones, the last published wins.
pub(crate) fn revert_target<'r>(releases: &'r [Release], release: &ReleaseId) -> Option<&'r ReleaseId> {
    let mut seen = BTreeSet::from([release]);
    let mut frontier = vec![release];
    while !frontier.is_empty() {
        let before: Vec<&Release> =
            releases.iter().filter(|other| other.next.as_ref().is_some_and(|next| frontier.contains(&next))).collect();
        let is_good = |release: &&&Release| release.rollout.state != RolloutState::RolledBack && !release.disabled;
        if let Some(found) = before.iter().filter(is_good).max_by_key(|release| release.rollout.activated_at) {
            return Some(&found.id);
        }
        frontier = before.iter().map(|release| &release.id).filter(|id| seen.insert(*id)).collect();
    }
    None
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::{BundleId, CatalogChange, Created, Object, Scheme, Stored};

    use super::*;
    use crate::fixtures::{Cluster, release, version, withdraw};

    #[test]
    fn a_hotfix_is_inserted_before_the_next_higher_version() {
        let mut cluster = Cluster::with_versions(&["1.0.0", "2.0.0", "3.0.0"]);
        let higher_than = |cluster: &Cluster, text| {
            higher(cluster.catalog(), &cluster.target(), &version(text), None).map(|release| release.id.to_string())
        };
        assert_eq!(higher_than(&cluster, "1.0.1").as_deref(), Some("web-2.0.0"));
        assert_eq!(higher_than(&cluster, "3.0.1"), None);
        let mut draft = ReleaseSpec::of(&release("hotfix", RolloutState::Draft, None));
        insert_before(cluster.catalog(), &ReleaseId::new("web-2.0.0").unwrap(), &mut draft);
        assert_eq!((draft.previous.iter().map(ReleaseId::as_str).collect::<Vec<_>>(), draft.next), (vec!["web-1.0.0"], None));
        cluster.transition("web-3.0.0", withdraw());
        assert_eq!(higher_than(&cluster, "2.0.1"), None, "a fix may follow a withdrawn release");
    }

    #[test]
    fn a_release_without_a_version_is_compared_by_its_bundle() {
        let cluster = Cluster::with_versions(&["2.0.0"]);
        let release = Release { version: None, ..published(cluster.catalog(), &cluster.target())[0].clone() };
        let above = |text| is_above(cluster.catalog(), Scheme::SemVer, &release, &version(text));
        assert_eq!(["1.0.1", "2.0.0", "2.0.1"].map(above), [true, false, false]);
    }

    #[test]
    fn a_revert_goes_to_a_release_that_is_on_offer() {
        let mut releases = [
            release("r0", RolloutState::Completed, Some("r1")),
            release("r1", RolloutState::Completed, Some("r2")),
            release("r2", RolloutState::Paused, Some("r3")),
            Release { bundle: BundleId::new("bad").unwrap(), ..release("r3", RolloutState::RolledBack, None) },
        ];
        let target = |releases: &[Release]| {
            let (mut catalog, created) = (Catalog::default(), Created { config_version: 1, seq: 0 });
            for release in releases {
                catalog.apply(&CatalogChange::Put(Object::Release(Stored { version: 1, created, body: release.clone() }.into())));
            }
            revert_to(&catalog, &releases[3]).unwrap().to_string()
        };
        assert_eq!(target(&releases), "r1");
        releases[3].rollout.revert_to = Some(releases[0].id.clone());
        assert_eq!(target(&releases), "r0", "an operator's choice stays");
        (releases[3].rollout.revert_to, releases[1].dead_end) = (Some(releases[1].id.clone()), true);
        assert_eq!(target(&releases), "r0");
    }

    #[test]
    fn withdrawn_and_disabled_releases_are_skipped() {
        let mut releases = [
            release("r1", RolloutState::Completed, Some("r2")),
            release("r2", RolloutState::RolledBack, Some("r3")),
            release("r3", RolloutState::Paused, None),
        ];
        let Release { id, cohort, .. } = releases[2].clone();
        assert_eq!(revert_target(&releases, &id).unwrap().as_str(), "r1");
        assert_eq!(latest_offered(&releases, &cohort).unwrap().id.as_str(), "r1");
        assert_eq!(latest_offered(&releases, &CohortId::new("beta").unwrap()), None);
        releases[0].disabled = true;
        assert_eq!((revert_target(&releases, &id), latest_offered(&releases, &cohort)), (None, None));
    }
}
