//! Application RPCs between nodes: opaque bytes, served by an [`RpcHandler`].
//!
//! Used for forwarding to the leader and for peer queries. Delivery is at most once.

use bytes::Bytes;
use futures_util::future::BoxFuture;

/// Serves requests sent with [`Handle::call`](crate::Handle::call).
pub trait RpcHandler: Send + Sync + 'static {
    /// Handles a request from member `from`. The future is dropped if the caller cancels.
    fn handle(&self, from: u64, request: Bytes) -> BoxFuture<'static, Result<Bytes, RpcRejection>>;
}

/// The handler definitely did not execute the request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RpcRejection {
    /// This node is not (or no longer) the leader and nothing was done.
    #[error("not the leader")]
    NotLeader {
        /// The leader, where known.
        leader: Option<u64>,
    },
    /// Too much work is waiting; nothing was done.
    #[error("too busy")]
    Busy,
    /// This build cannot decode the request.
    #[error("invalid request: {reason}")]
    Invalid {
        /// What is wrong with it.
        reason: String,
    },
}

/// The recipient of an RPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The leader known to this node. If that is this node, the handler is called locally.
    Leader,
    /// The member with this node id.
    Node(u64),
}

/// Why an RPC has no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RpcError {
    /// The request was definitely not delivered.
    #[error("the request was not delivered: {reason}")]
    NotDelivered {
        /// The cause.
        reason: NotDelivered,
    },
    /// The request was delivered and refused unexecuted.
    #[error("node {node} refused the request: {refused}")]
    Refused {
        /// The recipient.
        node: u64,
        /// Why.
        #[source]
        refused: RpcRejection,
    },
    /// The connection broke or the deadline passed after the request had left: it may have been executed.
    #[error("no response from node {node}: the request may or may not have been executed")]
    Unknown {
        /// The recipient.
        node: u64,
    },
}

/// Why a request was not delivered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotDelivered {
    /// No leader is known at the moment.
    #[error("no leader is known")]
    NoLeader,
    /// The node is not in the membership.
    #[error("node {node} is not a member")]
    NoMember {
        /// The recipient.
        node: u64,
    },
    /// No connection could be made.
    #[error("node {node} cannot be reached")]
    Unreachable {
        /// The recipient.
        node: u64,
    },
    /// The other side belongs to another cluster, epoch or store, or does not know this node.
    #[error("node {node} does not accept this node's identity")]
    Identity {
        /// The recipient.
        node: u64,
    },
    /// The request is larger than the peer protocol carries.
    #[error("request of {bytes} bytes must be <= {max} bytes")]
    TooLarge {
        /// Size of the request.
        bytes: usize,
        /// Largest request.
        max: usize,
    },
    /// Too many requests are in flight.
    #[error("too many requests are in flight")]
    Busy,
    /// This node is shutting down.
    #[error("this node is shutting down")]
    Stopped,
    /// The deadline passed before the request was sent.
    #[error("the deadline passed before the request was sent")]
    Deadline,
}
