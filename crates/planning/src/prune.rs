//! Decides which objects `apply --prune` deletes. It deletes nothing that cannot be applied again, and lifts no stop of another author.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{Delete, DeviceState, Object, ObjectKind, ObjectRef};

/// Kinds that are pruned, users before what they use.
const KINDS: [ObjectKind; 5] =
    [ObjectKind::Hold, ObjectKind::Override, ObjectKind::Device, ObjectKind::Release, ObjectKind::Cohort];

/// The objects of one product that are not in the manifests and could be deleted, in an order in which they can be.
pub fn candidates<'o>(objects: &'o [Object], named: &BTreeSet<ObjectRef>) -> Vec<&'o Object> {
    // Device records usually come from an inventory, not from git.
    let has_devices = objects.iter().any(|object| matches!(object, Object::Device(_)) && named.contains(&object.reference()));
    let is_candidate = |object: &&Object| match object {
        _ if named.contains(&object.reference()) => false,
        Object::Release(release) => !release.body.linked,
        Object::Device(device) => has_devices && device.body.state == DeviceState::Active,
        _ => true, // `KINDS` selects among the others.
    };
    let of_kind = |kind| objects.iter().filter(move |object| object.reference().kind() == kind);
    KINDS.into_iter().flat_map(of_kind).filter(is_candidate).collect()
}

/// The deletions of those `candidates` that no remaining object uses. Each is conditional on the revision that was read.
pub fn deletions(objects: &[Object], candidates: &[&Object]) -> Vec<Delete> {
    let mut users = BTreeMap::<ObjectRef, usize>::new();
    objects.iter().flat_map(Object::uses).for_each(|used| *users.entry(used).or_default() += 1);
    let mut deletions = Vec::new();
    for object in candidates {
        if users.get(&object.reference()).is_none_or(|count| *count == 0) {
            object.uses().into_iter().for_each(|used| *users.entry(used).or_default() -= 1);
            deletions.push(Delete { object: object.reference(), expected_version: Some(object.version()) });
        }
    }
    deletions
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::Command;

    use super::*;
    use crate::fixtures::Cluster;

    #[test]
    fn only_what_can_be_applied_again_is_pruned() {
        let mut cluster = Cluster::with_versions(&["1.0.0"]);
        cluster.apply(
            "[{kind: cohort, id: beta, product: web}, {kind: bundle, id: unused, product: web},
              {kind: release, id: draft, product: web, cohort: beta, bundle: web-1.0.0},
              {kind: hold, id: old, product: web, hold: freeze, scope: {cohort: beta}},
              {kind: device, id: d1, product: web}, {kind: device, id: d2, product: web},
              {kind: device, id: d3, product: web, state: decommissioned}]",
        );
        let objects: Vec<Object> = cluster.catalog().objects().collect();
        let pruned = |ids: &[&str]| {
            let named = objects.iter().map(Object::reference).filter(|object| ids.contains(&object.id().as_str())).collect();
            deletions(&objects, &candidates(&objects, &named))
        };
        let ids = |deletions: &[Delete]| deletions.iter().map(|delete| delete.object.id()).collect::<Vec<_>>();
        assert_eq!(ids(&pruned(&["old"])), ["draft"], "the hold uses its cohort");
        let all = pruned(&["web/d1"]);
        assert_eq!(ids(&all), ["old", "web/d2", "draft", "web/beta"]);
        cluster.run(Command::Batch(all.into_iter().map(Command::Delete).collect())).unwrap();
    }
}
