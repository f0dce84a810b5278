//! Gives a cohort the target of a rollback, if it started with a copy of the bad release but with none of that.

use std::collections::BTreeSet;

use tidegate_model::continuous::successors;
use tidegate_model::{Catalog, CohortId, GraphPlacement, Policy, Release, ReleaseId, Rollout, RolloutState, board};

use super::apply::links;
use crate::edit::{BumpRevision, Edit};
use crate::follows::{self, copy_name};
use crate::rollback::Plan;

/// The copy of `target` that a rollback adds to a cohort, as a draft; `None` if the cohort has the bundle or chooses its releases itself.
pub(crate) fn missing_in(catalog: &Catalog, target: &Release, cohort: &CohortId) -> Option<Release> {
    let (product, releases) = (&target.product, catalog.releases());
    catalog.cohorts().get(&(product.clone(), cohort.clone())).filter(|stored| stored.body.follows.is_none())?;
    let has_bundle = releases.values().any(|it| it.body.cohort == *cohort && it.body.bundle == target.bundle);
    if has_bundle || board::split(catalog, product, cohort).is_some() {
        return None;
    }
    let copy_of = |later: &Release| releases.get(copy_name(&later.id, cohort).as_str()).filter(|it| it.body.linked);
    Some(Release {
        id: ReleaseId::new(&copy_name(&target.id, cohort)).ok().filter(|id| !releases.contains_key(id))?,
        cohort: cohort.clone(),
        consents: BTreeSet::new(),
        place: GraphPlacement::Latest,
        next: Some(successors(catalog, target).find_map(copy_of)?.body.id.clone()),
        rollout: Rollout::draft(),
        ..target.clone()
    })
}

/// A superseded target is copied as it is, so that it is on offer to the same devices. Any other is completed, like the copies with which
/// the cohort started.
pub(super) fn add_missing(edit: &mut Edit, plan: &Plan) {
    let Some(target) = edit.release(&plan.target) else { return };
    let withdrawn = plan.releases.iter().filter_map(|id| edit.release(id));
    let cohorts = BTreeSet::from_iter(withdrawn.flat_map(|bad| follows::copies(edit, &bad.body)).map(|copy| copy.cohort));
    for copy in Vec::from_iter(cohorts.iter().filter_map(|cohort| missing_in(edit.before(), &target.body, cohort))) {
        let id = copy.id.clone();
        let is_earlier_copy = |it: &&Release| it.next == copy.next && it.id.as_str().ends_with(&format!("@{}", copy.cohort));
        let all = edit.before().releases().values().map(|stored| &stored.body);
        let earlier = Vec::from_iter(all.filter(is_earlier_copy).map(|it| it.id.clone()));
        if target.body.rollout.state == RolloutState::RolledBack {
            edit.put(Release { rollout: target.body.rollout.clone(), ..copy }, BumpRevision::Yes);
            let policy = edit.policy(&plan.target).map(|stored| Policy { release: id.clone(), ..stored.body.clone() });
            policy.into_iter().for_each(|policy| edit.put(policy, BumpRevision::Yes));
        } else {
            edit.put(copy, BumpRevision::Yes);
            links::complete(edit, &id);
        }
        earlier.iter().for_each(|from| crate::graph::point_to(edit, from, &id));
    }
}
