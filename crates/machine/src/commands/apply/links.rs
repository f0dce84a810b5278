//! Adoption: imports existing releases with exactly the given edges, then validates the graph.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{ReleaseId, ReleaseSpec, RolloutState, StageState};

use super::Item;
use crate::commands::transition;
use crate::edit::{BumpRevision, Edit};
use crate::graph;
use crate::index::{CohortKey, cohort_of};
use crate::rejection::Cause;
use crate::stages;

/// Links the releases that the documents adopt.
pub(super) fn adopt(edit: &mut Edit, items: &[Item<'_>]) -> Result<(), Cause> {
    let adopted: Vec<&ReleaseSpec> = items.iter().filter_map(Item::new_release).filter(|spec| spec.adopt).collect();
    // Recorded before any edge is written.
    let mut former = BTreeMap::new();
    for spec in &adopted {
        if let Some(release) = edit.release(&spec.id) {
            let cohort = cohort_of(&release.body);
            let latest = edit.index().latest(&cohort).cloned();
            former.entry(cohort).or_insert(latest);
        }
    }
    adopted.iter().for_each(|spec| complete(edit, &spec.id));
    let edges = edges(edit, &adopted)?;
    for (from, to) in &edges {
        graph::point_to(edit, from, to);
    }
    let touched: BTreeSet<&ReleaseId> = edges.keys().chain(adopted.iter().map(|spec| &spec.id)).collect();
    check_graph(edit, &touched)?;
    former.iter().try_for_each(|(cohort, latest)| check_latest(edit, cohort, latest.as_ref()))
}

pub(crate) fn complete(edit: &mut Edit, id: &ReleaseId) {
    let Some(release) = edit.release(id) else { return };
    let mut release = release.body.clone();
    release.linked = true;
    release.rollout.state = RolloutState::Completed;
    release.rollout.was_completed = true;
    release.rollout.activated_at = Some(edit.now);
    release.rollout.stage_opened_at = Some(edit.now);
    release.rollout.stage_state = StageState::Open;
    transition::draw_salt(edit, &mut release);
    crate::commands::waitlist::inherit(edit, &mut release);
    edit.put(release, BumpRevision::Yes);
}

/// The edges that the documents write: to `next`, and from each of `previous`.
fn edges(edit: &Edit, adopted: &[&ReleaseSpec]) -> Result<BTreeMap<ReleaseId, ReleaseId>, Cause> {
    let mut edges: BTreeMap<ReleaseId, ReleaseId> = BTreeMap::new();
    for spec in adopted {
        let Some(release) = edit.release(&spec.id) else { continue };
        let written = spec.previous.iter().map(|from| (from, &spec.id)).chain(spec.next.iter().map(|to| (&spec.id, to)));
        for (from, to) in written {
            let other = if *from == spec.id { to } else { from };
            graph::linked_release(edit, &release.body, other)?;
            if let Some(earlier) = edges.insert(from.clone(), to.clone()).filter(|earlier| earlier != to) {
                return Err(graph::invalid(&release.body, format!("{from} cannot be followed by both {earlier} and {to}")));
            }
        }
    }
    Ok(edges)
}

/// Checks the graph around the touched releases: no cycle, and one latest release per cohort.
fn check_graph(edit: &Edit, touched: &BTreeSet<&ReleaseId>) -> Result<(), Cause> {
    let mut reaches_an_end: BTreeSet<ReleaseId> = BTreeSet::new();
    for start in touched {
        let Some(first) = edit.release(start) else { continue };
        let mut path = BTreeSet::new();
        let mut current = Some((*start).clone());
        while let Some(id) = current.filter(|id| !reaches_an_end.contains(id)) {
            if !path.insert(id.clone()) {
                return Err(graph::invalid(&first.body, format!("its successors form a cycle at {id}")));
            }
            current = edit.release(&id).and_then(|release| release.body.next.clone());
        }
        // Not `append`, which rebuilds the whole set each time.
        reaches_an_end.extend(path);
        let cohort = cohort_of(&first.body);
        if edit.index().sinks(&cohort) > 1 {
            let rule = format!("cohort {} would have more than one latest release: set `previous` or `next`", cohort.1);
            return Err(graph::invalid(&first.body, rule));
        }
    }
    Ok(())
}

/// An adopted release may only become the latest if the former one is unconstrained.
fn check_latest(edit: &Edit, cohort: &CohortKey, former: Option<&ReleaseId>) -> Result<(), Cause> {
    let (Some(former), Some(latest)) = (former, edit.index().latest(cohort)) else { return Ok(()) };
    let Some(release) = edit.release(former).filter(|_| former != latest) else { return Ok(()) };
    let policy = edit.policy_of(&release.body);
    if stages::is_unconstrained(&release.body, &policy.body, edit.now) {
        return Ok(());
    }
    Err(graph::latest_is_constrained(tidegate_model::ObjectRef::Release(latest.clone()), former))
}
