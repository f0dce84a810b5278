//! A [`Handle`] that exists before its node has started, and stays valid across restarts of the node.

use std::future::ready;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tidegate_platform::{Freshness, Platform};
use tidegate_store::LogState;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::handle::{ChangeError, DiscoverError, Handle, Port, Priority, ProposeError, Proposed, ReadError, ScrubError};
use crate::peer::identify::identify;
use crate::peer::link::Link;
use crate::peer::route::Identity;
use crate::recovery::{Recovery, StartupLog};
use crate::rpc::{NotDelivered, RpcError, Target};
use crate::settings::Settings;
use crate::status::{Counters, Leadership, Member, Role, SnapshotStatus, Status};

/// Holds a running node, or none. While it is empty, its handle is that of a stopped node without members, which can still
/// [discover](Handle::discover) other nodes.
pub struct Slot(Arc<Inner>);

struct Inner {
    node: ArcSwapOption<Handle>,
    leadership: watch::Sender<Leadership>,
    identity: Identity,
    platform: Platform,
}

impl Slot {
    /// An empty slot for the node with these settings, and its handle.
    #[must_use]
    pub fn new(settings: &Settings, platform: Platform) -> (Self, Handle) {
        let freshness = Freshness::new(Arc::clone(&platform.clock), settings.max_staleness);
        freshness.unreachable();
        let no_log = StartupLog::new(&LogState::default(), None);
        let recovery = Recovery::new(Arc::clone(&platform.clock), freshness.clone(), settings.max_staleness, no_log);
        let me = Member { id: settings.node, ..Member::default() };
        let identity = Identity { cluster_id: settings.cluster_id, epoch: settings.epoch, group: settings.group, me };
        let inner = Arc::new(Inner { node: ArcSwapOption::empty(), leadership: watch::Sender::default(), identity, platform });
        (Self(Arc::clone(&inner)), Handle { port: inner, freshness, recovery })
    }

    /// Sends further calls to `node`.
    pub fn fill(&self, node: Handle) {
        let (inner, mut changes) = (Arc::downgrade(&self.0), node.leadership());
        self.0.node.store(Some(Arc::new(node)));
        self.0.copy_leadership();
        // Ends when the node is dropped.
        let follow = async move {
            while changes.changed().await.is_ok()
                && let Some(inner) = inner.upgrade()
            {
                inner.copy_leadership();
            }
        };
        self.0.platform.spawner.spawn("slot-leadership", Box::pin(follow));
    }

    /// Refuses further calls. The node keeps running until it is shut down.
    pub fn clear(&self) {
        self.0.node.store(None);
        self.0.copy_leadership();
    }
}

impl Inner {
    fn copy_leadership(&self) {
        // Read under the lock of the channel, so that the last writer has the newest value.
        self.leadership.send_if_modified(|known| {
            let current = self.with_node(|node| *node.leadership().borrow()).unwrap_or_default();
            std::mem::replace(known, current) != current
        });
    }

    fn with_node<T>(&self, call: impl FnOnce(&dyn Port) -> T) -> Option<T> {
        self.node.load().as_ref().map(|node| call(&*node.port))
    }

    /// Calls the node, or fails with `stopped`.
    fn forward<T: Send + 'static, E: Send + 'static>(
        &self,
        stopped: E,
        call: impl FnOnce(&dyn Port) -> BoxFuture<'static, Result<T, E>>,
    ) -> BoxFuture<'static, Result<T, E>> {
        self.with_node(call).unwrap_or_else(|| ready(Err(stopped)).boxed())
    }
}

impl Port for Inner {
    fn node(&self) -> u64 {
        self.identity.me.id
    }

    fn propose(
        &self,
        payload: Bytes,
        priority: Priority,
        deadline: Instant,
    ) -> BoxFuture<'static, Result<Proposed, ProposeError>> {
        self.forward(ProposeError::Stopped, |node| node.propose(payload, priority, deadline))
    }

    fn confirm_writable(&self, priority: Priority, deadline: Instant) -> BoxFuture<'static, Result<(), ProposeError>> {
        self.forward(ProposeError::Stopped, |node| node.confirm_writable(priority, deadline))
    }

    fn read_index(&self, deadline: Instant) -> BoxFuture<'static, Result<u64, ReadError>> {
        self.forward(ReadError::Stopped, |node| node.read_index(deadline))
    }

    fn call(&self, target: Target, request: Bytes, deadline: Instant) -> BoxFuture<'static, Result<Bytes, RpcError>> {
        self.forward(RpcError::NotDelivered { reason: NotDelivered::Stopped }, |node| node.call(target, request, deadline))
    }

    fn discover(&self, peer_addr: String, deadline: Instant) -> BoxFuture<'static, Result<Member, DiscoverError>> {
        self.with_node(|node| node.discover(peer_addr.clone(), deadline)).unwrap_or_else(|| {
            let link = Link::new(&peer_addr, Arc::clone(&self.platform.network), Arc::clone(&self.platform.spawner));
            let identity = self.identity.clone();
            async move { identify(&link, &identity, peer_addr, deadline).await.map(|(member, _)| member) }.boxed()
        })
    }

    fn initialize(&self, members: Vec<Member>) -> BoxFuture<'static, Result<(), ChangeError>> {
        self.forward(ChangeError::Stopped, |node| node.initialize(members))
    }

    fn add_learner(&self, member: Member, deadline: Instant) -> BoxFuture<'static, Result<(), ChangeError>> {
        self.forward(ChangeError::Stopped, |node| node.add_learner(member, deadline))
    }

    fn promote(&self, id: u64, deadline: Instant) -> BoxFuture<'static, Result<(), ChangeError>> {
        self.forward(ChangeError::Stopped, |node| node.promote(id, deadline))
    }

    fn remove(&self, id: u64, deadline: Instant) -> BoxFuture<'static, Result<(), ChangeError>> {
        self.forward(ChangeError::Stopped, |node| node.remove(id, deadline))
    }

    fn transfer_leader(&self, to: Option<u64>, deadline: Instant) -> BoxFuture<'static, Result<u64, ChangeError>> {
        self.forward(ChangeError::Stopped, |node| node.transfer_leader(to, deadline))
    }

    fn build_snapshot(&self) -> BoxFuture<'static, ()> {
        self.with_node(|node| node.build_snapshot()).unwrap_or_else(|| ready(()).boxed())
    }

    fn scrub(&self) -> BoxFuture<'static, Result<(), ScrubError>> {
        self.forward(ScrubError::Stopped, |node| node.scrub())
    }

    fn snapshot_status(&self) -> SnapshotStatus {
        self.with_node(|node| node.snapshot_status()).unwrap_or_default()
    }

    fn status(&self) -> Status {
        self.with_node(|node| node.status()).unwrap_or_else(|| Status {
            node: self.identity.me.id,
            store_uuid: 0,
            cluster_id: self.identity.cluster_id,
            epoch: self.identity.epoch,
            term: 0,
            leader: None,
            role: Role::Stopped,
            last_index: 0,
            committed_index: 0,
            applied_index: 0,
            snapshot_index: 0,
            purged_index: 0,
            members: Vec::new(),
            is_disk_low: false,
            clock_alarm: None,
        })
    }

    fn counters(&self) -> Counters {
        self.with_node(|node| node.counters()).unwrap_or_default()
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.subscribe()
    }

    fn set_unready(&self, unready: Option<String>) {
        self.with_node(|node| node.set_unready(unready));
    }

    fn shutdown(&self) -> BoxFuture<'static, ()> {
        // Only a `Service` shuts a node down, through its own handle.
        ready(()).boxed()
    }

    fn delegate(&self) -> Option<Arc<Handle>> {
        self.node.load_full()
    }
}
