//! The handle of the replica, shared by all services of a node.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tidegate_consensus::Handle;
use tidegate_distribution::Followers;
use tidegate_model::{Command, Principal, RequestId, Timestamp};
use tidegate_platform::Platform;
use tidegate_proto::types::v1 as types;
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::Instant;

use crate::changes::ChangeFeed;
use crate::error::{RequestError, Result};
use crate::journal::JournalReader;
use crate::limits::WATCHERS_MAX;
use crate::published::{Published, SnapshotStore};
use crate::task_failures::TaskFailures;

/// The settings that the replica and its users need.
#[derive(Clone, Debug)]
pub struct ReplicaConfig {
    /// This node's id.
    pub node: u64,
    /// The cluster's id.
    pub cluster_id: u128,
    /// The cluster's name.
    pub cluster_name: String,
    /// The maximum age of the state behind a check.
    pub max_staleness: Duration,
    /// Timeout of a linearizable read.
    pub read_timeout: Duration,
    /// Timeout of a write.
    pub write_timeout: Duration,
    /// The newest cluster version that this build supports.
    pub supported_version: u32,
    /// Whether a new product is public unless it says otherwise.
    pub are_products_public: bool,
    /// Where the node's keys are.
    pub data_dir: std::path::PathBuf,
}

/// A condition outside the replicated state that the leader checks before it proposes a command.
pub trait Precondition: Send + Sync {
    /// Fails if the command must not be proposed now.
    fn check<'a>(&'a self, command: &'a Command) -> BoxFuture<'a, Result<()>>;
}

/// Reads and writes the configuration, from any node.
pub struct Replica {
    /// The settings.
    pub config: ReplicaConfig,
    /// The Raft group of the configuration.
    pub consensus: Handle,
    /// The applied state.
    pub snapshots: Arc<SnapshotStore>,
    /// History and audit.
    pub journal: JournalReader,
    /// Past changes of the catalog.
    pub changes: ChangeFeed,
    /// Clock, randomness, files, sockets and tasks.
    pub platform: Platform,
    /// The edges that follow this node.
    pub followers: Followers,
    /// Its background tasks that fail.
    pub task_failures: TaskFailures,
    /// Weak, because its implementation holds the replica.
    pub(crate) precondition: OnceLock<Weak<dyn Precondition>>,
    /// Held while the leader raises the cluster version.
    pub(crate) raise_lock: Mutex<()>,
    pub(crate) keys: Mutex<Option<Arc<crate::keys::Keys>>>,
    watchers: Arc<Semaphore>,
    /// Set once all services run, cleared when draining.
    is_open: AtomicBool,
    is_drained: AtomicBool,
    /// When pending writes give up during shutdown.
    drain_deadline: watch::Sender<Option<Instant>>,
}

impl Replica {
    /// Wraps a running Raft group. It accepts no write until [`start`](Self::start).
    #[must_use]
    pub fn new(
        config: ReplicaConfig,
        consensus: Handle,
        snapshots: Arc<SnapshotStore>,
        journal: JournalReader,
        platform: Platform,
    ) -> Arc<Self> {
        let changes =
            ChangeFeed { snapshots: Arc::clone(&snapshots), journal: journal.clone(), spawner: Arc::clone(&platform.spawner) };
        Arc::new(Self {
            config,
            consensus,
            snapshots,
            journal,
            changes,
            platform,
            precondition: OnceLock::new(),
            keys: Mutex::default(),
            raise_lock: Mutex::new(()),
            watchers: Arc::new(Semaphore::new(WATCHERS_MAX)),
            followers: Followers::default(),
            task_failures: Default::default(),
            is_drained: AtomicBool::new(false),
            is_open: AtomicBool::new(false),
            drain_deadline: watch::Sender::new(None),
        })
    }

    /// The newest state, however stale. Fails if the node has diverged or met an entry that it cannot apply.
    pub fn published(&self) -> Result<Arc<Published>> {
        if self.snapshots.is_servable() { Ok(self.snapshots.load()) } else { Err(self.not_ready_error()) }
    }

    /// The newest state, including its request table.
    pub async fn published_with_requests(&self) -> Result<Published> {
        self.published()?;
        self.snapshots.load_with_requests().await.ok_or(RequestError::NotReady)
    }

    /// The outcome of a caller's earlier write, if it succeeded and this node has applied it.
    pub async fn stored_outcome(&self, principal: &Principal, id: &RequestId) -> Result<Option<types::Outcome>> {
        let published = self.published_with_requests().await?;
        let result =
            published.state.requests().get(principal, id).and_then(|record| crate::codec::result_out(&record.result).kind);
        Ok(if let Some(types::result::Kind::Outcome(outcome)) = result { Some(outcome) } else { None })
    }

    /// Logs a failure of a background task, and lists it until the task succeeds. `task` completes the sentence "cannot ...".
    pub fn report_task<T>(&self, task: &str, result: std::result::Result<T, impl std::fmt::Display>) -> Option<T> {
        match &result {
            Ok(_) => self.task_failures.clear(task),
            Err(error) => {
                tracing::warn!(%error, "cannot {task}");
                self.task_failures.record(task, error.to_string(), self.now().as_millis());
            }
        }
        result.ok()
    }

    /// Whether this node believes that it is the leader.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.consensus.leadership().borrow().is_local
    }

    /// Whether this node accepts traffic.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Acquire) && self.snapshots.is_servable()
    }

    /// Opens the node for traffic, or closes it.
    pub fn set_open(&self, is_open: bool) {
        self.is_open.store(is_open, Ordering::Release);
    }

    /// Whether an operator has taken the node out of load balancing. It still serves the requests that reach it.
    #[must_use]
    pub fn is_drained(&self) -> bool {
        self.is_drained.load(Ordering::Acquire)
    }

    /// Drains the node, or ends that.
    pub fn set_drained(&self, is_drained: bool) {
        self.is_drained.store(is_drained, Ordering::Release);
    }

    /// Makes writes that are still pending at `deadline` fail with an unknown outcome.
    pub fn drain_writes(&self, deadline: Instant) {
        self.drain_deadline.send_replace(Some(deadline));
    }

    /// Resolves at the deadline of [`drain_writes`](Self::drain_writes).
    pub(crate) async fn drained(&self) {
        let deadline = self.drain_deadline.subscribe().wait_for(Option::is_some).await.ok().and_then(|deadline| *deadline);
        tokio::time::sleep_until(deadline.expect("the replica owns the sender")).await;
    }

    /// The proven age of the published state.
    #[must_use]
    pub fn staleness(&self) -> Option<Duration> {
        self.consensus.freshness().current_staleness()
    }

    /// Whether the published state is within the staleness bound.
    #[must_use]
    pub fn is_fresh(&self) -> bool {
        self.staleness().is_some_and(|age| age <= self.config.max_staleness)
    }

    /// Whether the node would serve a check now.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.is_open() && self.is_fresh()
    }

    /// This node's wall clock.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        Timestamp::from_millis(self.platform.clock.wall_ms())
    }

    /// The time for decisions, which does not follow one node's clock alone.
    #[must_use]
    pub fn decision_time(&self) -> Timestamp {
        Timestamp::from_millis(self.consensus.freshness().decision_wall_ms())
    }

    /// A permit for one watch, tail or following edge. Fails if all are taken.
    pub fn watcher_slot(&self) -> Result<OwnedSemaphorePermit> {
        Arc::clone(&self.watchers).try_acquire_owned().map_err(|_| RequestError::Busy)
    }

    /// Runs `work`, which may block or burn CPU, off the async threads.
    pub async fn blocking<T: Send + 'static>(&self, name: &'static str, work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
        self.platform.spawner.run_blocking(name, work).await.map_err(|_| RequestError::NotReady)
    }

    /// A request id for a caller that sent none.
    #[must_use]
    pub fn generate_request_id(&self) -> RequestId {
        let text = format!("auto-{:016x}{:016x}", self.platform.random.u64(), self.platform.random.u64());
        RequestId::new(&text).expect("letters, digits and a dash, 37 bytes")
    }
}
