//! Keeps the membership of the event log equal to that of the cluster.
//!
//! The log is initialized once: together with the cluster or, if the cluster predates it, by the leader. That node must have led
//! for a while, and every voter must respond and belong to no event log yet. So a second attempt sees the log of the first, and a
//! deposed leader times out before its successor starts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidegate_consensus::{ChangeError, Handle, Member, MemberKind, Target};
use tidegate_proto::peer::v1::{Change, change, question};
use tidegate_replica::codec::encode_request;
use tidegate_replica::limits::PEER_TIMEOUT;
use tokio::time::{Instant, MissedTickBehavior};

use crate::events::Events;
use crate::handover::successors;
use crate::limits::{ABSENT_MEMBER_CHECKS, INITIALIZE_DELAY, MEMBERS_INTERVAL, RETRY_DELAY, STALE_LEADER_CHECKS};

/// Initializes the log and syncs its members.
pub(crate) async fn run(service: Arc<Events>) {
    let mut ticks = tokio::time::interval(MEMBERS_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut leader_since = None;
    let (mut absent, mut stale_checks) = (BTreeMap::new(), 0);
    loop {
        ticks.tick().await;
        leader_since = service.replica.is_leader().then(|| leader_since.unwrap_or_else(Instant::now));
        // Probes carry it to the leader of the event log, which then does not choose this node as its successor.
        let stale = (!service.replica.is_fresh()).then_some("its catalog is stale");
        let obstacle = stale.or_else(|| service.log.status().is_disk_low.then_some("its disk is full"));
        service.log.set_unready(service.availability.reason().or_else(|| obstacle.map(str::to_owned)));
        if service.log.status().is_member() {
            if !service.log.leadership().borrow().is_local {
                continue;
            }
            // Recording events needs a fresh catalog and disk space, which another node may have.
            stale_checks = if obstacle.is_none() { 0 } else { STALE_LEADER_CHECKS.min(stale_checks + 1) };
            let fresh_voter = || successors(service.log.status().members, service.log.node()).into_iter().next();
            if let Some(Member { id, .. }) = (stale_checks == STALE_LEADER_CHECKS).then(fresh_voter).flatten() {
                tracing::warn!(node = id, reason = obstacle, "transferring leadership of the event log");
                stale_checks = 0;
                // If the transfer fails, this node remains the leader.
                drop(service.log.transfer_leader(Some(id), Instant::now() + PEER_TIMEOUT).await);
            } else {
                service.sync_members(&mut absent).await;
            }
        } else if leader_since.is_some_and(|since| since.elapsed() > INITIALIZE_DELAY) && service.is_loaded() {
            service.initialize_log(&service.replica.consensus).await;
        }
    }
}

impl Events {
    /// Initializes the event log with the cluster's voters, unless it exists. After a failure the leader retries in the
    /// background.
    pub async fn initialize_log(&self, cluster: &Handle) {
        self.availability.settled().await;
        let deadline = Instant::now() + PEER_TIMEOUT;
        if !self.availability.is_loaded() || cluster.read_index(deadline).await.is_err() {
            return;
        }
        let mut members = Vec::new();
        for line in cluster.status().members.iter().filter(|line| line.kind == MemberKind::Voter) {
            match self.discover(&line.member, deadline).await {
                Some(member) => members.push(member),
                None => return tracing::debug!(node = line.member.id, "the event log waits for a voter"),
            }
        }
        match self.log.initialize(members).await {
            Ok(()) => tracing::info!("event log initialized"),
            Err(ChangeError::AlreadyInitialized { node }) => tracing::debug!(node, "the event log is already initialized"),
            Err(error) => tracing::warn!(%error, "cannot initialize the event log"),
        }
    }

    /// The member's identity in the event log. Retries, because the node may still be starting.
    async fn discover(&self, member: &Member, deadline: Instant) -> Option<Member> {
        loop {
            match self.log.discover(&member.peer_addr, deadline).await {
                Ok(found) => return (found.id == member.id).then_some(found),
                Err(_) if Instant::now() + RETRY_DELAY < deadline => tokio::time::sleep(RETRY_DELAY).await,
                Err(_) => return None,
            }
        }
    }

    /// On the log's leader: adds the nodes that joined the cluster and removes those that left.
    async fn sync_members(&self, absent: &mut BTreeMap<u64, u32>) {
        let (cluster, deadline) = (&self.replica.consensus, Instant::now() + PEER_TIMEOUT);
        let (wanted, present) = (cluster.status().members, self.log.status().members);
        for line in &wanted {
            let node = line.member.id;
            let changed = match present.iter().find(|present| present.member.id == node) {
                None => self.add(&line.member, deadline).await,
                Some(present) if present.kind == MemberKind::Learner && line.kind == MemberKind::Voter => {
                    self.log.promote(node, deadline).await
                }
                Some(_) => continue,
            };
            match changed {
                Ok(()) => tracing::info!(node, "added or promoted a member of the event log"),
                Err(error) => tracing::debug!(node, %error, "cannot add or promote a member of the event log yet"),
            }
        }
        absent.retain(|node, _| wanted.iter().all(|line| line.member.id != *node));
        // A removed id can never rejoin, so its absence is checked several times, each confirmed by a quorum.
        let gone = present.iter().map(|line| line.member.id).filter(|node| wanted.iter().all(|line| line.member.id != *node));
        for node in gone {
            if cluster.read_index(deadline).await.is_err() {
                return;
            }
            let checks = absent.entry(node).or_default();
            *checks += 1;
            if *checks >= ABSENT_MEMBER_CHECKS {
                match self.log.remove(node, deadline).await {
                    Ok(()) => tracing::info!(node, "removed a member of the event log"),
                    Err(error) => tracing::debug!(node, %error, "cannot remove a member of the event log yet"),
                }
            }
        }
    }

    /// Whether the member has loaded its fleet state, and so counts for the quorum of the event log. Waits for one that is starting.
    pub async fn is_loaded_on(&self, member: &Member) -> bool {
        if member.id == self.log.node() {
            return self.ensure_loaded().await.is_ok();
        }
        self.discover(member, Instant::now() + PEER_TIMEOUT).await.is_some()
    }

    /// Whether the node has a vote in the event log.
    pub fn has_voter(&self, node: u64) -> bool {
        self.log.status().voters().any(|voter| voter == node)
    }

    /// Whether the event log and the cluster have the same voters, ignoring `node`.
    pub fn has_voters_of(&self, cluster: &Handle, node: u64) -> bool {
        let voters = |group: &Handle| BTreeSet::from_iter(group.status().voters().filter(|voter| *voter != node));
        voters(cluster) == voters(&self.log)
    }

    /// Removes a node that left the cluster at once, while it may still be running and count for the quorum.
    pub async fn remove_member(&self, node: u64, deadline: Instant) {
        let change = Change { principal: String::new(), kind: Some(change::Kind::Remove(node)) };
        let request = encode_request(question::Kind::Change(change));
        while self.log.status().members.iter().any(|line| line.member.id == node) {
            let response = self.log.call(Target::Leader, request.clone(), deadline).await;
            if Instant::now() + RETRY_DELAY >= deadline {
                return tracing::warn!(node, ?response, "the event log still has a node that has left the cluster");
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn add(&self, member: &Member, deadline: Instant) -> Result<(), ChangeError> {
        match self.log.discover(&member.peer_addr, deadline).await {
            Ok(found) if found.id == member.id => self.log.add_learner(found, deadline).await,
            // The node is unreachable.
            Ok(_) | Err(_) => Err(ChangeError::NoMember { node: member.id }),
        }
    }
}

const _: () =
    assert!(INITIALIZE_DELAY.as_millis() > PEER_TIMEOUT.as_millis(), "one initialization times out before the next starts");
