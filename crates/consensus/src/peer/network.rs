//! What openraft calls to reach its peers: votes, pre-votes, heartbeats, leadership transfer; streams and snapshots are
//! in `append` and `install`.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption, RaftNetworkFactory,
};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, StreamAppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use tidegate_proto::peer::v1 as wire;

use super::append::append_out;
use super::heartbeat_stream::HeartbeatStreams;
use super::link::CallError;
use super::peers::{Peer, Peers, malformed, unreachable};
use super::{append, install};
use crate::codec::{CodecError, log_id_in, log_id_out, vote_in, vote_out};
use crate::node::snapshot::{Snapshot, SnapshotData};
use crate::node::types::{Record, Types, Vote};
use crate::runtime::Runtime;
use crate::status::Member;

/// Makes clients for openraft.
pub(crate) struct Factory {
    pub(crate) peers: Arc<Peers>,
}

/// What a client is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    Replication,
    Heartbeat,
}

/// One client of openraft's.
pub(crate) struct PeerClient {
    peers: Arc<Peers>,
    peer: Arc<Peer>,
    purpose: Purpose,
    heartbeats: HeartbeatStreams,
}

impl Factory {
    fn client(&self, member: &Member, purpose: Purpose) -> PeerClient {
        PeerClient { peers: self.peers.clone(), peer: self.peers.peer(member), purpose, heartbeats: HeartbeatStreams::default() }
    }
}

impl<Rt: Runtime> RaftNetworkFactory<Types<Rt>> for Factory {
    type Network = PeerClient;

    async fn new_client(&mut self, target: u64, node: &Record) -> PeerClient {
        self.client(&node.member(target), Purpose::Replication)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Record) -> PeerClient {
        self.client(&node.member(target), Purpose::Heartbeat)
    }
}

fn vote_response_in<Rt: Runtime>(
    ballot: Option<wire::Ballot>,
    last: Option<wire::LogId>,
    is_granted: bool,
) -> Result<VoteResponse<Types<Rt>>, RPCError<Types<Rt>>> {
    let vote: Vote = vote_in(ballot).map_err(|error| malformed(&error))?;
    Ok(VoteResponse::new(vote, last.map(log_id_in), is_granted))
}

impl PeerClient {
    fn note<T>(&self, outcome: &Result<T, CallError>) {
        self.peers.contacts.note(self.peer.member.id, outcome);
    }

    fn route(&self) -> Option<wire::Route> {
        Some(self.peers.identity.route_to(&self.peer.member))
    }

    /// One heartbeat on the control link.
    async fn beat<Rt: Runtime>(
        &mut self,
        request: &AppendEntriesRequest<Types<Rt>>,
        limit: Duration,
    ) -> Result<StreamAppendResult<Types<Rt>>, RPCError<Types<Rt>>> {
        let route = self.route();
        let response = self.heartbeats.beat(&self.peer.control, route, append_out(request), limit).await;
        self.note(&response);
        append::result_in(response.map_err(|error| unreachable(&error))?).map_err(|error| malformed(&error))
    }
}

impl<Rt: Runtime> NetStreamAppend<Types<Rt>> for PeerClient {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<StreamAppendResult<Types<Rt>>, RPCError<Types<Rt>>>>, RPCError<Types<Rt>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types<Rt>>> + Send + Unpin + 'static,
    {
        match self.purpose {
            Purpose::Replication => {
                let commit_signals = (Arc::clone(&self.peers.urgency), self.peers.appended.clone());
                Box::pin(append::stream(Arc::clone(&self.peer), self.route(), input, commit_signals))
            }
            // One request at a time, on a link without a queue.
            Purpose::Heartbeat => Box::pin(async move {
                let limit = option.hard_ttl();
                let until_refused = stream::unfold(Some((self, input)), move |state| async move {
                    let (this, mut input) = state?;
                    let request = input.next().await?;
                    let result = this.beat(&request, limit).await;
                    let continues = matches!(result, Ok(Ok(_)));
                    Some((result, continues.then_some((this, input))))
                });
                Ok(Box::pin(until_refused) as BoxStream<'s, _>)
            }),
        }
    }
}

impl<Rt: Runtime> NetVote<Types<Rt>> for PeerClient {
    async fn vote(
        &mut self,
        rpc: VoteRequest<Types<Rt>>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types<Rt>>, RPCError<Types<Rt>>> {
        let message = wire::VoteRequest {
            route: self.route(),
            ballot: Some(vote_out(&rpc.vote)),
            last: rpc.last_log_id.as_ref().map(log_id_out),
            is_transfer: rpc.leadership_transfer,
        };
        let call = |mut client: super::link::Client| async move { client.vote(message).await };
        let response = self.peer.control.call(option.soft_ttl(), call).await;
        self.note(&response);
        let response = response.map_err(|error| unreachable(&error))?;
        vote_response_in(response.ballot, response.last, response.is_granted)
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types<Rt>>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types<Rt>>, RPCError<Types<Rt>>> {
        let message = wire::PreVoteRequest {
            route: self.route(),
            ballot: Some(vote_out(&rpc.vote)),
            last: rpc.last_log_id.as_ref().map(log_id_out),
        };
        let call = |mut client: super::link::Client| async move { client.pre_vote(message).await };
        let response = self.peer.control.call(option.soft_ttl(), call).await;
        self.note(&response);
        let response = response.map_err(|error| unreachable(&error))?;
        vote_response_in(response.ballot, response.last, response.is_granted)
    }
}

impl<Rt: Runtime> NetTransferLeader<Types<Rt>> for PeerClient {
    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<Types<Rt>>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types<Rt>>, RPCError<Types<Rt>>> {
        use wire::transfer_leader_response::Result as Outcome;
        let message = wire::TransferLeaderRequest {
            route: self.route(),
            from: Some(vote_out(req.from_leader())),
            to: *req.to_node_id(),
            last: req.last_log_id().map(log_id_out),
        };
        let call = |mut client: super::link::Client| async move { client.transfer_leader(message).await };
        let response = self.peer.control.call(option.soft_ttl(), call).await.map_err(|error| unreachable(&error))?;
        let ballot = |ballot| vote_in(ballot).map_err(|error| malformed(&error));
        match response.result {
            Some(Outcome::Success(wire::Success {})) => Ok(Ok(())),
            Some(Outcome::BallotChanged(changed)) => {
                Ok(Err(TransferLeaderError::VoteChanged { expected: ballot(changed.expected)?, actual: ballot(changed.actual)? }))
            }
            Some(Outcome::LogNotFlushed(log)) => Ok(Err(TransferLeaderError::LogNotFlushed {
                expected: log.expected.map(log_id_in),
                actual: log.actual.map(log_id_in),
            })),
            None => Err(malformed(&CodecError::Missing { field: "transfer_leader.result" })),
        }
    }
}

impl<Rt: Runtime> NetSnapshot<Types<Rt>> for PeerClient {
    type SnapshotData = SnapshotData;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types<Rt>>, StreamingError<Types<Rt>>> {
        let send = install::send::<Rt>(&self.peers, &self.peer, self.route(), vote, snapshot);
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            result = send => result,
        }
    }
}

impl<Rt: Runtime> NetBackoff<Types<Rt>> for PeerClient {
    fn backoff(&self) -> Option<Backoff> {
        // The cap lets a restarted peer be reached before its election timeout.
        let mut backoff = tidegate_platform::Backoff::new(Duration::from_millis(50), Duration::from_millis(500));
        Some(Backoff::new(std::iter::repeat_with(move || backoff.next_delay())))
    }
}
