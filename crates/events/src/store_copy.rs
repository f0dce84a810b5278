//! A state that contains the files of a fleet store, so that a backup and its restore need not decode and rewrite every row.
//!
//! Its records are the meta record, the tables in chunks, and last the manifest.

use std::io;
use std::path::Path;
use std::sync::Arc;

use prost::Message as _;
use tidegate_consensus::{Frozen, RecordSink};
use tidegate_platform::Vfs;
use tidegate_store::{IncomingStore, Manifest, SortedFiles};

use crate::codec;
use crate::fleet_store::FleetStore;
use crate::limits::STORE_COPY_RECORD_BYTES;
use crate::records::Records;

/// A chunk of a table, or the manifest. A reader of rows knows none of these fields, and so refuses the record.
#[derive(prost::Message)]
struct FileRecord {
    #[prost(uint64, tag = 200)]
    table: u64,
    #[prost(uint64, tag = 201)]
    offset: u64,
    #[prost(bytes = "vec", tag = 202)]
    bytes: Vec<u8>,
    /// If it is set, `bytes` is the manifest.
    #[prost(bytes = "vec", optional, tag = 203)]
    manifest_pointer: Option<Vec<u8>>,
}

/// The files of a store at one index.
pub(crate) struct StoreCopy {
    meta: Vec<u8>,
    files: SortedFiles,
    /// Keeps the directory, also if a snapshot replaces the store meanwhile.
    store: Arc<FleetStore>,
}

impl Records {
    /// Writes the present state to the fleet store, and returns its files. `None` if it has none, or if they may contain the rows of
    /// erased devices: those of the first `purged_erasures` are gone. Blocks.
    pub(crate) fn freeze_files(&self, cluster_id: u128, epoch: u64, purged_erasures: u64) -> io::Result<Option<StoreCopy>> {
        if self.store().is_none_or(|store| store.files().is_none()) {
            return Ok(None);
        }
        let store = self.flush()?;
        let files = store.files().ok_or(io::ErrorKind::NotFound)?.files()?;
        let is_purged = self.writer().state.erasures.generation <= purged_erasures;
        Ok(is_purged.then(|| StoreCopy { meta: codec::encode_store_copy(cluster_id, epoch), files, store }))
    }
}

impl Frozen for StoreCopy {
    fn write(&self, sink: &mut RecordSink<'_>) -> io::Result<()> {
        sink(&self.meta)?;
        let write_chunk = |table, first: u64, chunk: &[u8]| {
            let mut parts = (first..).step_by(STORE_COPY_RECORD_BYTES).zip(chunk.chunks(STORE_COPY_RECORD_BYTES));
            parts.try_for_each(|(offset, bytes)| {
                sink(&FileRecord { table, offset, bytes: bytes.to_vec(), manifest_pointer: None }.encode_to_vec())
            })
        };
        self.files.read(write_chunk).inspect_err(|error| {
            if error.kind() == io::ErrorKind::InvalidData {
                self.store.start_verification();
            }
        })?;
        let Manifest { pointer, content } = self.files.manifest().clone();
        sink(&FileRecord { table: 0, offset: 0, bytes: content, manifest_pointer: Some(pointer) }.encode_to_vec())
    }
}

/// Creates a store in `path` from the records after the first. An error leaves nothing behind. Blocks.
pub(crate) fn unpack(records: impl Iterator<Item = io::Result<Vec<u8>>>, vfs: Arc<dyn Vfs>, path: &Path) -> io::Result<()> {
    let (mut incoming, mut manifest) = (IncomingStore::create(vfs, path)?, None);
    for record in records {
        let FileRecord { table, offset, bytes, manifest_pointer } = FileRecord::decode(&record?[..])?;
        match manifest_pointer {
            Some(pointer) => manifest = Some(Manifest { pointer, content: bytes }),
            None => incoming.write(table, offset, &bytes)?,
        }
    }
    let incomplete = || io::Error::new(io::ErrorKind::InvalidData, "the copy of the fleet store has no manifest");
    incoming.finish(&manifest.ok_or_else(incomplete)?)
}
