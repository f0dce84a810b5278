//! The state and compiled snapshot that readers see, swapped atomically after each batch of entries.
//!
//! There is one writer, which readers never block. Every read starts with [`SnapshotStore::load`].
//!
//! The request table changes with every entry but is rarely read. If readers always shared it, each entry would pay for
//! copy-on-write in a table of a million rows. So it is shared only between batches: see [`SnapshotStore::load_with_requests`].

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use arc_swap::ArcSwap;
use tidegate_distribution::{Batch, RecentBatches, Roots};
use tidegate_eligibility::Snapshot;
use tidegate_machine::{RequestTable, State};
use tidegate_model::Digest;
use tokio::sync::{Notify, SetOnce, watch};

use crate::limits::RECENT_DIGESTS_MAX;

/// The immutable state at one log index.
#[derive(Clone)]
pub struct Published {
    /// The replicated state, without its request table; see [`SnapshotStore::load_with_requests`].
    pub state: State,
    /// Its catalog, compiled.
    pub snapshot: Snapshot,
    /// The hashes of its catalog.
    pub roots: Roots,
}

/// Holds the newest [`Published`].
pub struct SnapshotStore {
    /// Set once this node's digest differed from the leader's at the same config version. Never cleared.
    has_diverged: AtomicBool,
    current: ArcSwap<Published>,
    recent: Mutex<RecentBatches>,
    digests: Mutex<VecDeque<(u64, Digest)>>,
    /// The request table and its log index, while it is shared.
    requests: Mutex<Option<(u64, RequestTable)>>,
    /// Wakes readers that wait for the request table.
    requests_shared: Notify,
    /// Each of those readers holds a clone. While there are any, the table stays shared.
    waiters: Arc<()>,
    /// Epoch and config version of `current`; wakes watchers.
    version: watch::Sender<(u64, u64)>,
    /// Generation of the tokens of `current`. Token changes do not move the config version.
    auth_epoch: watch::Sender<u64>,
    /// Set when an entry cannot be applied. Nothing may be served afterwards.
    poison: SetOnce<String>,
}

impl SnapshotStore {
    #[must_use]
    /// A store that shows this initial state.
    pub fn new(state: State, snapshot: Snapshot) -> Self {
        let recent = RecentBatches::from(state.config_version());
        let roots = Roots::of(state.catalog());
        Self {
            has_diverged: AtomicBool::new(false),
            version: watch::Sender::new((state.epoch(), state.config_version())),
            auth_epoch: watch::Sender::new(state.auth_epoch()),
            requests: Mutex::new(Some((state.applied_index(), state.requests().clone()))),
            requests_shared: Notify::new(),
            waiters: Arc::default(),
            current: ArcSwap::from_pointee(Published { state: state.without_requests(), snapshot, roots }),
            recent: Mutex::new(recent),
            digests: Mutex::new(VecDeque::new()),
            poison: SetOnce::new(),
        }
    }

    /// The newest state. Later calls never return an older one.
    #[must_use]
    pub fn load(&self) -> Arc<Published> {
        self.current.load_full()
    }

    /// Like [`load`](Self::load) without touching a reference count. Hold it no longer than one check.
    #[must_use]
    pub fn peek(&self) -> arc_swap::Guard<Arc<Published>> {
        self.current.load()
    }

    /// Replaces the state after a batch of entries. Must be called in log order.
    pub fn publish(&self, published: Published, batches: Vec<Batch>) {
        let version = (published.state.epoch(), published.state.config_version());
        lock(&self.recent).extend(batches);
        self.record_digest(version.1, published.snapshot.digest());
        self.store(published);
        self.version.send_if_modified(|current| std::mem::replace(current, version) != version);
    }

    /// Replaces the state after a snapshot install. The changes that led to it are unknown, so the recent ones are discarded.
    pub fn replace(&self, published: Published) {
        let version = (published.state.epoch(), published.state.config_version());
        *lock(&self.recent) = RecentBatches::from(version.1);
        self.record_digest(version.1, published.snapshot.digest());
        self.store(published);
        self.version.send_replace(version);
    }

    fn store(&self, published: Published) {
        let auth_epoch = published.state.auth_epoch();
        self.current.store(Arc::new(published));
        self.auth_epoch.send_if_modified(|current| std::mem::replace(current, auth_epoch) != auth_epoch);
    }

    /// Changes whenever a token is created, replaced or revoked.
    #[must_use]
    pub fn auth_epochs(&self) -> watch::Receiver<u64> {
        self.auth_epoch.subscribe()
    }

    /// Shares the request table until [`unshare_requests`](Self::unshare_requests).
    pub(crate) fn share_requests(&self, applied_index: u64, requests: RequestTable) {
        *lock(&self.requests) = Some((applied_index, requests));
        self.requests_shared.notify_waiters();
    }

    /// Drops the shared request table, unless a reader waits for it.
    pub(crate) fn unshare_requests(&self) {
        if Arc::strong_count(&self.waiters) == 1 {
            let taken = lock(&self.requests).take();
            drop(taken);
        }
    }

    /// The newest state with its request table. Waits for the current batch to end; `None` if the store is poisoned first.
    pub async fn load_with_requests(&self) -> Option<Published> {
        let _waiter = Arc::clone(&self.waiters);
        loop {
            let mut requests_shared = pin!(self.requests_shared.notified());
            requests_shared.as_mut().enable();
            let published = self.try_load_with_requests();
            if published.is_some() || self.poison_reason().is_some() {
                return published;
            }
            requests_shared.await;
        }
    }

    /// The state with its request table, if both are at the same index.
    fn try_load_with_requests(&self) -> Option<Published> {
        let published = self.load();
        let requests = lock(&self.requests);
        let (_, table) = requests.as_ref().filter(|(applied_index, _)| *applied_index == published.state.applied_index())?;
        let Published { state, snapshot, roots } = Published::clone(&published);
        Some(Published { state: state.with_requests(table.clone()), snapshot, roots })
    }

    fn record_digest(&self, config_version: u64, digest: Digest) {
        let mut digests = lock(&self.digests);
        if digests.back().is_some_and(|(last, _)| *last == config_version) {
            return;
        }
        if digests.len() == RECENT_DIGESTS_MAX {
            digests.pop_front();
        }
        digests.push_back((config_version, digest));
    }

    /// The digest that this node had at `config_version`, if it is recent.
    pub(crate) fn digest_at(&self, config_version: u64) -> Option<Digest> {
        let digests = lock(&self.digests);
        digests.iter().find(|(version, _)| *version == config_version).map(|(_, digest)| *digest)
    }

    /// Changes after `config_version`, oldest first, if all are still in memory.
    #[must_use]
    pub fn recent_since(&self, config_version: u64) -> Option<Vec<Batch>> {
        lock(&self.recent).since(config_version)
    }

    /// The oldest config version from which [`recent_since`](Self::recent_since) has everything.
    pub(crate) fn recent_floor(&self) -> u64 {
        lock(&self.recent).floor()
    }

    /// Subscribes to (epoch, config version).
    #[must_use]
    pub fn versions(&self) -> watch::Receiver<(u64, u64)> {
        self.version.subscribe()
    }

    /// Stops all serving because this node cannot apply its log: an entry is unsupported, or the state is unreadable.
    pub fn poison(&self, reason: String) {
        if self.poison.set(reason).is_ok() {
            self.requests_shared.notify_waiters();
        }
    }

    /// Why the store is poisoned, if it is.
    #[must_use]
    pub fn poison_reason(&self) -> Option<&str> {
        self.poison.get().map(String::as_str)
    }

    /// Resolves when the store is poisoned.
    pub async fn when_poisoned(&self) -> String {
        self.poison.wait().await.clone()
    }

    /// Whether the state may be served at all.
    #[must_use]
    pub fn is_servable(&self) -> bool {
        !self.has_diverged() && self.poison_reason().is_none()
    }

    /// Whether this node's digest was found to differ from the leader's.
    #[must_use]
    pub fn has_diverged(&self) -> bool {
        self.has_diverged.load(Ordering::Acquire)
    }

    pub(crate) fn set_diverged(&self) {
        self.has_diverged.store(true, Ordering::Release);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no panic happens under this lock")
}
