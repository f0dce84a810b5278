//! The peer gRPC service: checks the route and passes each call to consensus.
//!
//! Handlers run on whatever task the connection uses; everything that reaches openraft goes through the runtime's scope.

use std::sync::Arc;

use futures_util::{Stream, StreamExt};
use openraft::base::BoxStream;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, TransferLeaderError, TransferLeaderRequest, VoteRequest};
use tidegate_proto::peer::v1 as wire;
use tidegate_proto::peer::v1::peer_service_server::PeerService;
use tokio::sync::Semaphore;
use tonic::{Extensions, Request, Response, Status, Streaming};

use super::append;
use super::install::Receiver;
use super::route::Trust;
use super::server::Certificate;
use crate::codec::{CodecError, entry_in, log_id_in, log_id_out, member_out, uuid_bytes, vote_in, vote_out};
use crate::limits::RPC_BYTES_MAX;
use crate::node::core::Core;
use crate::node::installer::Installer;
use crate::node::rounds::Confirmation;
use crate::node::types::Types;
use crate::rpc::RpcRejection;
use crate::runtime::Runtime;

/// The peer service of one node.
pub(crate) struct Api<Rt: Runtime> {
    pub(crate) core: Arc<Core<Rt>>,
    pub(crate) receiver: Receiver,
    pub(crate) installer: Installer<Rt>,
    pub(crate) rpc_slots: Semaphore,
}

fn malformed(error: CodecError) -> Status {
    Status::invalid_argument(error.to_string())
}

fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(format!("the node has stopped: {error}"))
}

fn append_in<Rt: Runtime>(append: wire::Append) -> Result<AppendEntriesRequest<Types<Rt>>, CodecError> {
    Ok(AppendEntriesRequest {
        vote: vote_in(append.ballot)?,
        prev_log_id: append.previous.map(log_id_in),
        entries: append.entries.into_iter().map(entry_in).collect::<Result<_, _>>()?,
        leader_commit: append.leader_commit.map(log_id_in),
    })
}

/// The appends of a stream, until it ends, fails or carries another message.
fn appends<Rt: Runtime>(
    messages: Streaming<wire::StreamAppendRequest>,
) -> impl Stream<Item = AppendEntriesRequest<Types<Rt>>> + Send + 'static {
    use wire::stream_append_request::Message;
    let parsed = messages.map(|message| match message.map(|message| message.message) {
        Ok(Some(Message::Append(append))) => append_in(append).inspect_err(|error| tracing::warn!(%error, "append refused")).ok(),
        Ok(Some(Message::Open(_)) | None) => None,
        Err(status) => {
            tracing::debug!(%status, "append stream ended");
            None
        }
    });
    parsed.take_while(|parsed| std::future::ready(parsed.is_some())).filter_map(std::future::ready)
}

impl<Rt: Runtime> Api<Rt> {
    fn admit(&self, route: Option<&wire::Route>, extensions: &Extensions, trust: Trust) -> Result<u64, Status> {
        let certificate = extensions.get::<Certificate>().and_then(|certificate| certificate.0.as_ref());
        self.core.gate.admit(route, certificate, trust).map_err(|refused| Status::failed_precondition(refused.to_string()))
    }

    fn seed(&self) -> impl FnOnce() -> u64 + use<'_, Rt> {
        || self.core.random.u64()
    }

    async fn confirm_read(&self, request: &wire::ReadIndexRequest) -> wire::read_index_response::Result {
        use wire::read_index_response::Result as Outcome;
        match Rt::scope(self.seed(), self.core.rounds.confirm()).await {
            Confirmation::Confirmed { index } => {
                Outcome::Confirmed(wire::Confirmed { index, reference_wall_ms: self.core.peer_clocks.reference_ms() })
            }
            Confirmation::NotLeader { leader } => Outcome::NotLeader(wire::NotLeader { leader: leader.unwrap_or(0) }),
            Confirmation::NotConfirmed => {
                tracing::debug!(nonce = request.nonce, "no majority confirmed a read");
                Outcome::NotConfirmed(wire::NotConfirmed {})
            }
        }
    }
}

#[tonic::async_trait]
impl<Rt: Runtime> PeerService for Api<Rt> {
    type StreamAppendStream = BoxStream<'static, Result<wire::StreamAppendResponse, Status>>;

    async fn stream_append(
        &self,
        request: Request<Streaming<wire::StreamAppendRequest>>,
    ) -> Result<Response<Self::StreamAppendStream>, Status> {
        use wire::stream_append_request::Message;
        let (_, extensions, mut messages) = request.into_parts();
        let first = messages.message().await?.and_then(|message| message.message);
        let route = match &first {
            Some(Message::Open(route)) => Some(route),
            Some(Message::Append(_)) | None => None,
        };
        self.admit(route, &extensions, Trust::Consensus)?;
        // The stream's own task starts inside the scope.
        let results = Rt::scope(self.seed(), async { self.core.raft.stream_append(appends::<Rt>(messages)) }).await;
        let responses = results.map(|result| result.map(|result| append::result_out::<Rt>(&result)).map_err(stopped));
        Ok(Response::new(Box::pin(responses)))
    }

    async fn append(&self, request: Request<wire::AppendRequest>) -> Result<Response<wire::AppendResponse>, Status> {
        use wire::append_response::Result as Outcome;
        let (_, extensions, message) = request.into_parts();
        self.admit(message.route.as_ref(), &extensions, Trust::Consensus)?;
        let append = message.append.ok_or(CodecError::Missing { field: "append" }).map_err(malformed)?;
        let append = append_in::<Rt>(append).map_err(malformed)?;
        let response = Rt::scope(self.seed(), self.core.raft.append_entries(append)).await.map_err(stopped)?;
        let outcome = match response {
            AppendEntriesResponse::Success => Outcome::Success(wire::Success {}),
            AppendEntriesResponse::PartialSuccess(matched) => {
                Outcome::Partial(wire::Matched { log_id: matched.as_ref().map(log_id_out) })
            }
            AppendEntriesResponse::Conflict => Outcome::Conflict(wire::Conflict {}),
            AppendEntriesResponse::HigherVote(vote) => Outcome::Higher(vote_out(&vote)),
        };
        Ok(Response::new(wire::AppendResponse { result: Some(outcome) }))
    }

    async fn vote(&self, request: Request<wire::VoteRequest>) -> Result<Response<wire::VoteResponse>, Status> {
        let (_, extensions, message) = request.into_parts();
        self.admit(message.route.as_ref(), &extensions, Trust::Consensus)?;
        let mut rpc = VoteRequest::new(vote_in(message.ballot).map_err(malformed)?, message.last.map(log_id_in));
        rpc.leadership_transfer = message.is_transfer;
        let response = Rt::scope(self.seed(), self.core.raft.vote(rpc)).await.map_err(stopped)?;
        Ok(Response::new(wire::VoteResponse {
            ballot: Some(vote_out(&response.vote)),
            is_granted: response.vote_granted,
            last: response.last_log_id.as_ref().map(log_id_out),
        }))
    }

    async fn pre_vote(&self, request: Request<wire::PreVoteRequest>) -> Result<Response<wire::PreVoteResponse>, Status> {
        let (_, extensions, message) = request.into_parts();
        self.admit(message.route.as_ref(), &extensions, Trust::Consensus)?;
        let rpc = VoteRequest::new(vote_in(message.ballot).map_err(malformed)?, message.last.map(log_id_in));
        let response = Rt::scope(self.seed(), self.core.raft.pre_vote(rpc)).await.map_err(stopped)?;
        Ok(Response::new(wire::PreVoteResponse {
            ballot: Some(vote_out(&response.vote)),
            is_granted: response.vote_granted,
            last: response.last_log_id.as_ref().map(log_id_out),
        }))
    }

    async fn transfer_leader(
        &self,
        request: Request<wire::TransferLeaderRequest>,
    ) -> Result<Response<wire::TransferLeaderResponse>, Status> {
        use wire::transfer_leader_response::Result as Outcome;
        let (_, extensions, message) = request.into_parts();
        self.admit(message.route.as_ref(), &extensions, Trust::Consensus)?;
        let from = vote_in(message.from).map_err(malformed)?;
        let rpc = TransferLeaderRequest::new(from, message.to, message.last.map(log_id_in));
        let response = Rt::scope(self.seed(), self.core.raft.handle_transfer_leader(rpc)).await.map_err(stopped)?;
        let outcome = match response {
            Ok(()) => Outcome::Success(wire::Success {}),
            Err(TransferLeaderError::VoteChanged { expected, actual }) => Outcome::BallotChanged(wire::BallotChanged {
                expected: Some(vote_out(&expected)),
                actual: Some(vote_out(&actual)),
            }),
            Err(TransferLeaderError::LogNotFlushed { expected, actual }) => Outcome::LogNotFlushed(wire::LogNotFlushed {
                expected: expected.as_ref().map(log_id_out),
                actual: actual.as_ref().map(log_id_out),
            }),
        };
        Ok(Response::new(wire::TransferLeaderResponse { result: Some(outcome) }))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<wire::InstallSnapshotRequest>>,
    ) -> Result<Response<wire::InstallSnapshotResponse>, Status> {
        use wire::install_snapshot_request::Message;
        let (_, extensions, mut chunks) = request.into_parts();
        let begin = match chunks.message().await?.and_then(|message| message.message) {
            Some(Message::Begin(begin)) => begin,
            Some(Message::Chunk(_) | Message::End(_)) | None => {
                return Err(malformed(CodecError::Missing { field: "install_snapshot.begin" }));
            }
        };
        self.admit(begin.route.as_ref(), &extensions, Trust::Consensus)?;
        let vote = vote_in(begin.ballot).map_err(malformed)?;
        let committed = self.core.metrics(|metrics| metrics.local_committed);
        let snapshot = self.receiver.receive(begin, vote, committed, &mut chunks).await?;
        let own_vote = Rt::scope(self.seed(), self.installer.install(vote, snapshot)).await.map_err(stopped)?;
        Ok(Response::new(wire::InstallSnapshotResponse { ballot: Some(vote_out(&own_vote)) }))
    }

    async fn read_index(&self, request: Request<wire::ReadIndexRequest>) -> Result<Response<wire::ReadIndexResponse>, Status> {
        let (_, extensions, message) = request.into_parts();
        let sender = self.admit(message.route.as_ref(), &extensions, Trust::Members)?;
        let round_trip = message.echo.as_ref().map(|echo| self.core.peer_clocks.round_trip(echo));
        self.core.peer_clocks.record_sample(sender, message.wall_ms, message.supported_version, round_trip);
        self.core.records.contacts.set_unready(sender, &message.unready);
        self.core.records.set_disk_low(sender, message.is_disk_low);
        let result = self.confirm_read(&message).await;
        let members = if message.wants_members { self.core.records.for_members() } else { Vec::new() };
        Ok(Response::new(wire::ReadIndexResponse {
            nonce: message.nonce,
            wall_ms: self.core.peer_clocks.local_ms(),
            supported_version: self.core.supported_version,
            boot_ms: self.core.peer_clocks.boot_ms(),
            members,
            result: Some(result),
        }))
    }

    async fn ask(&self, request: Request<wire::AskRequest>) -> Result<Response<wire::AskResponse>, Status> {
        use wire::ask_response::Result as Outcome;
        let (_, extensions, message) = request.into_parts();
        let sender = self.admit(message.route.as_ref(), &extensions, Trust::Members)?;
        let response = match self.rpc_slots.try_acquire() {
            Ok(_slot) => Rt::scope(self.seed(), self.core.rpcs.handle(sender, message.request)).await,
            Err(_) => Err(RpcRejection::Busy),
        };
        let outcome = match response {
            Ok(response) if response.len() > RPC_BYTES_MAX => {
                return Err(Status::out_of_range(format!("response of {} bytes must be <= {RPC_BYTES_MAX}", response.len())));
            }
            Ok(response) => Outcome::Answer(response),
            Err(RpcRejection::NotLeader { leader }) => Outcome::NotLeader(wire::NotLeader { leader: leader.unwrap_or(0) }),
            Err(RpcRejection::Busy) => Outcome::Busy(wire::Busy {}),
            Err(RpcRejection::Invalid { reason }) => Outcome::Invalid(reason),
        };
        Ok(Response::new(wire::AskResponse { result: Some(outcome) }))
    }

    async fn identify(&self, request: Request<wire::IdentifyRequest>) -> Result<Response<wire::IdentifyResponse>, Status> {
        let message = request.into_inner();
        self.core
            .gate
            .admit_identify(message.route.as_ref())
            .map_err(|refused| Status::failed_precondition(refused.to_string()))?;
        let identity = self.core.gate.identity();
        Ok(Response::new(wire::IdentifyResponse {
            cluster_id: uuid_bytes(identity.cluster_id),
            epoch: identity.epoch,
            group: identity.group,
            member: Some(member_out(&identity.me)),
            is_in_cluster: self.core.gate.knows_members(),
        }))
    }
}
