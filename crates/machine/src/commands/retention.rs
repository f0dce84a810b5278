//! Deletes published releases, and stores the rule by which the cluster does.

use std::collections::BTreeSet;

use tidegate_model::{
    ObjectRef, Policy, ProductId, PruneReleases, Release, ReleaseId, RetentionChange, Trigger, continuous, roster,
};

use super::rule;
use crate::edit::{BumpRevision, Edit};
use crate::graph;
use crate::limits::CASCADE_OBJECTS_MAX;
use crate::rejection::{Cause, Code};
use crate::retention::{Kept, Pruning, fits_one_command};
use crate::settings::RETENTION;

/// `edit` must have no changes yet.
pub(super) fn prune(edit: &mut Edit, PruneReleases { product, releases }: &PruneReleases) -> Result<(), Cause> {
    let (catalog, index, listed) = (edit.before().clone(), edit.index().clone(), BTreeSet::from_iter(releases));
    let pruning = Pruning { catalog: &catalog, index: &index };
    let plan = pruning.plan(product, |release| (!listed.contains(&release.id)).then_some(Kept::NotSelected));
    let mut bundles = BTreeSet::new();
    for id in releases {
        let object = ObjectRef::Release(id.clone());
        match plan.get(id).zip(catalog.releases().get(id)) {
            Some((None, stored)) => bundles.insert(&stored.body.bundle),
            Some((Some(kept), _)) => return Err(Cause::guard(Code::InUse, object, format!("must be kept: {}", kept.as_str()))),
            None => return Err(Cause::NotFound { object }),
        };
    }
    let objects: Vec<ObjectRef> = bundles.into_iter().flat_map(|bundle| pruning.objects_of(bundle)).collect();
    rule(fits_one_command(&objects), "releases", objects.len(), || format!("must have at most {CASCADE_OBJECTS_MAX} objects"))?;
    for kept in plan.keys().filter(|id| !listed.contains(id)).filter_map(|id| catalog.releases().get(id)) {
        if let Some(next) = continuous::successors(&catalog, &kept.body).find(|next| !listed.contains(&next.id)) {
            graph::point_to(edit, &kept.body.id, &next.id);
        }
    }
    for user in releases.iter().flat_map(|id| Vec::from_iter(index.users(&ObjectRef::Release(id.clone())))) {
        if let Some(waiting) = edit.stored::<Policy>(user) {
            edit.put(Policy { trigger: Trigger::Now, ..waiting.body.clone() }, BumpRevision::Yes);
        }
    }
    objects.iter().for_each(|object| edit.remove(object));
    edit.is_prune = true;
    Ok(())
}

pub(super) fn change_rule(edit: &mut Edit, RetentionChange { product, rule }: &RetentionChange) -> Result<(), Cause> {
    edit.product(product).ok_or_else(|| Cause::NotFound { object: ObjectRef::Product(product.clone()) })?;
    match rule {
        Some(rule) if edit.trust.retention.get(product) != Some(rule) => {
            _ = edit.trust_mut().retention.insert(product.clone(), *rule)
        }
        Some(_) => {}
        None => remove_rule(edit, product),
    }
    Ok(())
}

pub(super) fn remove_rule(edit: &mut Edit, product: &ProductId) {
    if edit.trust.retention.contains_key(product) {
        edit.trust_mut().retention.remove(product);
    }
}

/// Drops the rosters of the rollouts that have ended: those that the command has changed, or all if it has raised the cluster version.
pub(crate) fn drop_rosters(edit: &mut Edit, version_before: u32) {
    if edit.settings.cluster_version < RETENTION {
        return;
    }
    let changed = edit.changed().filter_map(|(name, ..)| if let ObjectRef::Release(id) = name { Some(id) } else { None });
    let earlier = edit.before().releases().keys().take_while(|_| version_before < RETENTION);
    for id in changed.chain(earlier).cloned().collect::<Vec<ReleaseId>>() {
        if let Some(stored) = edit.release(&id).filter(|it| roster::is_spent(&it.body, &edit.policy_of(&it.body).body)) {
            let mut release = Release::clone(&stored.body);
            roster::drop_devices(&mut release.rollout);
            edit.put(release, BumpRevision::No);
        }
    }
}
