//! The catalog as a scoped caller sees it.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use tidegate_model::{Catalog, Digest, catalog::roots_hash};

use crate::caller::Caller;

const CACHED_MAX: usize = 16;

/// Restricted catalogs by their digest, because open console pages ask for the same one again and again.
#[derive(Default)]
pub struct ScopedCatalogs(Mutex<BTreeMap<Digest, Catalog>>);

impl ScopedCatalogs {
    pub(crate) fn of(&self, caller: &Caller, catalog: &Catalog) -> Catalog {
        if caller.terms.covers(None) {
            return catalog.clone();
        }
        let digest = roots_hash(catalog.roots().filter(|(product, _)| caller.sees(*product)));
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if cached.len() >= CACHED_MAX && !cached.contains_key(&digest) {
            cached.clear();
        }
        cached.entry(digest).or_insert_with(|| catalog.restricted(|product| caller.sees(Some(product)))).clone()
    }
}
