//! The cluster as the dashboard shows it: plain data that the source fills in. Rollouts are read from the snapshot itself.

use serde::Serialize;

/// State of the cluster as this node knows it. Read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Status {
    /// Current term of the consensus group; absent on an edge.
    pub term: Option<u64>,
    /// Id of the leader, if one is known.
    pub leader: Option<String>,
    /// All members, by id.
    pub members: Vec<Member>,
    /// Active alarms, one line each.
    pub alarms: Vec<String>,
    /// The address of the web console.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub console_url: Option<String>,
}

/// One member of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Member {
    /// Its id.
    pub node: String,
    /// `leader`, `follower`, `candidate` or `learner`, as far as this node knows.
    pub role: String,
    /// Where devices reach it.
    pub device_addr: String,
    /// Last log index that it is known to hold, if this node knows.
    pub matched_index: Option<u64>,
    /// Its liveness, according to the leader.
    pub state: MemberState,
    /// Since when it has been unreachable, in RFC 3339; absent if it is reachable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub away_since: Option<String>,
    /// Why it is unreachable, or up but not ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
}

/// The liveness of a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberState {
    /// Reachable.
    Up,
    /// Unreachable.
    Away,
    /// There is no leader.
    #[default]
    Unknown,
}
