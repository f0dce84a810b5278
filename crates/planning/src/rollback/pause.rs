//! Decides what a pause stops.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_eligibility::copies;
use tidegate_machine::environments;
use tidegate_machine::limits::BATCH_MAX;
use tidegate_model::{
    Catalog, Command, Invalid, Release, RolloutState, StageState, Transition, Verb, abridged, board, continuous,
};

use super::{Selection, cohorts};
use crate::promotion::is_promotable;

/// Releases that a notice names. The others are counted.
const NAMED_MAX: usize = 5;

/// The releases that a pause is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pause<'c> {
    /// Those that it stops, or that are stopped already.
    pub releases: Vec<&'c Release>,
    /// The finished ones that stay on offer, because a rollback of the others can lead to them or to their copies.
    pub ways_back: Vec<&'c Release>,
}

impl Pause<'_> {
    /// The writes that stop those of the releases which are not stopped yet.
    pub fn commands(&self, reason: Option<&str>) -> Vec<Command> {
        let step = |it: &&Release| {
            Command::Transition(Transition { reason: reason.map(str::to_owned), ..Transition::new(it.id.clone(), Verb::Pause) })
        };
        let steps = Vec::from_iter(self.releases.iter().filter(|it| is_live(it)).map(step));
        steps
            .chunks(BATCH_MAX)
            .map(|steps| if let [one] = steps { one.clone() } else { Command::Batch(steps.to_vec()) })
            .collect()
    }

    /// The releases that it stops beyond its environment, the rollbacks that it interrupts, and those that it leaves in effect or possible.
    pub fn notices(&self, catalog: &Catalog, scope: &Selection) -> Vec<String> {
        let is_shared = |release: &Release, name: &str| {
            let own = copies(catalog, &release.id).into_iter().filter_map(|id| Some(&catalog.releases().get(&id)?.body));
            own.chain([release]).any(|it| environments::is_shared(catalog, it, name))
        };
        let shared = self.releases.iter().filter(|it| scope.environment.as_ref().is_some_and(|name| is_shared(it, name)));
        let shared = shared.map(|it| format!("warning: {} is for other environments too, and is paused for all of them", it.id));
        let (returning, interrupted): (Vec<_>, Vec<_>) =
            self.releases.iter().filter_map(|it| Some((&cohorts::returning_to(catalog, it)?.id, &it.id))).unzip();
        let waiting = (!returning.is_empty()).then(|| {
            let [returning, interrupted] = [returning, interrupted].map(|ids| abridged(ids.iter(), NAMED_MAX).to_string());
            format!("warning: the rollback of {returning} waits until you resume {interrupted}")
        });
        let is_meant = |it: &&Release| {
            let cohort = board::without_board(catalog, &it.product, &it.cohort);
            it.product == scope.product && scope.version.is_none() && scope.cohort.iter().all(|own| own == cohort)
        };
        let named = self.releases.iter().filter_map(|it| Some(&catalog.releases().get(it.rollout.revert_to.as_ref()?)?.body));
        let targets = cohorts::targets(catalog).filter(is_meant).chain(named);
        let targets = targets.filter(|it| is_promotable(it) && !self.releases.contains(it));
        let in_effect = BTreeSet::from_iter(targets.map(|it| cohorts::flags(catalog, it)));
        let possible = BTreeMap::from_iter(self.ways_back.iter().map(|it| (cohorts::flags(catalog, it), &it.id)));
        let possible = possible.into_iter().filter(|(flags, _)| !in_effect.contains(flags)).map(|(flags, id)| {
            format!("{id} stays on offer, because a rollback can lead to it; to stop that release too: tidegate pause {flags}")
        });
        let continuing =
            in_effect.iter().map(|flags| format!("a rollback is still in effect; to interrupt it: tidegate pause {flags}"));
        shared.chain(waiting).chain(continuing).chain(possible).collect()
    }
}

impl Selection {
    /// With a version, its releases. Otherwise every unfinished rollout in the scope, and the latest release of each cohort, environment and board.
    pub fn to_pause<'c>(&self, catalog: &'c Catalog, board: Option<&str>) -> Result<Pause<'c>, Invalid> {
        let named = self.find(catalog, board, Some(RolloutState::Active))?.releases;
        if self.version.is_some() {
            return Ok(Pause { releases: named, ways_back: Vec::new() });
        }
        let mut all = Vec::from_iter(self.in_scope(catalog, board, &named));
        let earlier = BTreeSet::from_iter(all.iter().copied().filter(|it| it.next.is_some()).map(|it| &it.id));
        all.retain(|it| {
            it.next.is_none()
                || named.contains(it)
                || continuous::has_stages(catalog, it) && (!is_finished(it) || latest_in(catalog, it).any(|is_latest| is_latest))
        });
        let is_behind =
            |it: &Release| it.next.is_some() && !named.contains(&it) && !latest_in(catalog, it).all(|is_latest| is_latest);
        let is_way_back =
            |it: &Release| is_finished(it) && (is_behind(it) || copies(catalog, &it.id).iter().any(|id| earlier.contains(id)));
        let (ways_back, mut releases): (Vec<_>, Vec<_>) = all.into_iter().partition(|it| is_way_back(it));
        // A pause stops the copies of a release too.
        let stopped = BTreeSet::from_iter(releases.iter().flat_map(|it| copies(catalog, &it.id)));
        releases.retain(|it| !stopped.contains(&it.id));
        Ok(Pause { releases, ways_back: ways_back.into_iter().filter(|it| is_live(it)).collect() })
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
            cohort.iter().all(|cohort| cohort == parent || *cohort == it.cohort)
                && (board.is_none() || named.iter().any(|own| own.cohort == it.cohort))
                && (self.environment.iter().all(|name| super::is_for(catalog, it, name)) || named.contains(it))
        };
        let all = catalog.releases().values().map(|stored| &stored.body);
        all.filter(|it| it.linked && it.product == self.product).filter(is_in_scope)
    }
}

/// For each environment of a release, whether it is the latest there, so that no rollback there leads to it.
fn latest_in<'a>(catalog: &'a Catalog, release: &'a Release) -> impl Iterator<Item = bool> + 'a {
    let names = environments::of_release(catalog, release).into_iter().flatten();
    names.map(|name| super::is_latest(catalog, release, Some(&name)))
}

fn is_live(release: &Release) -> bool {
    matches!(release.rollout.state, RolloutState::Active | RolloutState::Completed)
}

fn is_finished(Release { rollout, .. }: &Release) -> bool {
    rollout.was_completed || rollout.stage_state == StageState::Passed
}
