//! What all calls of one node share. Cheap to reach, nothing in it waits.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tidegate_consensus::Handle;
use tidegate_gateway::Sightings;
use tidegate_model::RequestId;
use tidegate_payloads::{Bucket, Payloads};
use tidegate_platform::Platform;
use tidegate_process::Networks;
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::Instant;

use crate::command_versions::CommandVersions;
use crate::config::Config;
use crate::event_log::EventLog;
use crate::journal::JournalReader;
use crate::limits::{BACKUPS_MAX, WATCHERS_MAX};
use crate::payloads::{Checksums, FileState};
use crate::published::{Published, SnapshotStore};
use crate::refusal::AdminCallError;
use crate::steering::{Discards, Records};
use crate::webhooks::Receivers;

/// What all calls of one node share.
pub struct Context {
    /// The node's settings.
    pub config: Config,
    /// The applied state.
    pub snapshots: Arc<SnapshotStore>,
    /// History and audit.
    pub journal: JournalReader,
    /// What devices sent, for the controller.
    pub records: Arc<Records>,
    /// Who is told by webhooks.
    pub(crate) receivers: Arc<Receivers>,
    /// Devices that asked this node, on their way to the others.
    pub sightings: Sightings,
    /// Counts of the device reports that this node did not admit.
    pub(crate) discards: Discards,
    /// What this build knows of commands.
    pub command_versions: CommandVersions,
    /// The seams: the wall clock stamps proposals, randomness makes request ids and seeds.
    pub platform: Platform,
    handle: OnceLock<Handle>,
    event_log: OnceLock<EventLog>,
    payloads: OnceLock<Arc<Payloads>>,
    bucket: OnceLock<Bucket>,
    /// Unused and missing files, and the state of the bucket.
    pub(crate) files: FileState,
    /// Files that are compared with their names, as far as they are.
    pub(crate) checksums: Checksums,
    /// Of the listeners, with their certificates.
    pub(crate) networks: Option<Arc<Networks>>,
    /// When this node last sent a whole backup, in milliseconds since the Unix epoch; 0: not since it started.
    pub(crate) backup_sent_at_ms: AtomicI64,
    /// Held while a new cluster is raised to its first version.
    pub(crate) beginning: Mutex<()>,
    watchers: Arc<Semaphore>,
    backups: Arc<Semaphore>,
    /// Set once the log is recovered, cleared when draining.
    is_open: AtomicBool,
    /// Set when this node's digest was found to differ from another's at an equal config version. Never cleared.
    has_diverged: AtomicBool,
    /// Until when writes have an answer, once the node is being stopped.
    answers_until: watch::Sender<Option<Instant>>,
}

impl Context {
    /// Shared parts of a node whose consensus does not run yet.
    #[must_use]
    pub fn new(
        config: Config,
        snapshots: Arc<SnapshotStore>,
        journal: JournalReader,
        records: Arc<Records>,
        platform: Platform,
    ) -> Self {
        Self {
            config,
            snapshots,
            journal,
            records,
            receivers: Arc::default(),
            sightings: Sightings::default(),
            discards: Discards::default(),
            command_versions: CommandVersions::of_this_build(),
            platform,
            handle: OnceLock::new(),
            event_log: OnceLock::new(),
            payloads: OnceLock::new(),
            bucket: OnceLock::new(),
            files: FileState::default(),
            checksums: Checksums::default(),
            networks: None,
            backup_sent_at_ms: AtomicI64::new(0),
            beginning: Mutex::new(()),
            watchers: Arc::new(Semaphore::new(WATCHERS_MAX)),
            backups: Arc::new(Semaphore::new(BACKUPS_MAX)),
            is_open: AtomicBool::new(false),
            has_diverged: AtomicBool::new(false),
            answers_until: watch::Sender::new(None),
        }
    }

    /// Says that consensus runs.
    pub fn attach(&self, handle: Handle) {
        let _is_first = self.handle.set(handle).is_ok();
    }

    /// Says that the event log runs.
    pub(crate) fn attach_event_log(&self, log: EventLog) {
        let _is_first = self.event_log.set(log).is_ok();
    }

    /// The event log, whether or not the cluster keeps events there; nothing while it does not run.
    pub(crate) fn event_log(&self) -> Option<&EventLog> {
        self.event_log.get()
    }

    /// Says where the files lie that the cluster keeps.
    pub(crate) fn attach_payloads(&self, payloads: Arc<Payloads>) {
        let _is_first = self.payloads.set(payloads).is_ok();
    }

    /// Says which store of objects keeps the files.
    pub(crate) fn attach_bucket(&self, bucket: Bucket) {
        let _is_first = self.bucket.set(bucket).is_ok();
    }

    /// The store of objects that keeps the files, if it is not the nodes themselves.
    pub(crate) fn bucket(&self) -> Option<&Bucket> {
        self.bucket.get()
    }

    /// The files that the cluster keeps.
    ///
    /// # Errors
    /// The node is starting.
    pub(crate) fn payloads(&self) -> Result<&Arc<Payloads>, AdminCallError> {
        self.payloads.get().ok_or(AdminCallError::NotReady)
    }

    /// Way into consensus.
    ///
    /// # Errors
    /// It does not run yet.
    pub fn handle(&self) -> Result<&Handle, AdminCallError> {
        self.handle.get().ok_or(AdminCallError::NotReady)
    }

    /// The newest state, whatever its age.
    ///
    /// # Errors
    /// The node has diverged or met an entry that it cannot carry out: nothing it has may be shown as the cluster's.
    pub fn published(&self) -> Result<Arc<Published>, AdminCallError> {
        if self.is_sound() { Ok(self.snapshots.load()) } else { Err(self.unready_door()) }
    }

    /// The newest state with the answers that it remembers.
    ///
    /// # Errors
    /// As [`published`](Self::published).
    pub async fn whole(&self) -> Result<Published, AdminCallError> {
        self.published()?;
        self.snapshots.whole().await.ok_or(AdminCallError::NotReady)
    }

    /// Whether what this node has may be served at all.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        !self.has_diverged.load(Ordering::Acquire) && self.snapshots.poison_reason().is_none()
    }

    /// Whether this node wants traffic.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Acquire) && self.is_sound()
    }

    /// Opens the node for traffic, or closes it.
    pub fn set_open(&self, is_open: bool) {
        self.is_open.store(is_open, Ordering::Release);
    }

    /// Says that the node is being stopped: a write that has no outcome at `instant` is answered without one.
    pub fn answer_until(&self, instant: Instant) {
        self.answers_until.send_replace(Some(instant));
    }

    /// Resolves when no write may wait any longer, because the node is being stopped.
    pub(crate) async fn out_of_time(&self) {
        let mut answers_until = self.answers_until.subscribe();
        let instant = answers_until.wait_for(Option::is_some).await.ok().and_then(|instant| *instant);
        match instant {
            Some(instant) => tokio::time::sleep_until(instant).await,
            // The sender is a part of this node, which is borrowed here.
            None => std::future::pending().await,
        }
    }

    /// Whether this node's digest was found to differ from another's.
    #[must_use]
    pub fn has_diverged(&self) -> bool {
        self.has_diverged.load(Ordering::Acquire)
    }

    /// Stops serving for good: the digest differs from another node's.
    pub fn set_diverged(&self) {
        self.has_diverged.store(true, Ordering::Release);
    }

    /// Proven age of the published state now.
    #[must_use]
    pub fn staleness(&self) -> Option<Duration> {
        self.handle.get()?.freshness().current_staleness()
    }

    /// Whether the node would answer a check now.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.is_open() && self.staleness().is_some_and(|age| age <= self.config.max_staleness)
    }

    /// A place among the watchers and followers of this node, held until dropped.
    ///
    /// # Errors
    /// All are taken.
    pub fn watcher_slot(&self) -> Result<OwnedSemaphorePermit, AdminCallError> {
        Arc::clone(&self.watchers).try_acquire_owned().map_err(|_| AdminCallError::Busy)
    }

    /// A place among the backups that this node sends, held until dropped.
    ///
    /// # Errors
    /// All are taken.
    pub fn backup_slot(&self) -> Result<OwnedSemaphorePermit, AdminCallError> {
        Arc::clone(&self.backups).try_acquire_owned().map_err(|_| AdminCallError::Busy)
    }

    /// Runs `work`, which may block or burn CPU, away from the async threads.
    ///
    /// # Errors
    /// It did not come to an end.
    pub async fn blocking<T: Send + 'static>(
        &self,
        name: &'static str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, AdminCallError> {
        let (done, result) = tokio::sync::oneshot::channel();
        let work = move || {
            // The caller may have gone; then nobody wants to know.
            let _is_wanted = done.send(work()).is_ok();
        };
        self.platform.spawner.spawn_blocking(name, Box::new(work));
        result.await.map_err(|_| AdminCallError::NotReady)
    }

    /// A request id for a caller that chose none.
    #[must_use]
    pub fn draw_request_id(&self) -> RequestId {
        let text = format!("auto-{:016x}{:016x}", self.platform.random.u64(), self.platform.random.u64());
        RequestId::new(&text).expect("letters, digits and a dash, 37 bytes")
    }
}
