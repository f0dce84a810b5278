//! Starts the service: its storage, its peer handler and its background tasks.

use std::sync::Arc;

use tidegate_consensus::Handle;
use tidegate_pieces::PieceCache;
use tidegate_replica::peer::Router;
use tidegate_replica::{Replica, Result, TaskGroup};
use tidegate_store::PieceStore;

use crate::bucket::Bucket;
use crate::payloads::{Payloads, PayloadsConfig, STORE_DIR};
use crate::peer_source::PeerSource;
use crate::transport::Transport;
use crate::{gc_loop, monitor, ownership, peer_requests, repair};

/// The directory that caches a bucket. It is apart from [`STORE_DIR`], whose files may exist nowhere else.
const CACHE_DIR: &str = "payload-cache";

/// Why the storage cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The directory cannot be used.
    #[error("cannot open the files of bundles")]
    Disk(#[from] tidegate_store::Fault),
    /// The bucket cannot be used.
    #[error("payloads.bucket {url:?}: {rule}")]
    Bucket {
        /// Its URL.
        url: String,
        /// What is wrong with it or its environment variables.
        rule: String,
    },
}

impl Payloads {
    /// Opens the storage. Other nodes are unreachable until [`start`](Self::start).
    pub fn open(config: PayloadsConfig, replica: Arc<Replica>) -> Result<Arc<Self>, OpenError> {
        let (platform, transport) = (&replica.platform, Arc::<Transport>::default());
        let open_bucket = |url: &String| Bucket::open(url, platform).map_err(|rule| OpenError::Bucket { url: url.clone(), rule });
        let bucket = config.bucket.as_ref().map(open_bucket).transpose()?;
        let open = |folder| PieceStore::open(Arc::clone(&platform.vfs), &config.data_dir.join(folder));
        let spawner = Arc::clone(&platform.spawner);
        let pieces = match bucket.clone() {
            Some(bucket) => PieceCache::bounded(open(CACHE_DIR)?, Arc::new(bucket), spawner, config.cache_bytes)?,
            None => {
                let peers = PeerSource::new(replica.consensus.clone(), Arc::clone(&transport));
                PieceCache::new(open(STORE_DIR)?, Arc::new(peers), spawner)
            }
        };
        let (checksums, collector, findings, checking, has_claimed, is_bucket_failing) = Default::default();
        let payloads = Arc::new(Self {
            config,
            pieces,
            replica,
            bucket,
            transport,
            checksums,
            collector,
            findings,
            checking,
            has_claimed,
            is_bucket_failing,
        });
        payloads.watch_losses();
        Ok(payloads)
    }

    /// Transfers files on the connections of `group` from now on, and handles this service's requests on all `routers`.
    pub fn start(self: &Arc<Self>, group: Handle, routers: [&Router; 2], tasks: &TaskGroup) {
        self.transport.0.get_or_init(|| group);
        routers.into_iter().for_each(|router| router.add(self, peer_requests::handle));
        tasks.spawn("file repair", repair::run_repair(Arc::clone(self)));
        tasks.spawn("file monitor", monitor::run_monitor(Arc::clone(self)));
        tasks.spawn("bucket claims", ownership::watch_claims(Arc::clone(self)));
        tasks.spawn("file gc", gc_loop::run_gc(Arc::clone(self)));
    }
}
