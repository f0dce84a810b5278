//! The links to other nodes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use openraft::errors::{NetworkError, RPCError, Unreachable};
use tidegate_platform::{Network, Spawner};
use tokio::sync::watch;

use super::commit_notice::Urgency;
use super::link::{CallError, Link};
use super::route::Identity;
use crate::codec::CodecError;
use crate::contacts::Contacts;
use crate::node::types::Types;
use crate::runtime::Runtime;
use crate::status::Member;

/// The connections to one peer, one per purpose.
pub(crate) struct Peer {
    pub(crate) member: Member,
    /// Log replication.
    pub(crate) replication: Link,
    /// Heartbeats, votes, leadership transfer.
    pub(crate) control: Link,
    /// Snapshots.
    pub(crate) snapshot: Link,
    /// Read indexes and application RPCs.
    pub(crate) calls: Link,
}

/// All peers, created on demand.
pub(crate) struct Peers {
    pub(crate) identity: Identity,
    network: Arc<dyn Network>,
    pub(crate) spawner: Arc<dyn Spawner>,
    pub(crate) urgency: Arc<Urgency>,
    /// Index of the last entry that was appended here.
    pub(crate) appended: watch::Receiver<u64>,
    pub(crate) contacts: Arc<Contacts>,
    /// Each snapshot transfer holds a clone.
    pub(crate) snapshot_senders: Arc<()>,
    /// By node id; an entry is replaced when the node's store or address changed, so it is as large as the membership
    /// ever was.
    by_id: Mutex<BTreeMap<u64, Arc<Peer>>>,
}

impl Peers {
    pub(crate) fn new(
        identity: Identity,
        network: Arc<dyn Network>,
        spawner: Arc<dyn Spawner>,
        appended: watch::Receiver<u64>,
        contacts: Arc<Contacts>,
    ) -> Arc<Self> {
        let (urgency, snapshot_senders, by_id) = Default::default();
        Arc::new(Self { identity, network, spawner, urgency, appended, contacts, snapshot_senders, by_id })
    }

    pub(crate) fn link_to(&self, authority: &str) -> Link {
        Link::new(authority, Arc::clone(&self.network), Arc::clone(&self.spawner))
    }

    pub(crate) fn peer(&self, member: &Member) -> Arc<Peer> {
        let mut by_id = self.by_id.lock().expect("no panic happens under this lock");
        if let Some(peer) = by_id.get(&member.id)
            && peer.member == *member
        {
            return Arc::clone(peer);
        }
        let link = || self.link_to(&member.peer_addr);
        let peer =
            Arc::new(Peer { member: member.clone(), replication: link(), control: link(), snapshot: link(), calls: link() });
        by_id.insert(member.id, Arc::clone(&peer));
        peer
    }
}

/// Maps every failure to `Unreachable`, so that openraft backs off.
pub(crate) fn unreachable<Rt: Runtime>(error: &CallError) -> RPCError<Types<Rt>> {
    RPCError::Unreachable(Unreachable::new(error))
}

pub(crate) fn malformed<Rt: Runtime>(error: &CodecError) -> RPCError<Types<Rt>> {
    RPCError::Network(NetworkError::new(error))
}
