//! Manifests that recreate objects in an empty cluster.
//!
//! Salts (unless fixed by the cohort), rosters, approvals and history are lost. Paused, withdrawn and overtaken releases are created
//! disabled, so that they reach no additional devices. That is in `on_create`, so the cluster that they came from stays as it is.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{Object, OnCreate, Release, ReleaseId, ReleaseSpec, RolloutState, Spec, continuous};

use super::value::Value;
use crate::{kinds, on_create};

/// Manifests of these objects, ordered for a single apply: by kind, then by creation. Linked releases are adopted with their
/// edges; an ACTIVE or PAUSED latest release is exported as a draft with the same placement, disabled if it is PAUSED.
/// Failures are left out: applying them later would undo an operator's `clear`.
#[must_use]
pub fn export(objects: &[Object]) -> Vec<Value> {
    let previous = previous(objects);
    let policies =
        objects.iter().filter_map(|object| if let Object::Policy(stored) = object { Some(&stored.body) } else { None });
    let policies: BTreeMap<_, _> = policies.map(|policy| (&policy.release, policy)).collect();
    let mut sorted: Vec<&Object> = objects.iter().filter(|object| !matches!(object, Object::Failure(_))).collect();
    sorted.sort_by_key(|object| (object.reference().kind(), object.created()));
    let adopted = |object: &Object| match object {
        Object::Release(stored) => {
            let edges = previous.get(&stored.body.id).cloned().unwrap_or_default();
            let is_overtaken = policies.get(&stored.body.id).is_some_and(|policy| continuous::is_overtaken(&stored.body, policy));
            let (spec, on_create) = release(&stored.body, edges, is_overtaken);
            (Spec::Release(Box::new(spec)), on_create)
        }
        // The default differs for new products, so make the value explicit.
        Object::Product(stored) if stored.body.version_identifies_release.is_none() => {
            (object.wanted(), OnCreate { version_identifies_release: Some(false), ..OnCreate::default() })
        }
        other => (other.wanted(), OnCreate::default()),
    };
    sorted
        .into_iter()
        .map(adopted)
        .map(|(spec, on_create)| on_create::print(on_create, kinds::print(&spec)).into_value())
        .collect()
}

/// The predecessors of each release.
fn previous(objects: &[Object]) -> BTreeMap<ReleaseId, BTreeSet<ReleaseId>> {
    let mut edges: BTreeMap<ReleaseId, BTreeSet<ReleaseId>> = BTreeMap::new();
    for object in objects {
        if let Object::Release(stored) = object
            && let Some(next) = &stored.body.next
        {
            edges.entry(next.clone()).or_default().insert(stored.body.id.clone());
        }
    }
    edges
}

fn release(body: &Release, edges: BTreeSet<ReleaseId>, is_overtaken: bool) -> (ReleaseSpec, OnCreate) {
    let base = ReleaseSpec::of(body);
    if !body.linked {
        return (base, OnCreate::default());
    }
    let is_open = body.rollout.state == RolloutState::Completed || body.rollout.state == RolloutState::Active && !is_overtaken;
    let is_withdrawn = body.rollout.state == RolloutState::RolledBack;
    // A withdrawn release stays in the graph, and stays required only if decisions still treat it as required.
    let counts_as_required = !is_withdrawn || (body.rollout.was_completed && !body.rollout.open_barrier);
    let is_in_progress = matches!(body.rollout.state, RolloutState::Active | RolloutState::Paused) && !body.rollout.was_completed;
    let is_draft_again = body.next.is_none() && is_in_progress;
    let on_create = OnCreate {
        disabled: (!is_open && !body.disabled).then_some(true),
        required: (base.required && !counts_as_required).then_some(false),
        ..OnCreate::default()
    };
    (ReleaseSpec { previous: edges, adopt: !is_draft_again, ..base }, on_create)
}
