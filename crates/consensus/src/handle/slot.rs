//! A [`Handle`] that exists before its node has started, and stays valid across restarts of the node.

use std::sync::Arc;

use arc_swap::ArcSwapOption;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tidegate_platform::{Freshness, Platform};
use tokio::sync::watch;
use tokio::time::Instant;

use super::{Backend, Handle};
use crate::peer::identify::{DiscoverError, identify};
use crate::peer::link::Link;
use crate::peer::route::Identity;
use crate::settings::Settings;
use crate::status::{Leadership, Member, Status};

/// Holds a running node, or none. While it is empty, its handle is that of a stopped node without members, which can still
/// [discover](Handle::discover) other nodes.
pub struct Slot(Arc<Inner>);

pub(crate) struct Inner {
    pub(crate) node: ArcSwapOption<Handle>,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) identity: Identity,
    /// Stands in for that of the node while the slot is empty, and is never proven.
    pub(crate) freshness: Freshness,
    platform: Platform,
}

impl Slot {
    /// An empty slot for the node with these settings, and its handle.
    #[must_use]
    pub fn new(settings: &Settings, platform: Platform) -> (Self, Handle) {
        let freshness = Freshness::new(Arc::clone(&platform.clock), settings.max_staleness);
        freshness.unreachable();
        let me = Member { id: settings.node, ..Member::default() };
        let identity = Identity { cluster_id: settings.cluster_id, epoch: settings.epoch, group: settings.group, me };
        let inner = Arc::new(Inner { node: Default::default(), leadership: Default::default(), identity, freshness, platform });
        (Self(Arc::clone(&inner)), Handle(Backend::Slot(inner)))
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
            let current = self.node.load().as_ref().map(|node| *node.leadership().borrow()).unwrap_or_default();
            std::mem::replace(known, current) != current
        });
    }

    /// [`Handle::discover`] without a node. Boxed so that it is compiled in this crate.
    pub(crate) fn discover(&self, peer_addr: String, deadline: Instant) -> BoxFuture<'static, Result<Member, DiscoverError>> {
        let link = Link::new(&peer_addr, Arc::clone(&self.platform.network), Arc::clone(&self.platform.spawner));
        let identity = self.identity.clone();
        async move { identify(&link, &identity, peer_addr, deadline).await.map(|(member, _)| member) }.boxed()
    }

    /// The status without a node.
    pub(crate) fn stopped_status(&self) -> Status {
        let Identity { cluster_id, epoch, ref me, .. } = self.identity;
        Status { node: me.id, cluster_id, epoch, ..Status::default() }
    }
}
