//! The node behind a handle: proposals, read barriers, application RPCs, status.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use tidegate_platform::limits::CLOCK_SKEW_MAX;
use tidegate_platform::{Freshness, Random};
use tidegate_proto::peer::v1 as wire;
use tidegate_store::LogStore as _;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use super::health::Health;
use super::live_counters::LiveCounters;
use super::log::RaftLog;
use super::machine::{Machine, Retired};
use super::record::MemberRecords;
use super::rounds::{Confirmation, Rounds};
use super::snapshot::SnapshotFiles;
use super::types::{Payload, Raft, RaftMetrics};
use crate::cluster_members::ClusterMembers;
use crate::freshness::peer_clocks::PeerClocks;
use crate::freshness::probe::{ReadIndex, ReadIndexSource};
use crate::handle::{ChangeError, Port, Priority, ProposeError, Proposed, ReadError, ScrubError};
use crate::limits::{PAYLOAD_BYTES_MAX, PROBE_TIMEOUT, PROPOSALS_IN_FLIGHT_MAX, RPC_BYTES_MAX};
use crate::peer::identify::{DiscoverError, identify};
use crate::peer::link::{CallError, Client};
use crate::peer::peers::Peers;
use crate::peer::route::Gate;
use crate::recovery::{Recovering, Recovery};
use crate::rpc::{NotDelivered, RpcError, RpcHandler, RpcRejection, Target};
use crate::runtime::Runtime;
use crate::status::{Counters, Leadership, Member, Role, SnapshotStatus, Status};

/// One running node. Held by the service, the handle and the node's own tasks.
pub(crate) struct Core<Rt: Runtime> {
    pub(crate) raft: Raft<Rt, Machine>,
    /// Cleared at shutdown, so that the log can close while handles exist.
    pub(crate) log: ArcSwapOption<RaftLog>,
    pub(crate) snapshots: SnapshotFiles,
    pub(crate) peers: Arc<Peers>,
    pub(crate) gate: Gate,
    pub(crate) cluster_members: ClusterMembers,
    pub(crate) retired: Retired,
    pub(crate) rounds: Arc<Rounds<Rt>>,
    pub(crate) peer_clocks: Arc<PeerClocks>,
    pub(crate) records: MemberRecords<Rt>,
    pub(crate) freshness: Freshness,
    pub(crate) recovery: Recovery,
    pub(crate) rpcs: Arc<dyn RpcHandler>,
    pub(crate) random: Arc<dyn Random>,
    pub(crate) published: watch::Receiver<Option<u64>>,
    pub(crate) health: Arc<Health>,
    pub(crate) counters: Arc<LiveCounters>,
    pub(crate) slots: Slots,
    pub(crate) election_max: Duration,
    pub(crate) supported_version: u32,
}

/// What a read index request returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReadIndexKind {
    /// A confirmed index.
    IndexOnly,
    /// The record of the members as well.
    WithMembers,
}

/// Concurrency limits.
pub(crate) struct Slots {
    pub(crate) proposals: Semaphore,
    pub(crate) reads: Semaphore,
    pub(crate) rpcs: Semaphore,
}

/// What a port method captures, so that its future outlives the handle.
pub(crate) struct Shared<Rt: Runtime>(pub(crate) Arc<Core<Rt>>);

impl<Rt: Runtime> Core<Rt> {
    pub(crate) fn me(&self) -> u64 {
        self.gate.identity().me.id
    }

    /// Reads the metrics without keeping them borrowed.
    pub(crate) fn metrics<T>(&self, read: impl FnOnce(&RaftMetrics<Rt>) -> T) -> T {
        let receiver = self.raft.metrics();
        let metrics = receiver.borrow_watched();
        read(&metrics)
    }

    pub(crate) fn leader(&self) -> Option<u64> {
        self.metrics(|metrics| metrics.current_leader)
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.leader() == Some(self.me())
    }

    fn is_disk_low(&self) -> bool {
        self.log.load().as_ref().is_some_and(|log| log.store().space().below_low_mark)
    }

    /// Whether the log waits for disk space, which does not count as a stall.
    pub(crate) fn awaits_disk_space(&self) -> bool {
        self.log.load().as_ref().is_some_and(|log| log.store().space().is_waiting)
    }

    fn check_proposal(&self, payload: &Bytes, priority: Priority) -> Result<(), ProposeError> {
        if self.health.is_stopped() {
            return Err(ProposeError::Stopped);
        }
        if payload.len() > PAYLOAD_BYTES_MAX {
            return Err(ProposeError::TooLarge { bytes: payload.len(), max: PAYLOAD_BYTES_MAX });
        }
        if !self.is_leader() {
            return Err(ProposeError::NotLeader { leader: self.leader() });
        }
        if priority == Priority::Ordinary && (self.is_disk_low() || self.records.quorum_needs_reserve()) {
            return Err(ProposeError::DiskLow);
        }
        if let Some(ahead_ms) = self.clock_skew_ms() {
            let max_ms = CLOCK_SKEW_MAX.as_millis().try_into().unwrap_or(u64::MAX);
            return Err(ProposeError::ClockSkewed { ahead_ms, max_ms });
        }
        Ok(())
    }

    /// The leader's clock skew, if it is too large to stamp entries. Checked at every proposal: the probe's alarm would come too
    /// late, and log time never goes back.
    pub(crate) fn clock_skew_ms(&self) -> Option<i64> {
        let ahead_ms = self.peer_clocks.ahead_ms();
        (u128::from(ahead_ms.unsigned_abs()) > CLOCK_SKEW_MAX.as_millis()).then_some(ahead_ms)
    }

    async fn propose(&self, payload: Bytes, priority: Priority, deadline: Instant) -> Result<Proposed, ProposeError> {
        self.check_proposal(&payload, priority)?;
        let Ok(_slot) = self.slots.proposals.try_acquire() else {
            return Err(ProposeError::Busy { in_flight: PROPOSALS_IN_FLIGHT_MAX, max: PROPOSALS_IN_FLIGHT_MAX });
        };
        self.counters.proposals.increment();
        let _urgent = (priority == Priority::Emergency).then(|| self.peers.urgency.begin());
        match tokio::time::timeout_at(deadline, self.raft.client_write(Payload(payload))).await {
            Ok(Ok(response)) => Ok(Proposed { index: response.log_id.index, response: response.data }),
            Ok(Err(RaftError::APIError(error))) => Err(match error {
                // Refused before it was appended.
                ClientWriteError::ForwardToLeader(forward) => ProposeError::NotLeader { leader: forward.leader_id },
                ClientWriteError::LogEntryDiscarded(_)
                | ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_) => ProposeError::UnknownOutcome,
            }),
            // The entry may have reached the others before this node failed, or may yet be committed.
            Ok(Err(RaftError::Fatal(_))) | Err(_) => Err(ProposeError::UnknownOutcome),
        }
    }

    async fn propose_counted(&self, payload: Bytes, priority: Priority, deadline: Instant) -> Result<Proposed, ProposeError> {
        self.propose(payload, priority, deadline).await.inspect_err(|error| match error {
            ProposeError::UnknownOutcome => self.counters.proposals_unknown.increment(),
            ProposeError::NotLeader { .. }
            | ProposeError::TooLarge { .. }
            | ProposeError::Busy { .. }
            | ProposeError::DiskLow
            | ProposeError::ClockSkewed { .. }
            | ProposeError::Stopped => self.counters.proposals_refused.increment(),
        })
    }

    async fn confirm_writable(&self, priority: Priority, deadline: Instant) -> Result<(), ProposeError> {
        self.check_proposal(&Bytes::new(), priority)?;
        let (appended, mut published) = (self.metrics(|metrics| metrics.last_log_index), self.published.clone());
        let confirmed = async {
            matches!(self.rounds.confirm().await, Confirmation::Confirmed { .. })
                && published.wait_for(|applied| *applied >= appended).await.is_ok()
        };
        if tokio::time::timeout_at(deadline, confirmed).await == Ok(true) { Ok(()) } else { Err(ProposeError::UnknownOutcome) }
    }

    /// Requests a read index from the leader, once.
    async fn confirm(&self, nonce: u64, limit: Duration, kind: ReadIndexKind) -> Result<ReadIndex, Option<u64>> {
        match self.leader() {
            None => Err(None),
            Some(leader) if leader == self.me() => match self.rounds.confirm().await {
                Confirmation::Confirmed { index } => Ok(ReadIndex { index, reference_wall_ms: self.peer_clocks.reference_ms() }),
                Confirmation::NotLeader { leader } => Err(leader),
                Confirmation::NotConfirmed => Err(None),
            },
            Some(leader) => self.confirm_at(leader, nonce, limit, kind).await,
        }
    }

    async fn confirm_at(&self, leader: u64, nonce: u64, limit: Duration, kind: ReadIndexKind) -> Result<ReadIndex, Option<u64>> {
        use wire::read_index_response::Result as Outcome;
        let member = self.cluster_members.load().get(leader).map(|entry| entry.member.clone()).ok_or(None)?;
        let peer = self.peers.peer(&member);
        let request = wire::ReadIndexRequest {
            route: Some(self.peers.identity.route_to(&member)),
            nonce,
            wall_ms: self.peer_clocks.local_ms(),
            supported_version: self.supported_version,
            echo: self.peer_clocks.echo_to(leader),
            unready: self.records.unready(),
            is_disk_low: self.is_disk_low(),
            wants_members: kind == ReadIndexKind::WithMembers,
        };
        let sent_at = self.peer_clocks.now();
        let call = |mut client: Client| async move { client.read_index(request).await };
        let response = peer.calls.call(limit, call).await;
        self.peers.contacts.note(leader, &response);
        let response = response.map_err(|error| {
            tracing::debug!(leader, %error, "read index request failed");
            None
        })?;
        if response.nonce != nonce {
            return Err(None);
        }
        let round_trip = self.peer_clocks.now().since(sent_at);
        self.peer_clocks.record_sample(leader, response.wall_ms, response.supported_version, Some(round_trip));
        self.peer_clocks.store_echo(leader, response.boot_ms);
        self.records.learn(leader, response.members);
        match response.result {
            Some(Outcome::Confirmed(confirmed)) => {
                Ok(ReadIndex { index: confirmed.index, reference_wall_ms: confirmed.reference_wall_ms })
            }
            Some(Outcome::NotLeader(wire::NotLeader { leader })) => Err((leader != 0).then_some(leader)),
            Some(Outcome::NotConfirmed(_)) | None => Err(None),
        }
    }

    async fn read_index(&self, deadline: Instant) -> Result<u64, ReadError> {
        let Ok(_slot) = self.slots.reads.try_acquire() else { return Err(ReadError::Busy) };
        let needed = self.confirmed_before(deadline).await?;
        let mut published = self.published.clone();
        let covered = published.wait_for(|applied| applied.is_some_and(|applied| applied >= needed));
        match tokio::time::timeout_at(deadline, covered).await {
            Ok(Ok(applied)) => Ok(applied.unwrap_or(needed)),
            Ok(Err(_)) => Err(ReadError::Stopped),
            Err(_) => Err(ReadError::Behind { applied: self.published.borrow().unwrap_or(0), needed }),
        }
    }

    /// Retries until a leader confirms or the deadline passes; reads are idempotent.
    async fn confirmed_before(&self, deadline: Instant) -> Result<u64, ReadError> {
        let mut has_known_leader = false;
        loop {
            if self.health.is_stopped() {
                return Err(ReadError::Stopped);
            }
            has_known_leader |= self.leader().is_some();
            let left = deadline.saturating_duration_since(Instant::now());
            let attempt = self.confirm(self.random.u64(), PROBE_TIMEOUT.min(left), ReadIndexKind::IndexOnly);
            if let Ok(Ok(response)) = tokio::time::timeout_at(deadline, attempt).await {
                return Ok(response.index);
            }
            let retry_at = Instant::now() + Duration::from_millis(20);
            if retry_at >= deadline {
                return Err(if has_known_leader { ReadError::NotConfirmed } else { ReadError::NoLeader });
            }
            tokio::time::sleep_until(retry_at).await;
        }
    }

    async fn call(&self, target: Target, request: Bytes, deadline: Instant) -> Result<Bytes, RpcError> {
        let not_delivered = |reason| Err(RpcError::NotDelivered { reason });
        if self.health.is_stopped() {
            return not_delivered(NotDelivered::Stopped);
        }
        if request.len() > RPC_BYTES_MAX {
            return not_delivered(NotDelivered::TooLarge { bytes: request.len(), max: RPC_BYTES_MAX });
        }
        let node = match target {
            Target::Node(node) => node,
            Target::Leader => match self.leader() {
                Some(leader) => leader,
                None => return not_delivered(NotDelivered::NoLeader),
            },
        };
        let Ok(_slot) = self.slots.rpcs.try_acquire() else { return not_delivered(NotDelivered::Busy) };
        if Instant::now() >= deadline {
            return not_delivered(NotDelivered::Deadline);
        }
        if node == self.me() {
            let response = tokio::time::timeout_at(deadline, self.rpcs.handle(node, request)).await;
            return match response {
                Ok(Ok(response)) => Ok(response),
                Ok(Err(refused)) => Err(RpcError::Refused { node, refused }),
                Err(_) => Err(RpcError::Unknown { node }),
            };
        }
        let Some(member) = self.cluster_members.load().get(node).map(|entry| entry.member.clone()) else {
            return not_delivered(NotDelivered::NoMember { node });
        };
        self.call_member(&member, request, deadline).await
    }

    async fn call_member(&self, member: &Member, request: Bytes, deadline: Instant) -> Result<Bytes, RpcError> {
        use wire::ask_response::Result as Outcome;
        let node = member.id;
        let message = wire::AskRequest { route: Some(self.peers.identity.route_to(member)), request };
        let call = |mut client: Client| async move { client.ask(message).await };
        let limit = deadline.saturating_duration_since(Instant::now());
        let refused = |refused| Err(RpcError::Refused { node, refused });
        match self.peers.peer(member).calls.call(limit, call).await {
            Ok(response) => match response.result {
                Some(Outcome::Answer(response)) => Ok(response),
                Some(Outcome::NotLeader(wire::NotLeader { leader })) => {
                    refused(RpcRejection::NotLeader { leader: (leader != 0).then_some(leader) })
                }
                Some(Outcome::Busy(_)) => refused(RpcRejection::Busy),
                Some(Outcome::Invalid(reason)) => refused(RpcRejection::Invalid { reason }),
                None => Err(RpcError::Unknown { node }),
            },
            Err(CallError::NotConnected(_)) => Err(RpcError::NotDelivered { reason: NotDelivered::Unreachable { node } }),
            Err(CallError::Remote(status)) if status.code() == tonic::Code::FailedPrecondition => {
                Err(RpcError::NotDelivered { reason: NotDelivered::Identity { node } })
            }
            Err(CallError::Remote(_) | CallError::Broken(_) | CallError::TimedOut(_)) => Err(RpcError::Unknown { node }),
        }
    }

    async fn discover(&self, address: String, deadline: Instant) -> Result<Member, DiscoverError> {
        let identity = &self.peers.identity;
        if address == identity.me.peer_addr {
            return Ok(identity.me.clone());
        }
        self.identify(address, deadline).await.map(|(member, _)| member)
    }

    /// The node at `address`, and whether it already has a membership.
    pub(crate) async fn identify(&self, address: String, deadline: Instant) -> Result<(Member, bool), DiscoverError> {
        identify(&self.peers.link_to(&address), &self.peers.identity, address, deadline).await
    }

    fn status(&self) -> Status {
        let identity = self.gate.identity();
        let is_disk_low = self.is_disk_low();
        self.metrics(|m| {
            let index = |id: &Option<super::types::LogId>| id.map_or(0, |id| id.index);
            let role = match (m.running_state.is_ok(), m.state) {
                (false, _) | (true, ServerState::Shutdown) => Role::Stopped,
                (true, ServerState::Leader) => Role::Leader,
                (true, ServerState::Follower) => Role::Follower,
                (true, ServerState::Candidate) => Role::Candidate,
                (true, ServerState::Learner) => Role::Learner,
            };
            Status {
                node: identity.me.id,
                store_uuid: identity.me.store_uuid,
                cluster_id: identity.cluster_id,
                epoch: identity.epoch,
                term: m.current_term,
                leader: m.current_leader,
                role,
                last_index: m.last_log_index.unwrap_or(0),
                committed_index: index(&m.local_committed),
                applied_index: self.published.borrow().unwrap_or(0),
                snapshot_index: index(&m.snapshot),
                purged_index: index(&m.purged),
                members: self.records.statuses(m),
                is_disk_low,
                clock_alarm_ms: self.freshness.clock_alarm_ms(),
            }
        })
    }

    pub(crate) fn snapshot_status(&self) -> SnapshotStatus {
        let bytes = self.snapshots.store().latest().map_or(0, |meta| meta.bytes);
        SnapshotStatus { bytes, is_sending: Arc::strong_count(&self.peers.snapshot_senders) > 1 }
    }
}

impl<Rt: Runtime> Shared<Rt> {
    /// Runs `call` on the core inside the runtime's scope.
    fn run<T, F>(&self, call: impl FnOnce(Arc<Core<Rt>>) -> F) -> BoxFuture<'static, T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let core = Arc::clone(&self.0);
        let random = Arc::clone(&core.random);
        let future = call(core);
        async move { Rt::scope(|| random.u64(), future).await }.boxed()
    }
}

impl<Rt: Runtime> ReadIndexSource for Shared<Rt> {
    fn request(&self, nonce: u64) -> BoxFuture<'static, Option<ReadIndex>> {
        // A log that cannot be written may be holding back a pause, so the node must go stale even if it has a quorum.
        if self.0.awaits_disk_space() {
            return std::future::ready(None).boxed();
        }
        self.run(|core| async move { core.confirm(nonce, PROBE_TIMEOUT, ReadIndexKind::WithMembers).await.ok() })
    }
}

impl<Rt: Runtime> Port for Shared<Rt> {
    fn node(&self) -> u64 {
        self.0.me()
    }

    fn propose(
        &self,
        payload: Bytes,
        priority: Priority,
        deadline: Instant,
    ) -> BoxFuture<'static, Result<Proposed, ProposeError>> {
        self.run(|core| async move { core.propose_counted(payload, priority, deadline).await })
    }

    fn confirm_writable(&self, priority: Priority, deadline: Instant) -> BoxFuture<'static, Result<(), ProposeError>> {
        self.run(|core| async move { core.confirm_writable(priority, deadline).await })
    }

    fn read_index(&self, deadline: Instant) -> BoxFuture<'static, Result<u64, ReadError>> {
        self.run(|core| async move { core.read_index(deadline).await })
    }

    fn call(&self, target: Target, request: Bytes, deadline: Instant) -> BoxFuture<'static, Result<Bytes, RpcError>> {
        self.run(|core| async move { core.call(target, request, deadline).await })
    }

    fn discover(&self, peer_addr: String, deadline: Instant) -> BoxFuture<'static, Result<Member, DiscoverError>> {
        self.run(|core| async move { core.discover(peer_addr, deadline).await })
    }

    fn initialize(&self, members: Vec<Member>) -> BoxFuture<'static, Result<(), ChangeError>> {
        self.run(|core| async move { core.initialize(members).await })
    }

    fn add_learner(&self, member: Member, deadline: Instant) -> BoxFuture<'static, Result<(), ChangeError>> {
        self.run(|core| async move { core.add_learner(member, deadline).await })
    }

    fn promote(&self, node: u64, deadline: Instant) -> BoxFuture<'static, Result<(), ChangeError>> {
        self.run(|core| async move { core.promote(node, deadline).await })
    }

    fn remove(&self, node: u64, deadline: Instant) -> BoxFuture<'static, Result<(), ChangeError>> {
        self.run(|core| async move { core.remove(node, deadline).await })
    }

    fn transfer_leader(&self, to: Option<u64>, deadline: Instant) -> BoxFuture<'static, Result<u64, ChangeError>> {
        self.run(|core| async move { core.transfer_leader(to, deadline).await })
    }

    fn build_snapshot(&self) -> BoxFuture<'static, ()> {
        self.run(|core| async move {
            // Fails only if the node has stopped.
            let _ = core.raft.trigger().snapshot().await;
        })
    }

    fn scrub(&self) -> BoxFuture<'static, Result<(), ScrubError>> {
        self.run(|core| async move { core.scrub().await })
    }

    fn snapshot_status(&self) -> SnapshotStatus {
        self.0.snapshot_status()
    }

    fn status(&self) -> Status {
        self.0.status()
    }

    fn counters(&self) -> Counters {
        let t = &self.0.counters;
        Counters {
            proposals: t.proposals.get(),
            proposals_unknown: t.proposals_unknown.get(),
            proposals_refused: t.proposals_refused.get(),
            entries_applied: t.entries_applied.get(),
            batches_published: t.batches_published.get(),
            snapshots_built: t.snapshots_built.get(),
            snapshots_installed: t.snapshots_installed.get(),
            read_rounds: t.read_rounds.get(),
            reads_confirmed: t.reads_confirmed.get(),
            probes_ok: t.probes_ok.get(),
            probes_failed: t.probes_failed.get(),
            freshness_dropped: self.0.freshness.dropped_count(),
            leader_changes: t.leader_changes.get(),
            peer_calls_refused: self.0.gate.refused_count(),
        }
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.0.health.leadership.subscribe()
    }

    fn set_unready(&self, unready: Option<String>) {
        self.0.records.unready.store(unready.map(Arc::new));
    }

    fn shutdown(&self) -> BoxFuture<'static, ()> {
        self.run(|core| async move {
            if let Err(error) = core.raft.shutdown().await {
                tracing::warn!(%error, "consensus did not shut down cleanly");
            }
            core.snapshots.loading.cancel();
            core.log.store(None);
        })
    }

    fn freshness(&self) -> &Freshness {
        &self.0.freshness
    }

    fn recovering(&self) -> Option<Recovering> {
        self.0.recovery.pending()
    }
}
