//! The files that the cluster keeps itself.
//!
//! Their bytes never pass the log: the catalog names a file by its SHA-256, in the `url` of an artifact. Either every node stores all
//! files, or they are in a shared `bucket` and nodes cache them. `upload` accepts new files, and a bundle is accepted only once its files
//! are durable (`availability`). Four tasks run in the background: `repair`, `monitor`, `ownership` and `gc`.

mod availability;
mod bucket;
mod checksums;
mod gc;
mod limits;
mod monitor;
mod others;
mod ownership;
mod recheck;
mod repair;
mod status;
mod streamed;
mod upload;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::Bytes;
use tidegate_model::{BundleState, Catalog};
use tidegate_payloads::{Bucket, Collector, Inventory, Payloads};
use tidegate_proto::edge::v1::FetchPieceRequest;
use tidegate_store::{ContentId, PieceList, PieceStore};
use tokio::sync::{Mutex, OnceCell};

use self::recheck::Reporting;
use crate::context::Context;
use crate::failure::StartFailure;
use crate::limits::PIECE_PART_BYTES;
use crate::refusal::AdminCallError;
use crate::wire::{PayloadAnswer, PayloadQuestion, PieceAnswer, PieceOffer, PieceQuestion};

pub(crate) use self::checksums::Checksums;
pub(crate) use self::status::FileMetrics;

/// Folder of the files that this node keeps.
pub(crate) const KEPT: &str = "payloads";
/// Folder of those in a bucket that were asked for here last. What lies in the other one may be nowhere else.
const CACHED: &str = "payload-cache";

/// What the calls and background tasks of one node share about its files.
#[derive(Default)]
pub(crate) struct FileState {
    /// A node that reports having a file keeps it for the grace period. So this is locked both for the report and for deletions.
    collector: Mutex<Collector>,
    findings: std::sync::Mutex<monitor::Findings>,
    /// Held from looking for a file until its hold is written, so that an older result cannot overwrite a newer one.
    checking: Mutex<()>,
    has_claimed: OnceCell<()>,
    is_bucket_failing: AtomicBool,
}

/// Starts the background tasks. They end with the node.
pub(crate) fn spawn_tasks(context: &Arc<Context>) {
    let spawner = &context.platform.spawner;
    spawner.spawn("file repair", Box::pin(repair::run_repair(Arc::downgrade(context))));
    spawner.spawn("file monitor", Box::pin(monitor::run_monitor(Arc::downgrade(context))));
    spawner.spawn("bucket claims", Box::pin(ownership::watch_claims(Arc::downgrade(context))));
    spawner.spawn("file gc", Box::pin(gc::run_gc(Arc::downgrade(context))));
}

/// Opens the folder of the files and gives it to the node.
///
/// # Errors
/// The disk.
pub(crate) fn attach(context: &Arc<Context>) -> Result<(), StartFailure> {
    let platform = &context.platform;
    let open = |folder| PieceStore::open(Arc::clone(&platform.vfs), &context.config.data_dir.join(folder));
    let (spawner, node) = (Arc::clone(&platform.spawner), Arc::downgrade(context));
    let payloads = match &context.config.payload_bucket {
        None => Payloads::new(open(KEPT)?, Arc::new(Reporting(others::Others::new(node.clone()), node)), spawner),
        Some(url) => {
            let bucket = Bucket::open(url, platform).map_err(|rule| StartFailure::Bucket { url: url.clone(), rule })?;
            context.attach_bucket(bucket.clone());
            Payloads::bounded(open(CACHED)?, Arc::new(Reporting(bucket, node)), spawner, context.config.payload_cache_bytes)?
        }
    };
    context.attach_payloads(payloads);
    Ok(())
}

/// The files that bundles of a catalog name, unless they are recalled.
pub(crate) fn wanted(catalog: &Catalog) -> BTreeSet<ContentId> {
    let bundles = catalog.bundles().values().map(|bundle| &bundle.body).filter(|bundle| bundle.state != BundleState::Recalled);
    let kept = bundles.flat_map(|bundle| &bundle.artifacts).filter(|artifact| artifact.is_kept());
    kept.filter_map(|artifact| ContentId::parse(&artifact.sha256)).collect()
}

fn id(bytes: &[u8]) -> Option<ContentId> {
    Some(ContentId(bytes.try_into().ok()?))
}

fn scan_pause(shortest: Duration, inventory: &Inventory) -> Duration {
    shortest + limits::SCAN_PAUSE_PER_PIECE * u32::try_from(inventory.pieces.len()).unwrap_or(u32::MAX)
}

impl Context {
    /// Some bytes of a piece for another node; none if it is not here.
    pub(crate) async fn piece_for_another(&self, question: PieceQuestion) -> PieceAnswer {
        let read = async {
            let (piece, payloads) = (id(&question.piece)?, self.payloads().ok()?);
            let whole = payloads.on_disk(move |payloads| payloads.store().len(piece)).await.ok()??;
            let bytes = usize::try_from(whole.checked_sub(question.from)?).ok()?.min(PIECE_PART_BYTES);
            payloads.read(piece, question.from, bytes, whole).await.ok()?
        };
        PieceAnswer { data: read.await.unwrap_or_default() }
    }

    /// Gets a piece that another node has; nothing if that does not work now.
    pub(crate) async fn take_offered_piece(&self, offer: PieceOffer) -> Option<PayloadAnswer> {
        let (piece, payloads) = (id(&offer.piece)?, self.payloads().ok()?);
        let is_here = payloads.on_disk(move |payloads| payloads.store().len(piece)).await.ok()?.is_some();
        if !is_here {
            payloads.fetch(piece, offer.bytes.into()).await.ok()?;
        }
        Some(PayloadAnswer::default())
    }

    /// Whether a file is here whole. If its list comes along, it will be, as far as this node can do something about it.
    pub(crate) async fn payload_for_another(&self, question: PayloadQuestion) -> PayloadAnswer {
        let Some(file) = id(&question.file) else { return PayloadAnswer::default() };
        let mut unused = self.files.collector.lock().await;
        unused.use_file(file);
        if let Some(list) = self.whole_payload(file).await {
            return PayloadAnswer { list: list.encode().into() };
        }
        drop(unused);
        let list = PieceList::decode(Path::new("question"), &question.list).ok().filter(|list| list.file() == file);
        if let (Some(list), Ok(payloads)) = (list, self.payloads()) {
            self.obtain_beside(payloads, list);
        }
        PayloadAnswer::default()
    }

    /// The pieces of a file that a bundle names and that may be fetched.
    pub(crate) async fn served_payload(&self, sha256: &[u8]) -> Result<Arc<PieceList>, AdminCallError> {
        let file = id(sha256).ok_or_else(|| AdminCallError::field("sha256", "", "must have 32 bytes"))?;
        let not_found = || AdminCallError::NotFound(format!("file {file}"), None);
        if !wanted(self.published()?.state.catalog()).contains(&file) {
            return Err(not_found());
        }
        self.payloads()?.list(file).await?.ok_or_else(not_found)
    }

    /// Some bytes of a piece for an edge; a node that does not have it yet gets it from the others.
    pub(crate) async fn piece_for_edge(&self, request: &FetchPieceRequest) -> Result<Bytes, AdminCallError> {
        let piece = id(&request.piece).ok_or_else(|| AdminCallError::field("piece", "", "must have 32 bytes"))?;
        let bytes_max = Some(request.bytes_max as usize).filter(|max| *max > 0).unwrap_or(PIECE_PART_BYTES).min(PIECE_PART_BYTES);
        let part = self.payloads()?.part(piece, request.from, bytes_max, request.piece_bytes.into());
        Ok(part.await?.0)
    }

    /// Whether this node is the leader, with a fresh catalog.
    fn leads(&self) -> bool {
        self.knows_catalog() && self.handle().is_ok_and(|handle| handle.leadership().borrow().is_here)
    }

    /// What the bucket holds, or else this node's disk.
    async fn inventory(&self) -> Result<Inventory, AdminCallError> {
        Ok(match self.bucket() {
            Some(bucket) => bucket.inventory().await?,
            None => self.payloads()?.on_disk(|payloads| Inventory::of_disk(payloads.store())).await?,
        })
    }

    /// The list of a file that is here whole.
    async fn whole_payload(&self, file: ContentId) -> Option<PieceList> {
        let here = self.payloads().ok()?.on_disk(move |payloads| {
            let list = payloads.store().list(file)?;
            let is_whole =
                list.as_ref().map(|list| payloads.store().missing(list)).transpose()?.is_some_and(|lacks| lacks.is_empty());
            Ok(list.filter(|_| is_whole))
        });
        here.await.inspect_err(|error| tracing::warn!(%file, %error, "a file cannot be looked at")).ok().flatten()
    }

    /// Gets what is missing of a file while the caller goes on. Asked for twice, each piece still comes once.
    fn obtain_beside(&self, payloads: &Arc<Payloads>, list: PieceList) {
        let payloads = Arc::clone(payloads);
        let task = async move {
            let file = list.file();
            if let Err(error) = payloads.obtain(&list).await {
                tracing::debug!(%file, %error, "a file is not here yet");
            }
        };
        self.platform.spawner.spawn("payload", Box::pin(task));
    }
}

/// A message with nothing but the id of a file.
fn about(file: ContentId) -> PayloadQuestion {
    PayloadQuestion { file: Bytes::copy_from_slice(&file.0), list: Bytes::new() }
}
