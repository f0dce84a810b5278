//! The handle of the payloads service.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::Bytes;
use tidegate_model::{BundleState, Catalog};
use tidegate_pieces::PieceCache;
use tidegate_proto::edge::v1::FetchPieceRequest;
use tidegate_proto::peer::v1::PayloadQuestion;
use tidegate_replica::{Replica, RequestError, Result};
use tidegate_store::{ContentId, PieceList};
use tokio::sync::{Mutex, OnceCell};

use crate::bucket::Bucket;
use crate::checksums::Checksums;
use crate::findings::Findings;
use crate::gc::Collector;
use crate::inventory::Inventory;
use crate::limits::{PIECE_PART_BYTES, SCAN_INTERVAL_PER_PIECE};
use crate::transport::Transport;

/// The directory of the files that a node stores, within its data directory.
pub const STORE_DIR: &str = "payloads";

/// Settings of the payloads service.
#[derive(Clone, Debug)]
pub struct PayloadsConfig {
    /// The node's data directory.
    pub data_dir: PathBuf,
    /// The URL of a shared bucket. Without one, every node stores all files.
    pub bucket: Option<String>,
    /// The size of a node's cache of the bucket.
    pub cache_bytes: u64,
    /// How long an unused file is retained.
    pub gc_grace: Duration,
}

/// Accepts, replicates and serves hosted files, from any node.
pub struct Payloads {
    /// The settings.
    pub config: PayloadsConfig,
    /// Reads files, and fetches what this node lacks.
    pub pieces: Arc<PieceCache>,
    pub(crate) replica: Arc<Replica>,
    pub(crate) bucket: Option<Bucket>,
    pub(crate) transport: Arc<Transport>,
    pub(crate) checksums: Checksums,
    /// A node that reports having a file retains it for the grace period. So this is locked both for the report and for deletions.
    pub(crate) collector: Mutex<Collector>,
    pub(crate) findings: std::sync::Mutex<Findings>,
    /// Held from looking for a file until its hold is written, so that an older result cannot overwrite a newer one.
    pub(crate) checking: Mutex<()>,
    pub(crate) has_claimed: OnceCell<()>,
    pub(crate) is_bucket_failing: AtomicBool,
}

/// The files that bundles of a catalog name, unless they are recalled.
pub(crate) fn wanted(catalog: &Catalog) -> BTreeSet<ContentId> {
    let bundles = catalog.bundles().values().map(|bundle| &bundle.body).filter(|bundle| bundle.state != BundleState::Recalled);
    let hosted = bundles.flat_map(|bundle| &bundle.artifacts).filter(|artifact| artifact.is_hosted());
    hosted.filter_map(|artifact| ContentId::parse(&artifact.sha256)).collect()
}

pub(crate) fn parse_id(bytes: &[u8]) -> Option<ContentId> {
    Some(ContentId(bytes.try_into().ok()?))
}

pub(crate) fn scan_interval(shortest: Duration, inventory: &Inventory) -> Duration {
    shortest + SCAN_INTERVAL_PER_PIECE * u32::try_from(inventory.pieces.len()).unwrap_or(u32::MAX)
}

impl Payloads {
    /// The piece list of a file, if a bundle that is not recalled references it.
    pub async fn served_payload(&self, sha256: &[u8]) -> Result<Arc<PieceList>> {
        let file = parse_id(sha256).ok_or_else(|| RequestError::field("sha256", "", "must have 32 bytes"))?;
        let not_found = || RequestError::NotFound(format!("file {file}"), None);
        if !wanted(self.replica.published()?.state.catalog()).contains(&file) {
            return Err(not_found());
        }
        self.pieces.list(file).await?.ok_or_else(not_found)
    }

    /// Reads a part of a piece for an edge, fetching the piece first if necessary.
    pub async fn piece_for_edge(&self, request: &FetchPieceRequest) -> Result<Bytes> {
        let piece = parse_id(&request.piece).ok_or_else(|| RequestError::field("piece", "", "must have 32 bytes"))?;
        let bytes_max = Some(request.bytes_max as usize).filter(|max| *max > 0).unwrap_or(PIECE_PART_BYTES).min(PIECE_PART_BYTES);
        let part = self.pieces.part(piece, request.from, bytes_max, request.piece_bytes.into());
        Ok(part.await?.0)
    }

    /// Whether this node is the leader, with a fresh catalog.
    pub(crate) fn leads(&self) -> bool {
        self.replica.is_fresh() && self.replica.is_leader()
    }

    /// What the bucket holds, or else this node's disk.
    pub(crate) async fn inventory(&self) -> Result<Inventory> {
        Ok(match self.bucket.as_ref() {
            Some(bucket) => bucket.inventory().await?,
            None => self.pieces.on_disk(|cache| Inventory::of_disk(cache.store())).await?,
        })
    }

    /// The piece list of a file, if this node stores all its pieces.
    pub(crate) async fn complete_list(&self, file: ContentId) -> Option<PieceList> {
        let stored = self.pieces.on_disk(move |cache| {
            let list = cache.store().list(file)?;
            let is_complete =
                list.as_ref().map(|list| cache.store().missing(list)).transpose()?.is_some_and(|missing| missing.is_empty());
            Ok(list.filter(|_| is_complete))
        });
        stored.await.inspect_err(|error| tracing::warn!(%file, %error, "cannot check a stored file")).ok().flatten()
    }
}

/// A request for the presence and piece list of a file.
pub(crate) fn file_request(file: ContentId) -> PayloadQuestion {
    PayloadQuestion { file: Bytes::copy_from_slice(&file.0), list: Bytes::new() }
}
