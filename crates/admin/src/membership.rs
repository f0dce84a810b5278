//! Membership changes and leadership transfers. Any node accepts them, and the leader executes them once.

use std::sync::Arc;
use std::time::Duration;

use tidegate_consensus::{ChangeError, Handle, Member, RpcRejection, Target};
use tidegate_events::Events;
use tidegate_proto::peer::v1::{self as wire, change};
use tidegate_replica::limits::PEER_TIMEOUT;
use tidegate_replica::peer::Router;
use tidegate_replica::{Replica, RequestError, Result, codec};
use tokio::time::Instant;

use crate::caller::Caller;
use crate::limits::{MEMBERS_MAX, MEMBERSHIP_TIMEOUT};

/// Delay between attempts to promote a learner that is catching up.
const PROMOTE_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Changes the members of both Raft groups together.
pub struct Membership {
    replica: Arc<Replica>,
    events: Arc<Events>,
    peer_addr: String,
}

impl Membership {
    /// Starts to handle forwarded changes. `peer_addr` is this node's own.
    #[must_use]
    pub fn start(replica: Arc<Replica>, events: Arc<Events>, peer_addr: String, peers: &Router) -> Arc<Self> {
        let membership = Arc::new(Self { replica, events, peer_addr });
        peers.add(&membership, |membership: Arc<Self>, request| async move {
            match request {
                wire::question::Kind::Change(change) => Ok(membership.change_forwarded(change).await?),
                other => Err(other.into()),
            }
        });
        membership
    }

    /// Forms a cluster of this node and those at `peer_addrs`. All must be reachable and in no cluster.
    pub(crate) async fn initialize(&self, peer_addrs: &[String]) -> Result<Vec<Member>> {
        if peer_addrs.len() > MEMBERS_MAX {
            let rule = format!("must name <= {MEMBERS_MAX} nodes");
            return Err(RequestError::field("peer_addrs", peer_addrs.len().to_string(), rule));
        }
        let handle = &self.replica.consensus;
        if handle.status().is_member() {
            return Err(ChangeError::AlreadyInitialized { node: handle.node() }.into());
        }
        let deadline = Instant::now() + PEER_TIMEOUT;
        let mut members: Vec<Member> = Vec::new();
        let own = self.peer_addr.clone();
        for peer_addr in std::iter::once(&own).chain(peer_addrs.iter().filter(|addr| **addr != own)) {
            let member = handle.discover(peer_addr, deadline).await?;
            if members.iter().all(|known| known.id != member.id) {
                members.push(member);
            }
        }
        self.initialize_with(members).await
    }

    /// Forms both Raft groups from these members.
    pub async fn initialize_with(&self, mut members: Vec<Member>) -> Result<Vec<Member>> {
        let handle = &self.replica.consensus;
        members.sort();
        handle.initialize(members.clone()).await?;
        tracing::info!(voters = members.len(), "cluster initialized");
        self.events.initialize_log(handle).await;
        Ok(members)
    }

    /// Adds a learner, and promotes it once it has caught up. After a timeout it may remain a learner.
    pub(crate) async fn join(&self, caller: &Caller, peer_addr: &str) -> Result<u64> {
        self.replica
            .audited(&caller.principal, &format!("join node at {peer_addr}"), self.add_and_promote(caller, peer_addr))
            .await
    }

    async fn add_and_promote(&self, caller: &Caller, peer_addr: &str) -> Result<u64> {
        let deadline = Instant::now() + MEMBERSHIP_TIMEOUT;
        let node = self.change_on_leader(caller, change::Kind::AddLearner(peer_addr.to_owned())).await?;
        loop {
            match self.change_on_leader(caller, change::Kind::Promote(node)).await {
                Err(error) if error.code() == "NOT_CAUGHT_UP" && Instant::now() < deadline => {
                    tokio::time::sleep(PROMOTE_RETRY_DELAY).await;
                }
                other => return other,
            }
        }
    }

    /// Executes and audits one change. Returns the id of the affected node.
    pub(crate) async fn change(&self, caller: &Caller, kind: change::Kind) -> Result<u64> {
        let action = match &kind {
            change::Kind::AddLearner(peer_addr) => format!("add learner at {peer_addr}"),
            change::Kind::Promote(node) => format!("promote node {node}"),
            change::Kind::Remove(node) => format!("remove node {node}"),
            change::Kind::Transfer(0) => "transfer leadership".to_owned(),
            change::Kind::Transfer(node) => format!("transfer leadership to node {node}"),
        };
        self.replica.audited(&caller.principal, &action, self.change_on_leader(caller, kind)).await
    }

    async fn change_on_leader(&self, caller: &Caller, kind: change::Kind) -> Result<u64> {
        let handle = &self.replica.consensus;
        let deadline = Instant::now() + MEMBERSHIP_TIMEOUT;
        if handle.leadership().borrow().is_local {
            return self.execute_on_leader(handle, &kind, deadline).await;
        }
        let question = wire::Change { principal: caller.principal.to_string(), kind: Some(kind) };
        let request = codec::encode_request(wire::question::Kind::Change(question));
        let answer = handle.call(Target::Leader, request, deadline).await.map_err(|error| {
            let error = RequestError::from_peer_error(&error, "");
            if error.code() == "UNKNOWN_OUTCOME" { RequestError::UnknownChange } else { error }
        })?;
        match codec::decode_response(&answer) {
            Some(wire::answer::Kind::Changed(node)) => Ok(node),
            Some(wire::answer::Kind::Refused(refused)) => Err(codec::error_in(refused, "")),
            Some(_) | None => Err(RequestError::UnknownChange),
        }
    }

    /// Executes a change that another node forwarded.
    pub(crate) async fn change_forwarded(&self, change: wire::Change) -> Result<wire::answer::Kind, RpcRejection> {
        let kind = change.kind.ok_or_else(|| RpcRejection::Invalid { reason: "no change".to_owned() })?;
        let handle = &self.replica.consensus;
        match self.execute_on_leader(handle, &kind, Instant::now() + MEMBERSHIP_TIMEOUT).await {
            Ok(node) => Ok(wire::answer::Kind::Changed(node)),
            Err(RequestError::NoLeader) => {
                let leader = handle.leadership().borrow().leader;
                Err(RpcRejection::NotLeader { leader })
            }
            Err(error) => Ok(wire::answer::Kind::Refused(codec::error_out(error))),
        }
    }

    /// The event log may lag by at most one change. Otherwise it could lose its quorum before it has the replacements.
    async fn execute_on_leader(&self, handle: &Handle, kind: &change::Kind, deadline: Instant) -> Result<u64> {
        if matches!(kind, change::Kind::Promote(_) | change::Kind::Remove(_)) {
            self.events.ensure_loaded().await?;
        }
        let log = Some(&self.events).filter(|events| events.log.status().leader.is_some());
        if let (Some(log), change::Kind::Remove(node)) = (log, kind)
            && !log.has_voters_of(handle, *node)
        {
            let message = "the event log has not applied the last membership change yet".to_owned();
            return Err(RequestError::Membership { code: "CHANGE_IN_PROGRESS", message });
        }
        let changed = execute_change(handle, kind, deadline).await?;
        match (log, kind) {
            (Some(log), change::Kind::Promote(node)) if !log.has_voter(*node) => {
                let message = format!("node {node} is a voter, but has not joined the event log yet");
                Err(RequestError::Membership { code: "NOT_CAUGHT_UP", message })
            }
            (Some(log), change::Kind::Remove(node)) => {
                log.remove_member(*node, deadline).await;
                Ok(changed)
            }
            _ => Ok(changed), // Nothing that the event log has to follow now.
        }
    }
}

async fn execute_change(handle: &Handle, kind: &change::Kind, deadline: Instant) -> Result<u64> {
    match kind {
        change::Kind::AddLearner(peer_addr) => {
            let member = handle.discover(peer_addr, Instant::now() + PEER_TIMEOUT).await?;
            let node = member.id;
            handle.add_learner(member, deadline).await?;
            tracing::info!(node, %peer_addr, "learner added");
            Ok(node)
        }
        change::Kind::Promote(node) => {
            handle.promote(*node, deadline).await?;
            tracing::info!(node, "learner promoted");
            Ok(*node)
        }
        change::Kind::Remove(node) => {
            handle.remove(*node, deadline).await?;
            tracing::info!(node, "member removed");
            Ok(*node)
        }
        change::Kind::Transfer(to) => {
            let to = (*to != 0).then_some(*to);
            let leader = handle.transfer_leader(to, deadline).await?;
            tracing::info!(leader, "leadership transferred");
            Ok(leader)
        }
    }
}
