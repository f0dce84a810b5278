//! What a node knows about itself and its cluster, as plain data: for `cluster status`, readiness and metrics.

use std::time::Duration;

use crate::limits::{SNAPSHOT_DEFERRAL_FACTOR, SNAPSHOT_LOG_PART};

/// One member as the membership records it. A changed field is a changed member: addresses are not updated in place.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    /// Node id, never reused within a cluster.
    pub id: u64,
    /// Identity of the node's store. A wiped disk gets a new one, so that a wiped voter cannot come back under its old id.
    pub store_uuid: u128,
    /// `host:port` of the peer listener.
    pub peer_addr: String,
    /// `host:port` of the admin listener.
    pub admin_addr: String,
    /// `host:port` of the device listener.
    pub device_addr: String,
}

/// How a member takes part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberKind {
    /// Votes and counts towards a majority.
    Voter,
    /// Receives the log only: a read replica, or a voter to be.
    Learner,
}

/// What this node does at the moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// Leads the current term.
    Leader,
    /// Follows, whether or not a leader is known.
    Follower,
    /// Requests votes.
    Candidate,
    /// Follows without a vote, or is no member (yet).
    Learner,
    /// Is shutting down.
    #[default]
    Stopped,
}

/// A member's reachability, according to the leader or else to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// It responds.
    Up,
    /// It has not responded for at least [`AWAY_AFTER`](crate::limits::AWAY_AFTER).
    Away {
        /// Unix milliseconds on the leader's clock; for display only.
        since_ms: i64,
    },
    /// It has not been contacted recently.
    Unknown,
}

/// One line of [`Status::members`]. What only the leader knows comes from its record, which every node has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// The recorded member.
    pub member: Member,
    /// Voter or learner.
    pub kind: MemberKind,
    /// The index up to which the member's log is known to match the leader's; `None` without a leader or before first contact.
    pub matched_index: Option<u64>,
    /// Entries that the member lacks (`last_index - matched_index` of the leader).
    pub lag: Option<u64>,
    /// Newest command kind that the member supports, from its last probe.
    pub supported_version: Option<u32>,
    /// How far its wall clock is ahead of this node's, from its last probe.
    pub wall_offset_ms: Option<i64>,
    /// Time since the last probe or probe response from it.
    pub last_contact_age: Option<Duration>,
    /// Its reachability.
    pub presence: Presence,
    /// Why it is away, or up but not serving checks.
    pub reason: Option<String>,
}

/// One node's view of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// This node.
    pub node: u64,
    /// This node's store.
    pub store_uuid: u128,
    /// The cluster.
    pub cluster_id: u128,
    /// The cluster's epoch.
    pub epoch: u64,
    /// Current term.
    pub term: u64,
    /// The leader of that term, where known.
    pub leader: Option<u64>,
    /// What this node does.
    pub role: Role,
    /// Last log index on this node, 0 for an empty log.
    pub last_index: u64,
    /// Last index known as committed.
    pub committed_index: u64,
    /// Last index applied and published.
    pub applied_index: u64,
    /// Last index contained in the newest snapshot file.
    pub snapshot_index: u64,
    /// Last index removed from the log.
    pub purged_index: u64,
    /// All members by id; empty before the cluster is initialized.
    pub members: Vec<MemberStatus>,
    /// The disk is so full that only emergency proposals are accepted.
    pub is_disk_low: bool,
    /// How far this node's wall clock is ahead of the reference (the leader's; on the leader, a majority's), if it is more than
    /// [`CLOCK_SKEW_MAX`](tidegate_platform::limits::CLOCK_SKEW_MAX) off.
    pub clock_alarm_ms: Option<i64>,
}

impl Status {
    /// Whether this node is in the membership, as voter or learner.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.members.iter().any(|m| m.member.id == self.node)
    }

    /// The ids of the other members.
    pub fn peers(&self) -> impl Iterator<Item = u64> {
        self.members.iter().map(|m| m.member.id).filter(|id| *id != self.node)
    }

    /// The ids of the voters.
    pub fn voters(&self) -> impl Iterator<Item = u64> {
        self.members.iter().filter(|m| m.kind == MemberKind::Voter).map(|m| m.member.id)
    }
}

/// What an application needs to schedule its own snapshots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapshotStatus {
    /// The size of the newest snapshot file; 0 without one.
    pub bytes: u64,
    /// A follower is receiving or installing a snapshot of this node. It will need the entries after that one.
    pub is_sending: bool,
}

impl SnapshotStatus {
    /// Bytes of entries after which the next snapshot is due. They grow with the state, so that snapshots cost a constant factor per
    /// logged byte.
    #[must_use]
    pub fn log_bytes_max(self, bytes_min: u64) -> u64 {
        // A new snapshot would purge the entries that the receiver needs next, and it would have to start over.
        let factor = if self.is_sending { SNAPSHOT_DEFERRAL_FACTOR } else { 1 };
        (self.bytes / SNAPSHOT_LOG_PART).max(bytes_min).saturating_mul(factor)
    }
}

/// The current leader and term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// Current term.
    pub term: u64,
    /// Leader of that term, where known.
    pub leader: Option<u64>,
    /// Whether that is this node.
    pub is_local: bool,
}

/// Counters since start. They only grow; names and help texts belong to the server's metric list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Proposals accepted.
    pub proposals: u64,
    /// Proposals that ended with an unknown outcome.
    pub proposals_unknown: u64,
    /// Proposals rejected before they were appended.
    pub proposals_refused: u64,
    /// Entries applied.
    pub entries_applied: u64,
    /// Batches published.
    pub batches_published: u64,
    /// Snapshots built here.
    pub snapshots_built: u64,
    /// Snapshots received and installed.
    pub snapshots_installed: u64,
    /// Quorum rounds for read indexes, run as leader.
    pub read_rounds: u64,
    /// Read indexes confirmed as leader (several share a round).
    pub reads_confirmed: u64,
    /// Freshness probes that proved the snapshot fresh.
    pub probes_ok: u64,
    /// Freshness probes that failed.
    pub probes_failed: u64,
    /// Times that freshness was dropped because wall and boot clock disagreed.
    pub freshness_dropped: u64,
    /// Changes of leadership seen.
    pub leader_changes: u64,
    /// Peer calls refused because of a wrong cluster, epoch, group, node or store.
    pub peer_calls_refused: u64,
}
