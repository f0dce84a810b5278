//! Exclusions: of each group of domain values at most one is open, over all rollouts in the exclusion's scope.
//!
//! The token belongs to the value, not to the rollout: several rollouts may be open in the same one. A cell holds it from
//! its opening until it passes or its rollout ends; a pause keeps it. The invariant (P-44) is guarded where cells open,
//! and where an exclusion is written.

use std::collections::BTreeSet;

use tidegate_model::{Exclusion, ExclusionScope, ProductId, Release, ReleaseId};

use crate::edit::Edit;
use crate::stages;

/// Who holds the token that a cell would need.
#[derive(Clone)]
pub(crate) struct Holder {
    /// The release whose cell is open.
    pub(crate) release: ReleaseId,
    /// The other value of the group.
    pub(crate) domain: String,
}

/// The open cell, possibly of the same release, that blocks this one.
pub(crate) fn blocker(edit: &Edit, release: &Release, value: &str) -> Option<Holder> {
    let key = domain_key(edit, release)?;
    for exclusion in edit.exclusions().values().map(|stored| &stored.body).filter(|exclusion| exclusion.key == key) {
        for group in exclusion.groups.iter().filter(|group| group.contains(value)) {
            for other in group.iter().filter(|other| *other != value) {
                let in_scope = |product: &ProductId| exclusion.scope == ExclusionScope::Global || *product == release.product;
                if let Some((release, _)) = holders(edit, &key, other).into_iter().find(|(_, product)| in_scope(product)) {
                    return Some(Holder { release, domain: other.clone() });
                }
            }
        }
    }
    None
}

/// The rejection text for a blocked cell.
pub(crate) fn closed_by(value: &str, holder: &Holder) -> String {
    format!("an exclusion keeps domain {value} closed while {} is open in {}", holder.domain, holder.release)
}

/// Two open cells that this exclusion would keep apart; `None` if there are none.
pub(crate) fn violated(edit: &Edit, exclusion: &Exclusion) -> Option<(Holder, Holder)> {
    for group in &exclusion.groups {
        let mut open: Vec<(Holder, ProductId)> = Vec::new();
        for value in group {
            for (release, product) in holders(edit, &exclusion.key, value) {
                let is_against = |(holder, other): &&(Holder, ProductId)| {
                    holder.domain != *value && (exclusion.scope == ExclusionScope::Global || *other == product)
                };
                let holder = Holder { release, domain: value.clone() };
                if let Some((first, _)) = open.iter().find(is_against) {
                    return Some((first.clone(), holder));
                }
                open.push((holder, product));
            }
        }
    }
    None
}

/// Releases that hold the token of a value of this key, with their products.
fn holders(edit: &Edit, key: &str, value: &str) -> BTreeSet<(ReleaseId, ProductId)> {
    let releases = edit.index().holding(value).filter_map(|id| edit.release(id));
    let of_key = releases.filter(|release| domain_key(edit, &release.body).as_deref() == Some(key));
    of_key.map(|release| (release.body.id.clone(), release.body.product.clone())).collect()
}

/// The attribute whose values are the domains of the release's current stage.
fn domain_key(edit: &Edit, release: &Release) -> Option<String> {
    stages::current_stage(release, &edit.policy_of(release).body)?.domains.as_ref().map(|domains| domains.key.clone())
}
