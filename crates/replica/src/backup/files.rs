//! The uploaded files that belong to a backup.
//!
//! All backups in a directory share one piece store, laid out like a node's `payloads`. The catalog in each backup lists the
//! files that it needs, so there is no index that could go out of date.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tidegate_model::{Bundle, BundleId, BundleState, Catalog};
use tidegate_store::ContentId;

/// Name of the piece store in a backup directory.
pub const FILES_DIR: &str = "tidegate-files";

/// An uploaded file that devices may download.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequiredFile {
    /// Its SHA-256.
    pub id: ContentId,
    /// Its size in bytes.
    pub size: u64,
    /// A bundle that contains it.
    pub bundle: BundleId,
    /// Its name in that bundle.
    pub name: String,
}

impl RequiredFile {
    /// The distinct uploaded files of ready bundles. Files of other bundles need not exist.
    pub fn of_bundles<'b>(bundles: impl Iterator<Item = &'b Bundle>) -> Vec<Self> {
        let mut files = BTreeMap::new();
        for bundle in bundles.filter(|bundle| bundle.state == BundleState::Ready) {
            for artifact in bundle.artifacts.iter().filter(|artifact| artifact.is_hosted()) {
                let Some(id) = ContentId::parse(&artifact.sha256) else { continue };
                files.insert(id, Self { id, size: artifact.size, bundle: bundle.id.clone(), name: artifact.name.clone() });
            }
        }
        files.into_values().collect()
    }

    /// The files required by all bundles of `catalog`.
    #[must_use]
    pub fn of_catalog(catalog: &Catalog) -> Vec<Self> {
        Self::of_bundles(catalog.bundles().values().map(|stored| &stored.body))
    }

    /// The sum of the sizes, in bytes.
    #[must_use]
    pub fn total_size(files: &[Self]) -> u64 {
        files.iter().fold(0, |total, file| total.saturating_add(file.size))
    }
}

impl std::fmt::Display for RequiredFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?} of bundle {}", self.name, self.bundle)
    }
}

/// The piece store that belongs to the backup file at `backup`.
#[must_use]
pub fn files_of(backup: &Path) -> PathBuf {
    backup.with_file_name(FILES_DIR)
}
