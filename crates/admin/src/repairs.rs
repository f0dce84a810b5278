//! Audit records for uploads that repair a ready bundle. Other uploads are recorded by the write that adds their file.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use tidegate_model::{Catalog, Operation, missing_files};

/// The repairs that began on this node and have no result yet, by SHA-256. A repeated upload replaces its entry, so there is at
/// most one for each file that a bundle required.
#[derive(Default)]
pub struct Repairs(Mutex<BTreeMap<String, Operation>>);

impl Repairs {
    pub(crate) fn insert(&self, sha256: String, started: Operation) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(sha256, started);
    }

    pub(crate) fn remove(&self, sha256: &str) -> Option<Operation> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(sha256)
    }
}

/// The audit action of an upload, if it repairs at least one bundle.
pub(crate) fn describe(catalog: &Catalog, sha256: &str, lacks_pieces: bool) -> Option<String> {
    let repaired = catalog.bundles().values().map(|stored| &stored.body).filter_map(|bundle| {
        let file = missing_files::required(bundle).find(|file| file.sha256 == sha256)?;
        let is_repair = lacks_pieces || missing_files::is_held(catalog, &bundle.id);
        is_repair.then(|| format!("file {} of bundle {}", file.name, bundle.id))
    });
    let repaired: Vec<String> = repaired.collect();
    (!repaired.is_empty()).then(|| format!("restore {}", repaired.join(", ")))
}
