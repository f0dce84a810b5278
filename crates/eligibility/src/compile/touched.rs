//! Which objects of which product a list of changes touches.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{
    BundleId, Catalog, CatalogChange, CohortId, DeviceKey, HoldId, ObjectRef, OverrideId, ProductId, ReleaseId,
};

/// The objects of one product to recompile.
#[derive(Debug, Default)]
pub(super) struct Touched {
    pub(super) product: bool,
    pub(super) cohorts: BTreeSet<CohortId>,
    pub(super) bundles: BTreeSet<BundleId>,
    pub(super) releases: BTreeSet<ReleaseId>,
    pub(super) devices: BTreeSet<DeviceKey>,
    pub(super) holds: BTreeSet<HoldId>,
    pub(super) failures: BTreeSet<(BundleId, DeviceKey)>,
    pub(super) overrides: BTreeSet<OverrideId>,
}

/// Groups changes by both their old and new product, since an id can be reused in another one.
pub(super) fn touched(before: &Catalog, after: &Catalog, changes: &[CatalogChange]) -> BTreeMap<ProductId, Touched> {
    let references: BTreeSet<_> = changes.iter().map(CatalogChange::reference).collect();
    let mut touched = BTreeMap::new();
    for reference in references {
        let (old, new) = (before.product_named(&reference), after.product_named(&reference));
        if old != new {
            old.into_iter().for_each(|product| note(touched.entry(product).or_default(), &reference));
        }
        new.into_iter().for_each(|product| note(touched.entry(product).or_default(), &reference));
    }
    touched
}

fn note(touched: &mut Touched, reference: &ObjectRef) {
    match reference {
        ObjectRef::Product(_) => touched.product = true,
        ObjectRef::Cohort(_, id) => drop(touched.cohorts.insert(id.clone())),
        ObjectRef::Bundle(id) | ObjectRef::Attestation(id, ..) => drop(touched.bundles.insert(id.clone())),
        ObjectRef::Release(id) | ObjectRef::Policy(id) => drop(touched.releases.insert(id.clone())),
        ObjectRef::Device(_, key) => drop(touched.devices.insert(key.clone())),
        ObjectRef::Hold(id) => drop(touched.holds.insert(id.clone())),
        ObjectRef::Failure(bundle, key) => drop(touched.failures.insert((bundle.clone(), key.clone()))),
        ObjectRef::Override(id) => drop(touched.overrides.insert(id.clone())),
        // Only the controller reads exclusions; decisions see the cells that it opened.
        _ => {}
    }
}
