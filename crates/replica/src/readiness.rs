//! Why this node does not serve checks: one message for `/readyz`, `cluster status`, errors and peers.

use std::sync::Arc;
use std::time::Duration;

use tidegate_consensus::{Presence, Recovering, Status};

use crate::error::{RequestError, Result};
use crate::published::Published;
use crate::replica::Replica;

impl Replica {
    /// The newest state, without a read barrier. It is never older than one that this node served before, even across a restart;
    /// the read fails until the node can guarantee that.
    pub fn read_local(&self) -> Result<Arc<Published>> {
        // Check before loading, because the state only moves forward.
        if self.consensus.recovering().is_some() { Err(self.not_ready_error()) } else { self.published() }
    }

    /// Why this node serves no checks; `None` if it is ready.
    #[must_use]
    pub fn not_ready_reason(&self) -> Option<String> {
        if self.snapshots.has_diverged() {
            return Some("diverged: its digest differs from the leader's at the same config version".to_owned());
        }
        if let Some(reason) = self.snapshots.poison_reason() {
            return Some(format!("stopping: {reason}"));
        }
        if !self.is_open() {
            return Some("draining".to_owned());
        }
        let (recovering, age) = (self.consensus.recovering(), self.staleness());
        let is_ready = recovering.is_none() && age.is_some_and(|age| age <= self.config.max_staleness);
        if !is_ready {
            return Some(reason(&self.consensus.status(), recovering, age));
        }
        self.is_drained().then(|| format!("drained until `tidegate cluster drain {} --undo` or a restart", self.config.node))
    }

    /// The `NOT_READY` error, with the reason.
    pub fn not_ready_error(&self) -> RequestError {
        self.not_ready_reason().map_or(RequestError::NotReady, |why| RequestError::NotServing { reason: why })
    }
}

/// Why a running node is not ready. `age` is that of its newest freshness proof.
fn reason(status: &Status, recovering: Option<Recovering>, age: Option<Duration>) -> String {
    // After a start, the log is loaded before the membership.
    if !status.is_member() && recovering.is_none() {
        return "in no cluster yet".to_owned();
    }
    let cause = cause(status);
    let applied = status.applied_index;
    match (recovering, age) {
        (Some(Recovering { last_index, .. }), _) if applied < last_index => {
            format!("starting: has applied {applied} of {last_index} entries: {cause}")
        }
        (Some(_), _) => format!("starting: its log is not yet confirmed as complete: {cause}"),
        (None, Some(age)) => format!("no proof of freshness for {} s: {cause}", age.as_secs()),
        (None, None) => format!("no proof of freshness: {cause}"),
    }
}

/// What prevents a freshness proof.
fn cause(status: &Status) -> String {
    match status.leader {
        None => "no leader".to_owned(),
        Some(leader) if leader == status.node => "it is the leader but cannot reach a majority".to_owned(),
        Some(_) if status.applied_index < status.committed_index => {
            format!("{} entries are still to be applied", status.committed_index - status.applied_index)
        }
        Some(leader) => {
            let member = status.members.iter().find(|member| member.member.id == leader);
            // The status names the last leader until another is elected.
            match member
                .filter(|member| matches!(member.presence, Presence::Away { .. }))
                .and_then(|member| member.reason.as_deref())
            {
                Some(why) => format!("no leader, node {leader} {why}"),
                None => format!("waiting for the leader, node {leader}"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tidegate_consensus::{Member, MemberKind, MemberStatus, Role};

    use super::*;

    fn member(id: u64) -> MemberStatus {
        MemberStatus {
            member: Member { id, ..Member::default() },
            kind: MemberKind::Voter,
            matched_index: None,
            lag: None,
            supported_version: None,
            wall_offset_ms: None,
            last_contact_age: None,
            presence: Presence::Up,
            reason: None,
        }
    }

    fn away(id: u64) -> MemberStatus {
        let why = Some("refuses connections".to_owned());
        MemberStatus { presence: Presence::Away { since_ms: 0 }, reason: why, ..member(id) }
    }

    fn status(leader: Option<u64>, applied_index: u64, committed_index: u64) -> Status {
        Status {
            node: 1,
            store_uuid: 0,
            cluster_id: 0,
            epoch: 1,
            term: 1,
            leader,
            role: Role::Follower,
            last_index: committed_index,
            committed_index,
            applied_index,
            snapshot_index: 0,
            purged_index: 0,
            members: vec![member(1)],
            is_disk_low: false,
            clock_alarm_ms: None,
        }
    }

    #[test]
    fn an_unready_node_reports_the_cause() {
        let starting = |last_index| Some(Recovering { last_index });
        let cases = [
            (status(None, 5, 5), starting(9), None, "starting: has applied 5 of 9 entries: no leader"),
            (
                status(Some(2), 9, 9),
                starting(9),
                None,
                "starting: its log is not yet confirmed as complete: waiting for the leader, node 2",
            ),
            (status(None, 9, 9), None, Some(7), "no proof of freshness for 7 s: no leader"),
            (status(Some(1), 9, 9), None, Some(8), "no proof of freshness for 8 s: it is the leader but cannot reach a majority"),
            (status(Some(2), 5, 9), None, None, "no proof of freshness: 4 entries are still to be applied"),
            (Status { members: Vec::new(), ..status(None, 0, 0) }, None, None, "in no cluster yet"),
            (
                Status { members: vec![away(2)], ..status(Some(2), 9, 9) },
                starting(9),
                None,
                "starting: its log is not yet confirmed as complete: no leader, node 2 refuses connections",
            ),
        ];
        for (status, recovering, age_s, expected) in cases {
            assert_eq!(reason(&status, recovering, age_s.map(Duration::from_secs)), expected);
        }
    }
}
