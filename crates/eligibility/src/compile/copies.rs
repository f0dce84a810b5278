//! Propagates a pause from a release to its copies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidegate_model::{BundleId, Catalog, CohortId, ProductId, Release, ReleaseId, Stored};

use crate::compiled::ProductView;
use crate::copies::{is_copy, is_paused};

/// The releases to recompile after these releases and cohorts changed: all that share a bundle with one that is or was PAUSED.
/// Other changes only scan the few releases of their bundle.
pub(super) fn touched(
    view: &ProductView,
    product: &ProductId,
    (releases, cohorts): (&BTreeSet<ReleaseId>, &BTreeSet<CohortId>),
    (before, catalog): (&Catalog, &Catalog),
) -> BTreeSet<ReleaseId> {
    let find = |catalog: &Catalog, id: &ReleaseId| catalog.releases().get(id).filter(|r| r.body.product == *product).cloned();
    let is_paused_now = |id: &ReleaseId| find(catalog, id).is_some_and(|stored| is_paused(&stored.body));
    let mut bundles: BTreeSet<BundleId> = BTreeSet::new();
    for id in releases {
        let (old, new) = (find(before, id), find(catalog, id));
        let key =
            |stored: &Arc<Stored<Release>>| (stored.body.bundle.clone(), stored.body.cohort.clone(), is_paused(&stored.body));
        let (old_key, key) = (old.as_ref().map(key), new.as_ref().map(key));
        if old_key != key {
            let was_paused = old_key.as_ref().is_some_and(|(_, _, was_paused)| *was_paused);
            let of = old_key.into_iter().chain(key).map(|(bundle, ..)| bundle);
            bundles.extend(of.filter(|bundle| was_paused || of_bundle(view, bundle).any(is_paused_now)));
        }
    }
    let follows = |catalog: &Catalog, cohort: &CohortId| {
        catalog.cohorts().get(&(product.clone(), cohort.clone())).and_then(|stored| stored.body.follows.clone())
    };
    if cohorts.iter().any(|cohort| follows(before, cohort) != follows(catalog, cohort)) {
        let is_stopped = |bundle: &&BundleId| of_bundle(view, bundle).any(is_paused_now);
        bundles.extend(view.names.of_bundle.keys().filter(is_stopped).cloned());
    }
    bundles.iter().flat_map(|bundle| of_bundle(view, bundle)).cloned().collect()
}

fn of_bundle<'v>(view: &'v ProductView, bundle: &BundleId) -> impl Iterator<Item = &'v ReleaseId> {
    view.names.of_bundle.get(bundle).into_iter().flatten()
}

/// A cache of each bundle's PAUSED releases.
pub(super) struct Paused<'c> {
    catalog: &'c Catalog,
    of_bundle: BTreeMap<BundleId, Vec<Arc<Stored<Release>>>>,
}

impl<'c> Paused<'c> {
    pub(super) fn new(catalog: &'c Catalog) -> Self {
        Self { catalog, of_bundle: BTreeMap::new() }
    }

    /// True if the release is a copy of a PAUSED one. The bundle index of `view` must be current.
    pub(super) fn stops(&mut self, view: &ProductView, release: &Release) -> bool {
        let catalog = self.catalog;
        let paused = self.of_bundle.entry(release.bundle.clone()).or_insert_with(|| {
            let all = of_bundle(view, &release.bundle).filter_map(|id| catalog.releases().get(id));
            all.filter(|stored| is_paused(&stored.body)).cloned().collect()
        });
        paused.iter().any(|origin| is_copy(catalog, release, &origin.body))
    }
}
