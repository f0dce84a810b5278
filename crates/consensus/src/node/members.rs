//! Membership changes and leadership transfer, with the rules that openraft does not know.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, InitializeError, RaftError};
use openraft::{ChangeMembers, Instant as _, LinearizerOption};
use tidegate_platform::limits::CLOCK_SKEW_MAX;
use tokio::time::Instant;

use super::core::Core;
use super::types::{CommittedLeaderId, RaftInstant, Record, Types};
use crate::cluster_members::Members;
use crate::handle::ChangeError;
use crate::limits::{PEER_CONNECT_TIMEOUT, PROBE_TIMEOUT, PROMOTE_LAG_MAX, RETIRED_MAX};
use crate::runtime::Runtime;
use crate::status::{Member, MemberKind};

type WriteError<Rt> = RaftError<Types<Rt>, ClientWriteError<Types<Rt>>>;

fn change_error<Rt: Runtime>(error: WriteError<Rt>) -> ChangeError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => ChangeError::NotLeader { leader: forward.leader_id },
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => refused(error),
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(_) | ClientWriteError::PreconditionFailed(_)) => {
            ChangeError::UnknownOutcome
        }
        RaftError::Fatal(_) => ChangeError::UnknownOutcome,
    }
}

fn refused(error: ChangeMembershipError<CommittedLeaderId, u64>) -> ChangeError {
    match error {
        ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_) => ChangeError::InProgress,
        ChangeMembershipError::LearnerNotFound(not_found) => ChangeError::NoMember { node: not_found.node_id },
        ChangeMembershipError::EmptyMembership(_) => ChangeError::MajorityAtRisk { healthy: 0, needed: 1 },
        other @ (ChangeMembershipError::UnsupportedMembershipTransition(_) | ChangeMembershipError::NodeMetadataChanged(_)) => {
            ChangeError::InvalidMembers { rule: other.to_string() }
        }
    }
}

impl<Rt: Runtime> Core<Rt> {
    pub(crate) async fn initialize(&self, members: Vec<Member>) -> Result<(), ChangeError> {
        let me = self.gate.identity().me.clone();
        check_members(&members, &me)?;
        // Two empty nodes would outvote one that has a state: that of a cluster restored or recovered in this epoch.
        for member in members.iter().filter(|member| member.id != me.id) {
            match self.identify(member.peer_addr.clone(), Instant::now() + PEER_CONNECT_TIMEOUT + PROBE_TIMEOUT).await {
                Ok((found, true)) => return Err(ChangeError::AlreadyInitialized { node: found.id }),
                Ok((found, false)) if found == *member => {}
                // A timeout, or a response from another node, does not show that this member is empty.
                Ok(_) | Err(_) => {
                    let rule = format!("node {} must be reachable at {}", member.id, member.peer_addr);
                    return Err(ChangeError::InvalidMembers { rule });
                }
            }
        }
        let nodes: BTreeMap<u64, Record> = members.into_iter().map(Record::of).collect();
        match self.raft.initialize(nodes).await {
            Ok(()) => Ok(()),
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Err(ChangeError::AlreadyInitialized { node: me.id }),
            Err(RaftError::APIError(InitializeError::NotInMembers(_))) => {
                Err(ChangeError::InvalidMembers { rule: format!("node {} must be among the members", me.id) })
            }
            Err(RaftError::Fatal(_)) => Err(ChangeError::Stopped),
        }
    }

    pub(crate) async fn add_learner(&self, member: Member, deadline: Instant) -> Result<(), ChangeError> {
        self.require_leadership()?;
        if let Some(known) = self.cluster_members.load().get(member.id) {
            return if known.member == member { Ok(()) } else { Err(ChangeError::IdTaken { node: member.id }) };
        }
        self.check_unused(member.id, deadline).await?;
        let (id, record) = Record::of(member);
        self.await_change(deadline, self.raft.add_learner(id, record, false)).await
    }

    /// Ids are never reused: peers would mistake the new node for the old one.
    async fn check_unused(&self, node: u64, deadline: Instant) -> Result<(), ChangeError> {
        // A new leader may not have applied yet what its predecessors committed.
        let committed = self.raft.ensure_linearizable(LinearizerOption::new(Some(Duration::ZERO), true));
        match tokio::time::timeout_at(deadline, committed).await {
            Ok(Ok(_)) if self.retired.contains(node) => Err(ChangeError::IdTaken { node }),
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(ChangeError::NotLeader { leader: self.leader() }),
            Err(_) => Err(ChangeError::InProgress),
        }
    }

    pub(crate) async fn promote(&self, node: u64, deadline: Instant) -> Result<(), ChangeError> {
        self.require_leadership()?;
        match self.cluster_members.load().get(node).map(|entry| entry.kind) {
            None => return Err(ChangeError::NoMember { node }),
            Some(MemberKind::Voter) => return Ok(()),
            Some(MemberKind::Learner) => {}
        }
        let lag = self.metrics(|metrics| {
            let matched = metrics.replication.as_ref().and_then(|replication| replication.get(&node).copied().flatten());
            let next = matched.map_or(0, |matched| matched.index + 1);
            metrics.last_log_index.map_or(0, |last| last + 1).saturating_sub(next)
        });
        if lag > PROMOTE_LAG_MAX {
            return Err(ChangeError::NotCaughtUp { node, lag, max: PROMOTE_LAG_MAX });
        }
        let change = ChangeMembers::AddVoterIds(BTreeSet::from([node]));
        self.await_change(deadline, self.raft.change_membership(change, true)).await
    }

    pub(crate) async fn remove(&self, node: u64, deadline: Instant) -> Result<(), ChangeError> {
        self.require_leadership()?;
        let kind = self.cluster_members.load().get(node).map(|entry| entry.kind).ok_or(ChangeError::NoMember { node })?;
        if self.retired.count() >= RETIRED_MAX {
            return Err(ChangeError::InvalidMembers {
                rule: format!("at most {RETIRED_MAX} nodes can be removed in a cluster's life"),
            });
        }
        let change = if kind == MemberKind::Voter {
            self.check_majority_without(node).await?;
            ChangeMembers::RemoveVoters(BTreeSet::from([node]))
        } else {
            ChangeMembers::RemoveNodes(BTreeSet::from([node]))
        };
        self.await_change(deadline, self.raft.change_membership(change, false)).await
    }

    /// A majority of the remaining voters must acknowledge a new heartbeat within one election timeout. An earlier
    /// acknowledgement proves nothing about a node that has died since.
    async fn check_majority_without(&self, node: u64) -> Result<(), ChangeError> {
        let remaining: Vec<u64> = self.voter_ids().into_iter().filter(|id| *id != node).collect();
        let needed = remaining.len() / 2 + 1;
        let (sent_at, deadline) = (RaftInstant::<Rt>::now(), Instant::now() + self.election_max);
        // Refused only by a node that has stopped, which the change itself reports.
        let _ = self.raft.trigger().heartbeat().await;
        loop {
            let has_acked = |id: &&u64| **id == self.me() || self.last_ack(**id).is_some_and(|at| at >= sent_at);
            let healthy = remaining.iter().filter(has_acked).count();
            if healthy >= needed && !remaining.is_empty() {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(ChangeError::MajorityAtRisk { healthy, needed });
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Send time of the latest heartbeat that the follower acknowledged.
    fn last_ack(&self, node: u64) -> Option<RaftInstant<Rt>> {
        let at = self.metrics(|metrics| metrics.heartbeat.as_ref().and_then(|heartbeat| heartbeat.get(&node).cloned().flatten()));
        at.map(|at| *at)
    }

    /// Whether the follower responded within the last two election timeouts.
    fn is_responsive(&self, node: u64) -> bool {
        self.last_ack(node).is_some_and(|at| openraft::Instant::elapsed(&at) <= self.election_max * 2)
    }

    /// Whether a majority, including this node, responded within the last election timeout.
    pub(crate) fn has_quorum_contact(&self) -> bool {
        let voters = self.voter_ids();
        let has_acked = |id: u64| self.last_ack(id).is_some_and(|at| openraft::Instant::elapsed(&at) <= self.election_max);
        let responsive = voters.iter().filter(|id| **id == self.me() || has_acked(**id)).count();
        responsive * 2 > voters.len()
    }

    /// The other voters, most up-to-date first, responsive or not.
    pub(crate) fn possible_successors(&self) -> Vec<u64> {
        let mut others: Vec<u64> = self.voter_ids().into_iter().filter(|id| *id != self.me()).collect();
        others.sort_by_key(|id| std::cmp::Reverse(self.matched_index(*id)));
        others
    }

    /// The last index that the follower is known to have, while this node leads.
    fn matched_index(&self, node: u64) -> Option<u64> {
        let matched = self.metrics(|metrics| metrics.replication.as_ref().and_then(|known| known.get(&node).copied().flatten()));
        matched.map(|matched| matched.index)
    }

    pub(crate) async fn transfer_leader(&self, to: Option<u64>, deadline: Instant) -> Result<u64, ChangeError> {
        self.require_leadership()?;
        let accepts_any = to.is_none();
        let to = match to {
            Some(to) => to,
            None => self.best_successor().ok_or(ChangeError::TransferFailed)?,
        };
        if to == self.me() {
            return Ok(to);
        }
        if !self.voter_ids().contains(&to) {
            return Err(ChangeError::NoMember { node: to });
        }
        self.raft.trigger().transfer_leader(to).await.map_err(|_| ChangeError::Stopped)?;
        self.wait_for_leader(to, accepts_any, deadline).await
    }

    /// Waits until another node leads. The target may lose the election to a third one.
    async fn wait_for_leader(&self, to: u64, accepts_any: bool, deadline: Instant) -> Result<u64, ChangeError> {
        let mut metrics = self.raft.metrics();
        let new_leader = async {
            loop {
                let leader = metrics.borrow_watched().current_leader.filter(|leader| *leader != self.me());
                match leader {
                    Some(leader) if leader == to || accepts_any => return Ok(leader),
                    Some(_) => return Err(ChangeError::TransferFailed),
                    None => metrics.changed().await.map_err(|_| ChangeError::Stopped)?,
                }
            }
        };
        tokio::time::timeout_at(deadline, new_leader).await.unwrap_or(Err(ChangeError::TransferFailed))
    }

    /// The most up-to-date responsive voter.
    pub(crate) fn best_successor(&self) -> Option<u64> {
        self.best_successor_if(|_| true)
    }

    /// The best voter whose clock agrees with the cluster's, which this node's is `ahead_ms` ahead of.
    pub(crate) fn successor_with_clock(&self, ahead_ms: i64) -> Option<u64> {
        self.best_successor_if(|id| {
            let offset_ms = self.peer_clocks.report(id).and_then(|report| self.peer_clocks.offset_ms(&report));
            let off_ms = offset_ms.map(|offset_ms| offset_ms.saturating_add(ahead_ms).unsigned_abs());
            off_ms.is_some_and(|off_ms| u128::from(off_ms) <= CLOCK_SKEW_MAX.as_millis())
        })
    }

    fn best_successor_if(&self, is_fit: impl Fn(u64) -> bool) -> Option<u64> {
        let others = self.voter_ids().into_iter().filter(|id| *id != self.me() && self.is_responsive(*id) && is_fit(*id));
        others.max_by_key(|id| self.matched_index(*id))
    }

    fn voter_ids(&self) -> Vec<u64> {
        self.cluster_members.load().voters().map(|voter| voter.id).collect()
    }

    fn require_leadership(&self) -> Result<(), ChangeError> {
        if self.health.is_stopped() {
            return Err(ChangeError::Stopped);
        }
        if self.is_leader() { Ok(()) } else { Err(ChangeError::NotLeader { leader: self.leader() }) }
    }

    /// Awaits a change. Past the deadline it continues, so its outcome is unknown.
    async fn await_change<T>(
        &self,
        deadline: Instant,
        change: impl Future<Output = Result<T, WriteError<Rt>>>,
    ) -> Result<(), ChangeError> {
        match tokio::time::timeout_at(deadline, change).await {
            Ok(Ok(_)) => self.await_membership(deadline).await,
            Ok(Err(error)) => Err(change_error(error)),
            Err(_) => Err(ChangeError::UnknownOutcome),
        }
    }

    /// Waits until the cached membership reflects the committed change, which callers rely on.
    async fn await_membership(&self, deadline: Instant) -> Result<(), ChangeError> {
        loop {
            let recorded = self.metrics(|metrics| Members::of(metrics.membership_config.membership()));
            if **self.cluster_members.load() == recorded || Instant::now() >= deadline {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
}

fn check_members(members: &[Member], me: &Member) -> Result<(), ChangeError> {
    let invalid = |rule: String| Err(ChangeError::InvalidMembers { rule });
    let ids: BTreeSet<u64> = members.iter().map(|member| member.id).collect();
    if ids.len() != members.len() {
        return invalid("node ids must differ".to_owned());
    }
    let stores: BTreeSet<u128> = members.iter().map(|member| member.store_uuid).collect();
    if stores.len() != members.len() {
        return invalid("stores must differ".to_owned());
    }
    if ids.contains(&0) {
        return invalid("node ids must be >= 1".to_owned());
    }
    match members.iter().find(|member| member.id == me.id) {
        None => invalid(format!("node {} must be among the members", me.id)),
        Some(listed) if listed != me => invalid(format!("node {} is listed with another store or address than its own", me.id)),
        Some(_) => Ok(()),
    }
}
