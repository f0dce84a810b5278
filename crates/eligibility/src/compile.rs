//! Incremental compilation of a catalog into a snapshot.
//!
//! A reverse index finds what depends on the changed objects; everything else is shared with the previous snapshot. A release
//! that changes state or is appended patches its cohort's graph. An insertion or removal rebuilds that graph in linear time. A
//! change of a product's keys, attestations or version scheme recompiles the product. All else is logarithmic per object.

mod copies;
mod touched;
mod update;

use std::sync::Arc;

use tidegate_model::{Catalog, CatalogChange};

use crate::compile::touched::touched;
use crate::compile::update::update;
use crate::snapshot::{Snapshot, Stamp};
use crate::spelling::tidy_record;

/// Compiles `catalog`, which is that of `previous` plus `changes`. The result equals a full compilation, but the cost depends on
/// the changes. Duplicate and no-op changes are harmless; an omitted one leaves its object stale.
#[must_use]
pub fn compile(previous: &Snapshot, catalog: &Catalog, changes: &[CatalogChange], stamp: Stamp) -> Snapshot {
    let before = previous.catalog();
    let mut products = previous.products().clone();
    for (product, touched) in touched(before, catalog, changes) {
        let mut view = products.get(product.as_str()).map_or_else(Default::default, |view| (**view).clone());
        update(&mut view, &product, touched, before, catalog);
        if view.is_vacant() {
            products.remove(product.as_str());
        } else {
            products.insert(product.as_str(), Arc::new(view));
        }
    }
    Snapshot::new(catalog.clone(), products, stamp)
}

impl Snapshot {
    /// Compiles a whole catalog, as at start or after a snapshot was installed.
    #[must_use]
    pub fn of(catalog: &Catalog, stamp: Stamp) -> Self {
        let changes: Vec<_> = catalog.objects_without_devices().map(CatalogChange::Put).collect();
        let mut products = compile(&Self::empty(), catalog, &changes, stamp).products().clone();
        let mut records = catalog.records().iter().peekable();
        while let Some(&(product, _)) = records.peek() {
            let mut view = products.get(product.as_str()).map_or_else(Default::default, |view| (**view).clone());
            while let Some((_, record)) = records.next_if(|(of, _)| *of == product) {
                view.devices.insert(record.key(), tidy_record(product, record));
            }
            products.insert(product.as_str(), Arc::new(view));
        }
        Self::new(catalog.clone(), products, stamp)
    }
}
