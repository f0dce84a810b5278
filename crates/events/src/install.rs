//! Turns a snapshot into a state. The snapshot has all rows, has the files of a fleet store (after a restore), or refers to a fleet
//! store that has reached its index.
//!
//! Any such store will do, whichever node wrote it: it has only committed entries, and those that it is ahead are skipped when they
//! arrive. So a new node, a lagging one and one with a damaged store all fetch the files of a peer.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidegate_consensus::InstallError;

use crate::fleet_store::{FleetStore, FleetStores};
use crate::log_state::LogState;
use crate::{codec, store_copy};

type Loaded = (LogState, Arc<FleetStore>);

/// Copies the store of a peer that has applied the entries before an index into a new directory. Blocks.
pub(crate) type Fetch = Box<dyn Fn(u64, &Path) -> io::Result<()> + Send>;

/// Installs the snapshots of one run.
pub(crate) struct Installer {
    pub(crate) stores: FleetStores,
    /// The stores of earlier runs. They stay until it is certain that they are not needed.
    leftovers: io::Result<Vec<PathBuf>>,
    /// Whether they must be verified before they are used.
    is_suspect: bool,
    fetch: Fetch,
}

impl Installer {
    /// Blocks.
    pub(crate) fn new(stores: FleetStores, is_suspect: bool, fetch: Fetch) -> Self {
        Self { leftovers: stores.list(), stores, is_suspect, fetch }
    }

    /// Blocks.
    pub(crate) fn load(&mut self, records: &mut dyn Iterator<Item = io::Result<Vec<u8>>>) -> Result<Loaded, InstallError> {
        let mut records = records.peekable();
        let first = records.peek().and_then(|first| first.as_ref().ok());
        if first.is_some_and(|first| codec::is_store_copy(first, self.stores.cluster_id)) {
            return self.load_files(records.skip(1)).map_err(InstallError::Read);
        }
        let Some(next_index) = first.map(|first| codec::decode_reference(first, self.stores.cluster_id)).transpose()?.flatten()
        else {
            return self.load_rows(&mut records);
        };
        // The reader verifies the snapshot at its end.
        records.try_for_each(|record| record.map(drop)).map_err(InstallError::Read)?;
        let loaded = self.open_leftover(next_index).or_else(|reason| self.fetch_store(next_index, &reason));
        loaded.inspect(|_| self.remove_leftovers()).map_err(InstallError::Read)
    }

    /// Deletes the stores of earlier runs.
    pub(crate) fn remove_leftovers(&mut self) {
        for path in self.leftovers.as_mut().map(std::mem::take).unwrap_or_default() {
            self.remove(&path);
        }
    }

    fn load_rows(&mut self, records: &mut dyn Iterator<Item = io::Result<Vec<u8>>>) -> Result<Loaded, InstallError> {
        self.remove_leftovers();
        let store = self.stores.empty();
        let mut flush = |state: &mut LogState| {
            store.write_path.encode_if_due(state);
            if store.is_flush_due(state) {
                store.seal(|| Some(store.write_path.seal(state)));
                let written = store.write_sealed(|files| store.write_path.set_written(state, files));
                written.unwrap_or_else(|error| store.postpone(state, &error));
            }
        };
        let decoded = codec::decode_snapshot(records, self.stores.cluster_id, &mut flush).inspect_err(|_| store.discard())?;
        Ok((decoded.state, store))
    }

    fn load_files(&mut self, records: impl Iterator<Item = io::Result<Vec<u8>>>) -> io::Result<Loaded> {
        self.remove_leftovers();
        let path = self.stores.new_path();
        store_copy::unpack(records, Arc::clone(&self.stores.platform.vfs), &path)?;
        let loaded = self.stores.open_restored(path.clone()).and_then(|(state, store)| store.verify().map(|()| (state, store)));
        loaded.inspect_err(|_| self.remove(&path))
    }

    fn open_leftover(&mut self, next_index: u64) -> io::Result<Loaded> {
        let (paths, mut reason) = (self.leftovers.as_ref().map_err(|error| io::Error::other(error.to_string()))?.clone(), None);
        for path in paths {
            match self.open(&path, next_index, self.is_suspect) {
                Ok(loaded) => {
                    self.leftovers.iter_mut().for_each(|paths| paths.retain(|other| *other != path));
                    return Ok(loaded);
                }
                Err(error) => reason = reason.or(Some(error)),
            }
        }
        Err(reason.unwrap_or_else(|| io::Error::other("this node's fleet store is missing or behind")))
    }

    fn fetch_store(&self, next_index: u64, reason: &io::Error) -> io::Result<Loaded> {
        if reason.kind() == io::ErrorKind::WouldBlock {
            return Err(io::Error::other(reason.to_string()));
        }
        tracing::info!(%reason, "fetching the fleet store from a peer");
        let path = self.stores.new_path();
        let fetched =
            (self.fetch)(next_index, &path).and_then(|()| self.open(&path, next_index, true).inspect_err(|_| self.remove(&path)));
        fetched.map_err(|error| io::Error::other(format!("{reason}; {error}")))
    }

    fn open(&self, path: &Path, next_index: u64, verifies_first: bool) -> io::Result<Loaded> {
        let open = || {
            let (state, store) = self.stores.open(path.to_owned())?;
            if state.next_index < next_index {
                return Err(io::Error::other(format!("it is {} entries behind the snapshot", next_index - state.next_index)));
            }
            if verifies_first {
                store.verify()?;
            } else {
                store.start_verification();
            }
            Ok((state, store))
        };
        open().map_err(|error| io::Error::new(error.kind(), format!("cannot use the fleet store {}: {error}", path.display())))
    }

    fn remove(&self, path: &Path) {
        if let Err(error) = self.stores.platform.vfs.remove_dir_all(path) {
            tracing::warn!(%error, path = %path.display(), "cannot delete a fleet store that is no longer needed");
        }
    }
}
