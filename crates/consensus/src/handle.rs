//! The API of a running node.
//!
//! Every call has a deadline. Its result is either definite or typed as an unknown outcome; nothing is retried silently.

pub(crate) mod slot;

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tidegate_platform::Freshness;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::peer::identify::DiscoverError;
use crate::recovery::Recovering;
use crate::rpc::{NotDelivered, RpcError, Target};
use crate::status::{Counters, Leadership, Member, SnapshotStatus, Status};

/// How a proposal is treated when the disk is nearly full, and how soon the others learn that it is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// Rejected as [`ProposeError::DiskLow`] below the low watermark. Under load, its commit notice may be delayed briefly.
    Ordinary,
    /// May use the disk reserve, and its commit is announced at once. For pause, withdraw and delete.
    Emergency,
}

/// A committed and applied proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposed {
    /// The log index it was applied at.
    pub index: u64,
    /// What [`Application::apply`](crate::Application::apply) returned for it.
    pub response: Bytes,
}

/// Why a proposal has no result. Only [`UnknownOutcome`](ProposeError::UnknownOutcome) leaves open whether it took
/// effect; all others are certain that it did not and will not.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Another node is the leader, or there is none.
    #[error("this node is not the leader, the leader is {leader:?}")]
    NotLeader {
        /// The leader, where known.
        leader: Option<u64>,
    },
    /// The entry was written here, and then the deadline passed or leadership was lost: it may be committed now, later,
    /// or never.
    #[error("the outcome is unknown")]
    UnknownOutcome,
    /// The payload is larger than an entry may be.
    #[error("payload of {bytes} bytes must be <= {max} bytes")]
    TooLarge {
        /// Size of the payload.
        bytes: usize,
        /// Largest payload.
        max: usize,
    },
    /// Too many proposals are in flight.
    #[error("{in_flight} proposals are in flight, must be < {max}")]
    Busy {
        /// Their number.
        in_flight: usize,
        /// The bound.
        max: usize,
    },
    /// The disk is nearly full and the proposal is no emergency.
    #[error("the disk is nearly full: only emergency proposals are accepted")]
    DiskLow,
    /// This leader's wall clock is too far from a majority's to stamp entries.
    #[error("the wall clock is {ahead_ms} ms ahead of a majority, must be within {max_ms} ms")]
    ClockSkewed {
        /// How far ahead (negative: behind).
        ahead_ms: i64,
        /// The bound.
        max_ms: u64,
    },
    /// The node is shutting down or has failed.
    #[error("the node has stopped")]
    Stopped,
}

/// Why a linearizable read cannot be made now. Reads have no effect, so all of these may be tried again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No leader is known.
    #[error("no leader is known")]
    NoLeader,
    /// The leader did not confirm its leadership by a majority in time, or could not be reached.
    #[error("no majority confirmed the read in time")]
    NotConfirmed,
    /// The index was confirmed, but this node did not apply so far before the deadline.
    #[error("applied index {applied} must be >= {needed} before the deadline")]
    Behind {
        /// The applied index.
        applied: u64,
        /// The read index.
        needed: u64,
    },
    /// Too many reads are waiting.
    #[error("too many reads are waiting")]
    Busy,
    /// The node is shutting down or has failed.
    #[error("the node has stopped")]
    Stopped,
}

/// Why a membership change or leadership transfer was not made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// Another node is the leader, or there is none.
    #[error("this node is not the leader, the leader is {leader:?}")]
    NotLeader {
        /// The leader, where known.
        leader: Option<u64>,
    },
    /// The cluster exists already on this node.
    #[error("node {node} belongs to an initialized cluster")]
    AlreadyInitialized {
        /// This node.
        node: u64,
    },
    /// The member list does not make a cluster.
    #[error("invalid member list: {rule}")]
    InvalidMembers {
        /// The broken rule.
        rule: String,
    },
    /// The node is not in the membership.
    #[error("node {node} is not a member")]
    NoMember {
        /// The node named.
        node: u64,
    },
    /// The node id belongs to a member with another store or other addresses, or belonged to one that was removed; ids
    /// are never reused.
    #[error("node id {node} is taken, now or formerly, by a member with another store or address")]
    IdTaken {
        /// The node named.
        node: u64,
    },
    /// The learner has not received enough of the log to vote.
    #[error("node {node} lacks {lag} entries, must be <= {max} to be promoted")]
    NotCaughtUp {
        /// The learner.
        node: u64,
        /// Entries that it lacks.
        lag: u64,
        /// Largest lag at promotion.
        max: u64,
    },
    /// The change would leave fewer reachable voters than a majority.
    #[error("{healthy} healthy voters would remain, must be >= {needed}")]
    MajorityAtRisk {
        /// Responsive voters of the new membership.
        healthy: usize,
        /// The majority of the new membership.
        needed: usize,
    },
    /// Another change is in progress.
    #[error("another membership change is in progress")]
    InProgress,
    /// The change was written here, and then the deadline passed or leadership was lost.
    #[error("the outcome is unknown")]
    UnknownOutcome,
    /// The transfer did not take place before the deadline; this node may still lead.
    #[error("the leadership transfer timed out")]
    TransferFailed,
    /// The node is shutting down or has failed.
    #[error("the node has stopped")]
    Stopped,
}

/// Why old data may still be in this node's files. The scrub may be repeated.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScrubError {
    /// There is no space for a new segment and a snapshot.
    #[error("the disk is nearly full")]
    DiskLow,
    /// [`SCRUB_TIMEOUT`](crate::limits::SCRUB_TIMEOUT) has passed.
    #[error("timed out waiting for {waits_for}")]
    TimedOut {
        /// The step that did not finish.
        waits_for: &'static str,
    },
    /// A file cannot be written or deleted.
    #[error("storage failed: {reason}")]
    Storage {
        /// What failed, naming the file.
        reason: String,
    },
    /// The node is not running.
    #[error("the node has stopped")]
    Stopped,
}

/// A handle to a running node, or to a [`Slot`](crate::Slot). Cheap to clone.
#[derive(Clone)]
pub struct Handle(pub(crate) Backend);

#[derive(Clone)]
pub(crate) enum Backend {
    Node(Arc<dyn Port>),
    Slot(Arc<slot::Inner>),
}

/// Erases the runtime type of the node behind a [`Handle`].
pub(crate) trait Port: Send + Sync + 'static {
    fn node(&self) -> u64;
    fn propose(
        &self,
        payload: Bytes,
        priority: Priority,
        deadline: Instant,
    ) -> BoxFuture<'static, Result<Proposed, ProposeError>>;
    fn confirm_writable(&self, priority: Priority, deadline: Instant) -> BoxFuture<'static, Result<(), ProposeError>>;
    fn read_index(&self, deadline: Instant) -> BoxFuture<'static, Result<u64, ReadError>>;
    fn call(&self, target: Target, request: Bytes, deadline: Instant) -> BoxFuture<'static, Result<Bytes, RpcError>>;
    fn discover(&self, peer_addr: String, deadline: Instant) -> BoxFuture<'static, Result<Member, DiscoverError>>;
    fn initialize(&self, members: Vec<Member>) -> BoxFuture<'static, Result<(), ChangeError>>;
    fn add_learner(&self, member: Member, deadline: Instant) -> BoxFuture<'static, Result<(), ChangeError>>;
    fn promote(&self, node: u64, deadline: Instant) -> BoxFuture<'static, Result<(), ChangeError>>;
    fn remove(&self, node: u64, deadline: Instant) -> BoxFuture<'static, Result<(), ChangeError>>;
    fn transfer_leader(&self, to: Option<u64>, deadline: Instant) -> BoxFuture<'static, Result<u64, ChangeError>>;
    fn build_snapshot(&self) -> BoxFuture<'static, ()>;
    fn scrub(&self) -> BoxFuture<'static, Result<(), ScrubError>>;
    fn snapshot_status(&self) -> SnapshotStatus;
    fn status(&self) -> Status;
    fn counters(&self) -> Counters;
    fn leadership(&self) -> watch::Receiver<Leadership>;
    fn set_unready(&self, unready: Option<String>);
    fn shutdown(&self) -> BoxFuture<'static, ()>;
    fn freshness(&self) -> &Freshness;
    fn recovering(&self) -> Option<Recovering>;
}

impl Handle {
    /// Calls the node; `None` for an empty slot.
    fn with_port<T>(&self, call: impl FnOnce(&dyn Port) -> T) -> Option<T> {
        match &self.0 {
            Backend::Node(port) => Some(call(&**port)),
            Backend::Slot(slot) => slot.node.load().as_ref()?.with_port(call),
        }
    }

    /// This node's id.
    #[must_use]
    pub fn node(&self) -> u64 {
        match &self.0 {
            Backend::Node(port) => port.node(),
            Backend::Slot(slot) => slot.identity.me.id,
        }
    }

    /// Proposes `payload` as one log entry and waits until it is committed, applied and published here. Works on the
    /// leader only; elsewhere use [`call`](Self::call) to hand the request to the leader's server.
    ///
    /// # Errors
    /// See [`ProposeError`]; after [`ProposeError::UnknownOutcome`] only an idempotent request may be sent again.
    pub async fn propose(&self, payload: Bytes, priority: Priority, deadline: Instant) -> Result<Proposed, ProposeError> {
        self.with_port(|port| port.propose(payload, priority, deadline)).ok_or(ProposeError::Stopped)?.await
    }

    /// Confirms without a write that a proposal would succeed: this leader admits it, reaches a majority, and commits its entries.
    ///
    /// # Errors
    /// What the proposal would have failed with.
    pub async fn confirm_writable(&self, priority: Priority, deadline: Instant) -> Result<(), ProposeError> {
        self.with_port(|port| port.confirm_writable(priority, deadline)).ok_or(ProposeError::Stopped)?.await
    }

    /// Linearizable read barrier, on any node: returns once everything acknowledged before the call is published here. The leader
    /// confirms with a quorum round that starts after the request arrives.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn read_index(&self, deadline: Instant) -> Result<u64, ReadError> {
        self.with_port(|port| port.read_index(deadline)).ok_or(ReadError::Stopped)?.await
    }

    /// Sends `request` once to the [`RpcHandler`](crate::RpcHandler) of a node.
    ///
    /// # Errors
    /// [`RpcError`] distinguishes "not executed" from "unknown".
    pub async fn call(&self, target: Target, request: Bytes, deadline: Instant) -> Result<Bytes, RpcError> {
        let stopped = RpcError::NotDelivered { reason: NotDelivered::Stopped };
        self.with_port(|port| port.call(target, request, deadline)).ok_or(stopped)?.await
    }

    /// Fetches the id, store and addresses of the node at `peer_addr`, for [`initialize`](Self::initialize) or
    /// [`add_learner`](Self::add_learner).
    ///
    /// # Errors
    /// See [`DiscoverError`].
    pub async fn discover(&self, peer_addr: &str, deadline: Instant) -> Result<Member, DiscoverError> {
        let discover = |port: &dyn Port| port.discover(peer_addr.to_owned(), deadline);
        match &self.0 {
            Backend::Node(port) => discover(&**port).await,
            Backend::Slot(slot) => {
                self.with_port(discover).unwrap_or_else(|| slot.discover(peer_addr.to_owned(), deadline)).await
            }
        }
    }

    /// Starts the cluster with `members` as voters, this node among them. Call it once per cluster, on one node.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub async fn initialize(&self, members: Vec<Member>) -> Result<(), ChangeError> {
        self.with_port(|port| port.initialize(members)).ok_or(ChangeError::Stopped)?.await
    }

    /// Adds `member` as a learner. Works on the leader only. Adding a learner that is there already succeeds.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub async fn add_learner(&self, member: Member, deadline: Instant) -> Result<(), ChangeError> {
        self.with_port(|port| port.add_learner(member, deadline)).ok_or(ChangeError::Stopped)?.await
    }

    /// Makes the learner `node` a voter, if it has caught up. Works on the leader only.
    ///
    /// # Errors
    /// See [`ChangeError`]; [`ChangeError::NotCaughtUp`] is worth another try.
    pub async fn promote(&self, node: u64, deadline: Instant) -> Result<(), ChangeError> {
        self.with_port(|port| port.promote(node, deadline)).ok_or(ChangeError::Stopped)?.await
    }

    /// Removes the voter or learner `node`. Works on the leader only, refuses to leave less than a healthy majority.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub async fn remove(&self, node: u64, deadline: Instant) -> Result<(), ChangeError> {
        self.with_port(|port| port.remove(node, deadline)).ok_or(ChangeError::Stopped)?.await
    }

    /// Transfers leadership to the voter `to`, or to the most up-to-date one; returns the new leader once it is known. Without
    /// `to`, any other leader will do.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub async fn transfer_leader(&self, to: Option<u64>, deadline: Instant) -> Result<u64, ChangeError> {
        self.with_port(|port| port.transfer_leader(to, deadline)).ok_or(ChangeError::Stopped)?.await
    }

    /// Triggers a snapshot, without waiting for it.
    pub async fn build_snapshot(&self) {
        if let Some(triggered) = self.with_port(|port| port.build_snapshot()) {
            triggered.await;
        }
    }

    /// Erases history on this node. After `Ok`, no file of this group has an entry that was applied before the call, or a snapshot
    /// from before those entries. It builds a snapshot, so it can take minutes. Files are deleted or zeroed; the file system may
    /// keep their blocks.
    ///
    /// # Errors
    /// See [`ScrubError`].
    pub async fn scrub(&self) -> Result<(), ScrubError> {
        self.with_port(|port| port.scrub()).ok_or(ScrubError::Stopped)?.await
    }

    /// The size and use of this node's snapshot.
    #[must_use]
    pub fn snapshot_status(&self) -> SnapshotStatus {
        self.with_port(|port| port.snapshot_status()).unwrap_or_default()
    }

    /// This node's view of itself and the cluster.
    #[must_use]
    pub fn status(&self) -> Status {
        match &self.0 {
            Backend::Node(port) => port.status(),
            Backend::Slot(slot) => self.with_port(|port| port.status()).unwrap_or_else(|| slot.stopped_status()),
        }
    }

    /// Counters since start, for metrics.
    #[must_use]
    pub fn counters(&self) -> Counters {
        self.with_port(|port| port.counters()).unwrap_or_default()
    }

    /// Follows changes of leadership. Never hold a borrowed value across an await.
    #[must_use]
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        match &self.0 {
            Backend::Node(port) => port.leadership(),
            Backend::Slot(slot) => slot.leadership.subscribe(),
        }
    }

    /// Sets the reason why this node serves no checks, which peers show in their status. `None` means ready.
    pub fn set_unready(&self, unready: Option<String>) {
        self.with_port(|port| port.set_unready(unready));
    }

    /// `Some` while this node must not serve local reads, because it may have served newer data before a restart. Linearizable
    /// reads need not check this.
    #[must_use]
    pub fn recovering(&self) -> Option<Recovering> {
        self.with_port(|port| port.recovering())?
    }

    /// The staleness of this node's published snapshot.
    #[must_use]
    pub fn freshness(&self) -> Cow<'_, Freshness> {
        match &self.0 {
            Backend::Node(port) => Cow::Borrowed(port.freshness()),
            Backend::Slot(slot) => {
                self.with_port(|port| port.freshness().clone()).map_or(Cow::Borrowed(&slot.freshness), Cow::Owned)
            }
        }
    }
}
