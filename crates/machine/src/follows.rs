//! Copies of a release in cohorts that follow its cohort, and what is done to them together with it.

use std::collections::BTreeSet;

use tidegate_model::continuous::successors;
use tidegate_model::{Catalog, CohortId, GraphPlacement, ProductId, Release, ReleaseId, Rollout, board};

use crate::edit::{BumpRevision, Edit};

/// The id of a copy as text: it may be too long for an id.
#[must_use]
pub fn copy_name(release: &ReleaseId, cohort: &CohortId) -> String {
    format!("{release}@{cohort}")
}

/// A draft of the same bundle in another cohort. Per-cohort fields (version, disabled, ramp origin, consents) are reset.
pub(crate) fn draft_of(source: &Release, id: ReleaseId, cohort: CohortId) -> Release {
    Release {
        id,
        cohort,
        version: None,
        version_requirement: None,
        disabled: false,
        published_at: None,
        consents: BTreeSet::new(),
        place: GraphPlacement::Latest,
        linked: false,
        next: None,
        rollout: Rollout::draft(),
        ..source.clone()
    }
}

/// The copy of `target` that a rollback adds to a cohort, as a draft; `None` if the cohort has the bundle or chooses its releases itself.
pub(crate) fn missing_copy(catalog: &Catalog, target: &Release, cohort: &CohortId) -> Option<Release> {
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

/// The copies of a release, transitively. They are identified by name and bundle, so they remain copies after their cohort stops
/// following. Releases in cohorts that follow others, or are upstream of the source, never are.
pub(crate) fn copies(edit: &Edit, source: &Release) -> Vec<Release> {
    let above = followed(edit, &source.product, &source.cohort);
    let can_be_in = |cohort: &CohortId| {
        let follows = followed(edit, &source.product, cohort);
        follows.contains(&source.cohort) || follows.is_empty() && !above.contains(cohort)
    };
    let mut found = Vec::new();
    let mut names = vec![source.id.clone()];
    for id in edit.releases_beginning_with(&format!("{}@", source.id)) {
        let Some(release) = edit.release(&id).map(|release| release.body.clone()) else { continue };
        let is_same = release.product == source.product && release.bundle == source.bundle;
        // Ids are sorted, so a copy comes after its origin.
        let is_copy = names.iter().any(|name| copy_name(name, &release.cohort) == id.as_str());
        if is_same && is_copy && can_be_in(&release.cohort) {
            names.push(id);
            found.push(release);
        }
    }
    found
}

/// The cohorts that a cohort follows, transitively.
pub(crate) fn followed(edit: &Edit, product: &ProductId, cohort: &CohortId) -> BTreeSet<CohortId> {
    let mut found = BTreeSet::new();
    let mut next = Some(cohort.clone());
    while let Some(cohort) = next.take() {
        next = edit.cohort(product, &cohort).and_then(|cohort| cohort.body.follows.clone());
        next = next.filter(|cohort| found.insert(cohort.clone()));
    }
    found
}

/// Disables or enables a release together with its copies, but for those in `except` and their own copies.
pub(crate) fn set_disabled(edit: &mut Edit, release: &Release, disabled: bool, except: &BTreeSet<&ReleaseId>) {
    let is_excepted = |copy: &Release| {
        let is_of = |id: &&ReleaseId| copy.id == **id || copy.id.as_str().starts_with(&format!("{id}@"));
        except.iter().filter(|id| **id != &release.id).any(is_of)
    };
    for release in copies(edit, release).into_iter().filter(|copy| !is_excepted(copy)).chain([release.clone()]) {
        if release.disabled != disabled {
            edit.put(Release { disabled, ..release }, BumpRevision::Yes);
        }
    }
}
