//! Decides what a pause stops if the latest releases of several cohorts match.

use tidegate_model::{Catalog, Release, RolloutState, StageState};

/// The releases that a pause stops without asking; none if the operator must choose.
///
/// A stop must not wait for a choice, so these are all that are in progress. An older version is not if it has passed its last gate,
/// or if devices are being rolled back to it.
pub fn to_pause<'r>(catalog: &Catalog, found: &[&'r Release]) -> Vec<&'r Release> {
    let uploaded = |release: &Release| catalog.bundles().get(&release.bundle).map(|bundle| bundle.created);
    let newest = found.iter().copied().map(uploaded).max().flatten();
    let is_in_progress = |it: &&Release| {
        matches!(it.rollout.state, RolloutState::Active | RolloutState::Paused)
            && (uploaded(it) == newest || it.rollout.stage_state != StageState::Passed && returning_to(catalog, it).is_none())
    };
    let open = Vec::from_iter(found.iter().copied().filter(is_in_progress));
    let offered = Vec::from_iter(found.iter().copied().filter(|it| it.rollout.state != RolloutState::RolledBack));
    match offered[..] {
        // The other cohorts have withdrawn this version already.
        [last] if found.iter().all(|it| it.bundle == last.bundle) => offered,
        _ => open,
    }
}

/// The latest release of a cohort, if its devices are sent back to this release or to a copy of it.
pub fn returning_to<'c>(catalog: &'c Catalog, target: &Release) -> Option<&'c Release> {
    let copies = tidegate_eligibility::copies(catalog, &target.id);
    let mut latest = catalog.releases().values().map(|stored| &stored.body).filter(|it| it.next.is_none());
    latest.find(|it| it.rollout.revert_to.as_ref().is_some_and(|to| *to == target.id || copies.contains(to)))
}
