//! Member status, as the leader sees it.
//!
//! The leader includes it in every probe response. A node without a leader shows its local view.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use openraft::async_runtime::watch::WatchReceiver;
use tidegate_platform::BootTime;
use tidegate_proto::peer::v1 as wire;

use super::machine::Machine;
use super::types::{Raft, RaftMetrics};
use crate::cluster_members::{ClusterMembers, Entry};
use crate::contacts::Contacts;
use crate::freshness::peer_clocks::PeerClocks;
use crate::limits::RECORD_AGE_MAX;
use crate::runtime::Runtime;
use crate::status::{MemberStatus, Presence};

/// Merges the local view of the members with the leader's.
pub(crate) struct MemberRecords<Rt: Runtime> {
    pub(crate) raft: Raft<Rt, Machine>,
    pub(crate) me: u64,
    pub(crate) supported_version: u32,
    pub(crate) cluster_members: ClusterMembers,
    pub(crate) peer_clocks: Arc<PeerClocks>,
    pub(crate) contacts: Arc<Contacts>,
    /// The leader's latest record.
    pub(crate) received: ArcSwapOption<LeaderRecord>,
    /// Why this node serves no checks.
    pub(crate) unready: ArcSwapOption<String>,
    /// The members whose last request to this node reported a nearly full disk.
    pub(crate) low_disks: ArcSwap<BTreeSet<u64>>,
}

/// The member status received from a leader.
pub(crate) struct LeaderRecord {
    leader: u64,
    at: BootTime,
    by_id: BTreeMap<u64, wire::MemberRecord>,
}

/// The leader's record as of now.
struct KnownRecord<'t> {
    received: &'t LeaderRecord,
    age: Duration,
    /// How far the leader's wall clock is ahead of this node's.
    leader_offset_ms: Option<i64>,
}

impl<Rt: Runtime> MemberRecords<Rt> {
    /// Why this node serves no checks; empty if it does.
    pub(crate) fn unready(&self) -> String {
        self.unready.load().as_deref().cloned().unwrap_or_default()
    }

    pub(crate) fn set_disk_low(&self, node: u64, is_low: bool) {
        if self.low_disks.load().contains(&node) != is_low {
            self.low_disks.rcu(|low| {
                low.iter().copied().filter(|other| *other != node).chain(is_low.then_some(node)).collect::<BTreeSet<_>>()
            });
        }
    }

    /// Whether a commit would draw on a follower's reserve. Followers cannot refuse entries, so the leader must protect it.
    pub(crate) fn quorum_needs_reserve(&self) -> bool {
        let low = self.low_disks.load();
        if low.is_empty() {
            return false;
        }
        let members = self.cluster_members.load();
        let is_away = |id| id != self.me && matches!(self.contacts.presence(id).0, Presence::Away { .. });
        let with_space = members.voters().filter(|voter| !low.contains(&voter.id) && !is_away(voter.id)).count();
        members.voters().any(|voter| low.contains(&voter.id)) && with_space * 2 <= members.voters().count()
    }

    /// All members, by id.
    pub(crate) fn statuses(&self, metrics: &RaftMetrics<Rt>) -> Vec<MemberStatus> {
        let leads = metrics.current_leader == Some(self.me);
        let received = self.received.load();
        let now = self.peer_clocks.now();
        let is_current = |received: &&LeaderRecord| {
            !leads && metrics.current_leader == Some(received.leader) && now.since(received.at) <= RECORD_AGE_MAX
        };
        let known = received.as_deref().filter(is_current).map(|received| KnownRecord {
            received,
            age: now.since(received.at),
            leader_offset_ms: self.peer_clocks.report(received.leader).and_then(|report| self.peer_clocks.offset_ms(&report)),
        });
        let status = |entry: &Entry| {
            let status = self.local_status(entry, metrics);
            match known.as_ref().and_then(|known| Some((known, known.received.by_id.get(&entry.member.id)?))) {
                Some((known, record)) => self.merge(status, record, known),
                // Only the leader receives probes, so these samples date from when this node led.
                None if !leads && status.presence == Presence::Unknown => {
                    MemberStatus { last_contact_age: None, wall_offset_ms: None, ..status }
                }
                None => status,
            }
        };
        self.cluster_members.load().iter().map(status).collect()
    }

    /// The local view of a member.
    fn local_status(&self, entry: &Entry, metrics: &RaftMetrics<Rt>) -> MemberStatus {
        let id = entry.member.id;
        let last = metrics.last_log_index.unwrap_or(0);
        let matched = metrics.replication.as_ref().and_then(|replication| replication.get(&id));
        let matched_index = matched.and_then(|matched| matched.as_ref().map(|id| id.index));
        let report = self.peer_clocks.report(id);
        let is_me = id == self.me;
        let (presence, why) =
            if is_me { (Presence::Up, Some(self.unready()).filter(|why| !why.is_empty())) } else { self.contacts.presence(id) };
        MemberStatus {
            member: entry.member.clone(),
            kind: entry.kind,
            matched_index,
            lag: matched_index.map(|matched| last.saturating_sub(matched)),
            supported_version: if is_me { Some(self.supported_version) } else { report.map(|report| report.supported_version) },
            wall_offset_ms: report.and_then(|report| self.peer_clocks.offset_ms(&report)),
            last_contact_age: report.map(|report| self.peer_clocks.age(&report)),
            presence,
            reason: why,
        }
    }

    /// Adds the leader's data. For this node and the leader, local samples are better.
    fn merge(&self, status: MemberStatus, record: &wire::MemberRecord, known: &KnownRecord<'_>) -> MemberStatus {
        let status = MemberStatus {
            matched_index: record.matched_index,
            lag: record.lag,
            supported_version: status.supported_version.or(record.supported_version),
            ..status
        };
        if status.member.id == self.me || status.member.id == known.received.leader {
            return status;
        }
        let offset_ms = record.wall_offset_ms.zip(known.leader_offset_ms);
        MemberStatus {
            supported_version: record.supported_version,
            wall_offset_ms: offset_ms.map(|(theirs, leaders)| theirs.saturating_add(leaders)),
            last_contact_age: record.heard_ago_ms.map(|ms| Duration::from_millis(ms).saturating_add(known.age)),
            ..status
        }
    }

    /// The record for a probe response; empty unless this node leads.
    pub(crate) fn for_members(&self) -> Vec<wire::MemberRecord> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        if metrics.current_leader != Some(self.me) {
            return Vec::new();
        }
        self.statuses(&metrics).into_iter().map(record_out).collect()
    }

    /// Stores the leader's record.
    pub(crate) fn learn(&self, leader: u64, records: Vec<wire::MemberRecord>) {
        if records.is_empty() {
            return;
        }
        for record in records.iter().filter(|record| record.node != leader && record.node != self.me) {
            match record.state() {
                wire::MemberState::Up => {
                    self.contacts.mark_up(record.node);
                    self.contacts.set_unready(record.node, &record.why);
                }
                wire::MemberState::Away => self.contacts.away(record.node, record.away_since_ms, record.why.clone()),
                wire::MemberState::Unspecified => {}
            }
        }
        if let Some(own) = records.iter().find(|record| record.node == leader) {
            self.contacts.set_unready(leader, &own.why);
        }
        let by_id = records.into_iter().map(|record| (record.node, record)).collect();
        self.received.store(Some(Arc::new(LeaderRecord { leader, at: self.peer_clocks.now(), by_id })));
    }
}

fn record_out(status: MemberStatus) -> wire::MemberRecord {
    let (state, away_since_ms) = match status.presence {
        Presence::Up => (wire::MemberState::Up, 0),
        Presence::Away { since_ms } => (wire::MemberState::Away, since_ms),
        Presence::Unknown => (wire::MemberState::Unspecified, 0),
    };
    wire::MemberRecord {
        node: status.member.id,
        matched_index: status.matched_index,
        lag: status.lag,
        supported_version: status.supported_version,
        wall_offset_ms: status.wall_offset_ms,
        heard_ago_ms: status.last_contact_age.map(|ago| u64::try_from(ago.as_millis()).unwrap_or(u64::MAX)),
        state: state.into(),
        away_since_ms,
        why: status.reason.unwrap_or_default(),
    }
}
