//! Decides what a pause stops.

use std::collections::BTreeSet;

use tidegate_eligibility::copies;
use tidegate_machine::environments;
use tidegate_model::{Catalog, Invalid, Release, RolloutState, StageState, board, continuous};

use super::Selection;

/// The releases that a pause is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pause<'c> {
    /// Those that it stops, or that are stopped already.
    pub releases: Vec<&'c Release>,
    /// The finished ones that stay on offer, because a rollback of the others can lead to their copies.
    pub ways_back: Vec<&'c Release>,
}

impl Selection {
    /// With a version, its releases. Otherwise every unfinished rollout in the scope, and the latest release of each cohort and board.
    pub fn to_pause<'c>(&self, catalog: &'c Catalog, board: Option<&str>) -> Result<Pause<'c>, Invalid> {
        let named = self.find(catalog, board, Some(RolloutState::Active))?.releases;
        if self.version.is_some() {
            return Ok(Pause { releases: named, ways_back: Vec::new() });
        }
        let mut all = Vec::from_iter(self.in_scope(catalog, board, &named));
        let earlier = BTreeSet::from_iter(all.iter().copied().filter(|it| it.next.is_some()).map(|it| &it.id));
        all.retain(|it| it.next.is_none() || continuous::has_stages(catalog, it) && !is_finished(it));
        let is_way_back = |it: &Release| is_finished(it) && copies(catalog, &it.id).iter().any(|id| earlier.contains(id));
        let (ways_back, mut releases): (Vec<_>, Vec<_>) = all.into_iter().partition(|it| is_way_back(it));
        // A pause stops the copies of a release too.
        let stopped = BTreeSet::from_iter(releases.iter().flat_map(|it| copies(catalog, &it.id)));
        releases.retain(|it| !stopped.contains(&it.id));
        Ok(Pause { releases, ways_back: super::boards::to_pause(ways_back) })
    }

    /// The published releases of the environment, cohort or board. `named` are the newest of them.
    pub(super) fn in_scope<'c>(
        &self,
        catalog: &'c Catalog,
        board: Option<&str>,
        named: &[&Release],
    ) -> impl Iterator<Item = &'c Release> {
        let cohort = self.cohort.clone().or_else(|| self.cohort_of_environment(catalog));
        let is_in_scope = move |it: &&Release| {
            let parent = board::without_board(catalog, &it.product, &it.cohort);
            let is_for = |name: &String| environments::of_release(catalog, it).is_none_or(|own| own.contains(name));
            cohort.iter().all(|cohort| cohort == parent || *cohort == it.cohort)
                && (board.is_none() || named.iter().any(|own| own.cohort == it.cohort))
                && (self.environment.iter().all(is_for) || named.contains(it))
        };
        let all = catalog.releases().values().map(|stored| &stored.body);
        all.filter(|it| it.linked && it.product == self.product).filter(is_in_scope)
    }
}

fn is_finished(Release { rollout, .. }: &Release) -> bool {
    rollout.was_completed || rollout.stage_state == StageState::Passed
}
