//! Gives a cohort the target of a rollback, if it started with a copy of the bad release but with none of that.

use std::collections::BTreeSet;

use tidegate_model::{Policy, Release, RolloutState};

use super::apply::links;
use crate::edit::{BumpRevision, Edit};
use crate::follows;
use crate::rollback::Plan;

/// A superseded target is copied as it is, so that it is on offer to the same devices. Any other is completed, like the copies with which
/// the cohort started.
pub(super) fn add_missing(edit: &mut Edit, plan: &Plan) {
    let Some(target) = edit.release(&plan.target) else { return };
    let withdrawn = plan.releases.iter().filter_map(|id| edit.release(id));
    let cohorts = BTreeSet::from_iter(withdrawn.flat_map(|bad| follows::copies(edit, &bad.body)).map(|copy| copy.cohort));
    for copy in Vec::from_iter(cohorts.iter().filter_map(|cohort| follows::missing_copy(edit.before(), &target.body, cohort))) {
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
