//! The TUF client workflow, over the caller's transport and storage.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use sigstore_tuf::transport::FetchFuture;
use sigstore_tuf::{MetadataStore, Repository, Updater, UpdaterConfig};
use tidegate_model::Timestamp;

use crate::crypto;
use crate::error::Error;
use crate::targets::Targets;

/// Above the roots that a cluster stores, so that a device from the shelf catches up at once.
const ROTATIONS_MAX: u32 = 128;

/// Where metadata comes from.
pub trait Source: Send + Sync + 'static {
    /// A file of at most `bytes_max` bytes; `None` if it does not exist.
    fn fetch(&self, name: &str, bytes_max: u64) -> impl Future<Output = Result<Option<Vec<u8>>, String>> + Send;
}

/// Fetches and verifies the repository, starting from a pinned root. `trusted` holds the newest verified files by name, against which
/// rollbacks are detected. The caller must persist it, after an error too.
///
/// # Errors
/// The metadata is unavailable, expired, older than before, inconsistent or under-signed.
pub async fn refresh(
    source: impl Source,
    (product, root): (&str, &str),
    trusted: &mut BTreeMap<String, String>,
    now: Timestamp,
) -> Result<Targets, Error> {
    crypto::install();
    let (store, mut config) = (Store(Arc::new(Mutex::new(trusted.clone()))), UpdaterConfig::default());
    config.max_root_rotations = ROTATIONS_MAX;
    let mut updater = Updater::new(Transport(source), root.as_bytes())?.with_config(config).with_store(store.clone());
    let result = updater.refresh(now.to_string().parse().map_err(|_| Error::invalid("the clock is out of range"))?).await;
    // With consistent snapshots, the library also stores every version, and never reads those.
    *trusted = std::mem::take(&mut *store.files());
    trusted.retain(|name, _| !name.ends_with(".snapshot.json"));
    result?;
    Targets::read(updater.trusted().targets_role("targets").ok_or(sigstore_tuf::Error::NotRefreshed)?, product)
}

struct Transport<S>(S);

impl<S: Source> Repository for Transport<S> {
    fn fetch_metadata<'a>(&'a self, name: &'a str, max_length: u64) -> FetchFuture<'a> {
        Box::pin(async move { self.0.fetch(name, max_length).await.map_err(sigstore_tuf::Error::transport) })
    }

    /// Files are large, and the agent downloads them itself.
    fn fetch_target<'a>(&'a self, _path: &'a str, _max_length: u64) -> FetchFuture<'a> {
        Box::pin(std::future::ready(Ok(None)))
    }
}

/// In memory, because the library only logs a failed write.
#[derive(Clone)]
struct Store(Arc<Mutex<BTreeMap<String, String>>>);

impl Store {
    fn files(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl MetadataStore for Store {
    fn load(&self, name: &str) -> sigstore_tuf::Result<Option<Vec<u8>>> {
        Ok(self.files().get(name).cloned().map(String::into_bytes))
    }

    fn store(&self, name: &str, bytes: &[u8]) -> sigstore_tuf::Result<()> {
        self.files().insert(name.to_owned(), String::from_utf8_lossy(bytes).into_owned());
        Ok(())
    }
}
