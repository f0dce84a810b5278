//! The release graph of a cohort: an in-tree whose edges lead to the one latest release.
//!
//! A single publication cannot make a cycle: the release is new to the graph, so nothing leads to it but the edges that
//! are written here. Only adoption writes several edges at once; [`crate::commands`] validates those.

use tidegate_model::{GraphPlacement, Invalid, ObjectRef, Release, ReleaseId, Trigger};

use crate::edit::{BumpRevision, Edit};
use crate::index::cohort_of;
use crate::rejection::{Cause, Code};

/// Where a release is linked.
#[derive(Clone, Debug)]
pub(crate) struct LinkPosition {
    /// Releases whose next one it becomes.
    pub(crate) previous: Vec<ReleaseId>,
    /// Its own next one; without one it becomes the latest. With one it is an insertion.
    pub(crate) next: Option<ReleaseId>,
}

/// Where a draft would be linked now.
pub(crate) fn resolve(edit: &Edit, draft: &Release) -> Result<LinkPosition, Cause> {
    match &draft.place {
        GraphPlacement::Latest => {
            let previous = edit.index().latest(&cohort_of(draft)).cloned().into_iter().collect();
            Ok(LinkPosition { previous, next: None })
        }
        GraphPlacement::After(previous) => {
            let mut nexts = Vec::new();
            for id in previous {
                nexts.push(linked_release(edit, draft, id)?.next.clone());
            }
            nexts.sort();
            nexts.dedup();
            let next = match nexts.as_slice() {
                // None sorts first: after the latest it is the new latest, and the others join it there.
                [] | [None, ..] => None,
                [Some(next)] => Some(next.clone()),
                [Some(one), other, ..] => {
                    let other = other.as_ref().map_or("none", ReleaseId::as_str);
                    let rule =
                        format!("its previous releases lead to {one} and to {other}: list only the predecessors of one of them");
                    return Err(invalid(draft, rule));
                }
            };
            Ok(LinkPosition { previous: previous.iter().cloned().collect(), next })
        }
        GraphPlacement::Before(next) => {
            linked_release(edit, draft, next)?;
            Ok(LinkPosition { previous: Vec::new(), next: Some(next.clone()) })
        }
    }
}

/// Links a release at `position`, and points its predecessors to it.
pub(crate) fn link(edit: &mut Edit, mut release: Release, position: &LinkPosition) {
    release.linked = true;
    release.next.clone_from(&position.next);
    let id = release.id.clone();
    edit.put(release, BumpRevision::Yes);
    for previous in &position.previous {
        point_to(edit, previous, &id);
    }
}

/// Sets a release's successor, without changing its revision.
pub(crate) fn point_to(edit: &mut Edit, from: &ReleaseId, to: &ReleaseId) {
    if let Some(release) = edit.release(from) {
        edit.put(Release { next: Some(to.clone()), ..release.body.clone() }, BumpRevision::No);
    }
}

/// A linked release of the same cohort.
pub(crate) fn linked_release(edit: &Edit, release: &Release, id: &ReleaseId) -> Result<Release, Cause> {
    let Some(found) = edit.release(id) else { return Err(invalid(release, format!("{id} does not exist"))) };
    if cohort_of(&found.body) != cohort_of(release) {
        return Err(invalid(release, format!("{id} is in cohort {}, not in {}", found.body.cohort, release.cohort)));
    }
    if !found.body.linked {
        return Err(invalid(release, format!("{id} is not published")));
    }
    Ok(found.body.clone())
}

pub(crate) fn invalid(release: &Release, rule: impl Into<String>) -> Cause {
    Cause::guard(Code::GraphInvalid, ObjectRef::Release(release.id.clone()), rule)
}

/// The former latest still limits its rollout.
pub(crate) fn latest_is_constrained(subject: ObjectRef, latest: &ReleaseId) -> Cause {
    let rule = format!("{latest}, the latest of the cohort, is still rolling out: complete it, withdraw it, or supersede");
    Cause::guard(Code::LatestConstrained, subject, rule)
}

/// An insertion is available immediately, so it cannot honor a trigger. Returns the error for one that has this trigger.
pub(crate) fn trigger_on_insertion(trigger: &Trigger) -> Option<Invalid> {
    let (field, value) = match trigger {
        Trigger::Now => return None,
        Trigger::At(at) => ("trigger.at", at.to_string()),
        Trigger::After(release) => ("trigger.after", release.to_string()),
    };
    Some(Invalid::new(field, value, "must be now: the release precedes another one and is available at once"))
}
