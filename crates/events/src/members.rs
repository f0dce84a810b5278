//! The members of the event log are those of the cluster.
//!
//! The log is founded once: by whoever initializes the cluster, or, in a cluster that is older than the log, by its leader. That has to
//! have led for a while, and every voter has to answer and to belong to no event log yet. So a second founder would see the first one's
//! log, and a leader that was replaced has given up before its successor may begin.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidegate_consensus::{ChangeError, Handle, Member, MemberKind, MemberStatus, Target};
use tidegate_machine::settings::EVENT_LOG;
use tidegate_proto::peer::v1::{Change, change, question};
use tidegate_replica::Result;
use tidegate_replica::codec::encode_question;
use tidegate_replica::limits::PEER_QUESTION_MAX;
use tokio::time::{Instant, MissedTickBehavior};

use crate::events::Events;
use crate::limits::{
    EVENT_LEADER_LOOKS, EVENT_LOG_BYTES_MAX, EVENT_LOG_FOUNDED_AFTER, EVENT_MEMBER_LOOKS, EVENT_MEMBERS_INTERVAL,
    EVENT_RETRY_PAUSE,
};
use crate::state::Growth;

/// Keeps the members.
pub async fn keep_members(service: Arc<Events>, growth: Arc<Growth>) {
    let mut ticks = tokio::time::interval(EVENT_MEMBERS_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut leads_since = None;
    let (mut absent, mut blind_looks) = (BTreeMap::new(), 0);
    loop {
        ticks.tick().await;
        let cluster = &service.replica.consensus;
        if growth.bytes() > EVENT_LOG_BYTES_MAX {
            service.log.build_snapshot().await;
        }
        let leads = cluster.leadership().borrow().is_here;
        leads_since = leads.then(|| leads_since.unwrap_or_else(Instant::now));
        if service.log.status().is_member() {
            if !service.log.leadership().borrow().is_here {
                continue;
            }
            // Without a catalog of this moment nobody can say what events are about: another one may.
            blind_looks = if service.replica.is_fresh() { 0 } else { blind_looks + 1 };
            if blind_looks >= EVENT_LEADER_LOOKS {
                tracing::warn!("this node leads the event log without a fresh catalog, handing it on");
                blind_looks = 0;
                // Without a successor it goes on as it is.
                drop(service.log.transfer_leader(None, Instant::now() + PEER_QUESTION_MAX).await);
            } else {
                service.follow(cluster, &mut absent).await;
            }
        } else if leads_since.is_some_and(|since| since.elapsed() > EVENT_LOG_FOUNDED_AFTER)
            && service.replica.cluster_version() >= EVENT_LOG
        {
            service.found(cluster).await;
        }
    }
}

impl Events {
    /// Founds the log with the voters of the cluster, if nobody has. Whatever is in the way is tried again later.
    pub async fn found(&self, cluster: &Handle) {
        let deadline = Instant::now() + PEER_QUESTION_MAX;
        if cluster.read_index(deadline).await.is_err() {
            return;
        }
        let mut members = Vec::new();
        for line in cluster.status().members.iter().filter(|line| line.kind == MemberKind::Voter) {
            match self.find(&line.member, deadline).await {
                Some(member) => members.push(member),
                None => return tracing::debug!(node = line.member.id, "the event log waits for a voter"),
            }
        }
        match self.log.initialize(members).await {
            Ok(()) => tracing::info!("event log founded"),
            Err(ChangeError::AlreadyInitialized { node }) => tracing::debug!(node, "the event log is there already"),
            Err(error) => tracing::warn!(%error, "the event log could not be founded"),
        }
    }

    /// The member as the event log knows it; it may just be starting.
    async fn find(&self, member: &Member, deadline: Instant) -> Option<Member> {
        loop {
            match self.log.discover(&member.peer_addr, deadline).await {
                Ok(found) => return (found.id == member.id).then_some(found),
                Err(_) if Instant::now() + EVENT_RETRY_PAUSE < deadline => tokio::time::sleep(EVENT_RETRY_PAUSE).await,
                Err(_) => return None,
            }
        }
    }

    /// On the log's leader: takes in who has joined the cluster, and puts out who has left it.
    async fn follow(&self, cluster: &Handle, absent: &mut BTreeMap<u64, u32>) {
        let deadline = Instant::now() + PEER_QUESTION_MAX;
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
                Ok(()) => tracing::info!(node, "event log has a new member, or a new voter"),
                Err(error) => tracing::debug!(node, %error, "a member of the event log waits"),
            }
        }
        absent.retain(|node, _| wanted.iter().all(|line| line.member.id != *node));
        // An id that was put out can never come back: so it is looked at several times, each confirmed by a majority.
        let gone = present.iter().map(|line| line.member.id).filter(|node| wanted.iter().all(|line| line.member.id != *node));
        for node in gone {
            if cluster.read_index(deadline).await.is_err() {
                return;
            }
            let looks = absent.entry(node).or_default();
            *looks += 1;
            if *looks >= EVENT_MEMBER_LOOKS {
                match self.log.remove(node, deadline).await {
                    Ok(()) => tracing::info!(node, "event log has one member less"),
                    Err(error) => tracing::debug!(node, %error, "a member of the event log stays for now"),
                }
            }
        }
    }

    /// Whether the node has a vote in the event log.
    pub fn has_voter(&self, node: u64) -> bool {
        self.log.status().members.iter().any(|line| line.member.id == node && line.kind == MemberKind::Voter)
    }

    /// Whether the voters are those of the cluster, whatever `node` is.
    pub fn has_voters_of(&self, cluster: &Handle, node: u64) -> bool {
        let voters = |members: Vec<MemberStatus>| -> BTreeSet<u64> {
            let voters = members.iter().filter(|line| line.kind == MemberKind::Voter).map(|line| line.member.id);
            voters.filter(|voter| *voter != node).collect()
        };
        voters(cluster.status().members) == voters(self.log.status().members)
    }

    /// Has the leader put out a node that has left the cluster, while it may still be there to agree.
    pub async fn remove_member(&self, node: u64, deadline: Instant) {
        let change = Change { principal: String::new(), kind: Some(change::Kind::Remove(node)) };
        let request = encode_question(question::Kind::Change(change));
        while self.log.status().members.iter().any(|line| line.member.id == node) {
            let asked = self.log.ask(Target::Leader, request.clone(), deadline).await;
            if Instant::now() + EVENT_RETRY_PAUSE >= deadline {
                return tracing::warn!(node, ?asked, "the event log still has a node that has left the cluster");
            }
            tokio::time::sleep(EVENT_RETRY_PAUSE).await;
        }
    }

    async fn add(&self, member: &Member, deadline: Instant) -> Result<(), ChangeError> {
        match self.log.discover(&member.peer_addr, deadline).await {
            Ok(found) if found.id == member.id => self.log.add_learner(found, deadline).await,
            // Of an older build, or away.
            Ok(_) | Err(_) => Err(ChangeError::NoMember { node: member.id }),
        }
    }
}

const _: () =
    assert!(EVENT_LOG_FOUNDED_AFTER.as_millis() > PEER_QUESTION_MAX.as_millis(), "a founder gives up before the next one begins");
