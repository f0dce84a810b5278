//! Decides what a pause stops if the latest releases of several cohorts match.

use std::collections::BTreeSet;

use tidegate_model::{Catalog, Invalid, Release, RolloutState, StageState, board};

use super::Selection;

impl Selection {
    /// The releases that a pause names, and the others that match but stay on offer.
    pub fn to_pause<'c>(
        &self,
        catalog: &'c Catalog,
        board: Option<&str>,
    ) -> Result<(Vec<&'c Release>, Vec<&'c Release>), Invalid> {
        let of_boards = |selection: &Self| selection.resolve_boards(catalog, board, Some(RolloutState::Active));
        let named = of_boards(self).and_then(|found| found.map_or_else(|| self.resolve(catalog).map(|one| vec![one]), Ok));
        if named.is_ok() || self.cohort.is_some() || self.environment.is_some() {
            return Ok((named?, Vec::new()));
        }
        let found = if of_boards(self).is_ok() {
            self.matches(catalog)?
        } else {
            let own = catalog.releases().values().map(|stored| &stored.body).filter(|it| it.product == self.product);
            let cohorts = BTreeSet::from_iter(own.map(|it| board::without_board(catalog, &self.product, &it.cohort)));
            let each = cohorts.into_iter().map(|cohort| Self { cohort: Some(cohort.clone()), ..self.clone() });
            let mut found =
                Vec::from_iter(each.filter_map(|one| of_boards(&one).ok()?.or_else(|| one.matches(catalog).ok())).flatten());
            // Whatever stops a release stops its copies too.
            let copies = BTreeSet::from_iter(found.iter().flat_map(|it| tidegate_eligibility::copies(catalog, &it.id)));
            found.retain(|it| !copies.contains(&it.id));
            found
        };
        match in_progress(catalog, &found) {
            open if open.is_empty() => named.map(|named| (named, Vec::new())),
            open => Ok((open.clone(), super::boards::to_pause(found).into_iter().filter(|it| !open.contains(it)).collect())),
        }
    }
}

/// The releases that a pause stops without asking; none if the operator must choose.
///
/// A stop must not wait for a choice, so these are all that are in progress. An older version is not if it has passed its last gate,
/// or if devices are being rolled back to it.
fn in_progress<'r>(catalog: &Catalog, found: &[&'r Release]) -> Vec<&'r Release> {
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
