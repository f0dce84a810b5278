//! Raises the cluster to the version of this build, before it takes any write.
//!
//! Every log starts at version 1, and replays under the rules that wrote it. New entries are only ever written at the version of the
//! leader's build. During an upgrade, an upgraded leader therefore hands over to an older voter as long as one can lead, which keeps
//! the way back open. When none is left, it logs the raise, at which older builds stop.

use std::sync::Arc;

use tidegate_consensus::{MemberKind, MemberStatus, Presence, Priority, Status};
use tidegate_machine::{State, may_use_reserve};
use tidegate_model::{Command, Entry, SettingsChange};
use tokio::time::Instant;

use crate::codec;
use crate::error::{RequestError, Result};
use crate::limits::{PEER_TIMEOUT, RAISE_POLL_INTERVAL};
use crate::replica::Replica;
use crate::write::{AttemptError, Write};

/// What a leader does while the cluster's version is older than its build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Raise,
    /// Transfers leadership to this voter of an older build.
    HandOver(u64),
    /// Waits to learn the builds of more voters.
    Wait,
}

impl Step {
    fn of(status: &Status, own: u32) -> Self {
        let voters = || status.members.iter().filter(|member| member.kind == MemberKind::Voter);
        let is_away = |voter: &&MemberStatus| matches!(voter.presence, Presence::Away { .. });
        let is_upgraded = |voter: &&MemberStatus| voter.supported_version.is_some_and(|version| version >= own);
        let has_majority = voters().filter(is_upgraded).count() * 2 > voters().count();
        let present = || voters().filter(|voter| !is_away(voter) && !is_upgraded(voter));
        // One that is starting or draining is still better than no leader.
        let older = present().filter(|voter| voter.supported_version.is_some() && (voter.reason.is_none() || !has_majority));
        match older.min_by_key(|voter| (voter.reason.is_some(), voter.lag.unwrap_or(u64::MAX))) {
            Some(voter) => Self::HandOver(voter.member.id),
            None if has_majority && present().all(|voter| voter.supported_version.is_some()) => Self::Raise,
            None => Self::Wait,
        }
    }
}

/// Ends once the cluster has the version of this build.
pub(crate) async fn run(replica: Arc<Replica>) {
    while !replica.has_current_version() {
        // A failure is retried, here or by the next leader.
        let _is_raised = replica.raise_version(Instant::now() + PEER_TIMEOUT).await.is_ok();
        tokio::time::sleep(RAISE_POLL_INTERVAL).await;
    }
}

impl Replica {
    /// Whether the upgrade is over, so that no node of an older build can take part any more.
    #[must_use]
    pub fn has_current_version(&self) -> bool {
        self.snapshots.peek().state.settings().cluster_version >= self.config.supported_version
    }

    /// Runs on the leader before each write. Once the version is current, it costs one load of the state.
    pub(crate) async fn raise_version(&self, deadline: Instant) -> Result<(), AttemptError> {
        if self.has_current_version() {
            return Ok(());
        }
        let _guard = tokio::time::timeout_at(deadline, self.raise_lock.lock()).await.map_err(|_| AttemptError::NotExecuted)?;
        while self.is_leader() && Instant::now() < deadline {
            // A newly elected leader may not have applied all of its log yet.
            self.read_linearizable().await.map_err(|_| AttemptError::NotExecuted)?;
            if self.has_current_version() {
                return Ok(());
            }
            if !self.take(Step::of(&self.consensus.status(), self.config.supported_version), deadline).await {
                tokio::time::sleep(RAISE_POLL_INTERVAL).await;
            }
        }
        Err(AttemptError::NotExecuted)
    }

    /// Returns whether the step has changed anything.
    async fn take(&self, step: Step, deadline: Instant) -> bool {
        match step {
            Step::Raise => {
                let raised = self.consensus.propose(codec::encode_entry(&self.raise()), Priority::Emergency, deadline).await;
                raised.inspect(|_| tracing::info!(version = self.config.supported_version, "cluster version raised")).is_ok()
            }
            Step::HandOver(node) => {
                let transferred = self.consensus.transfer_leader(Some(node), deadline).await;
                transferred.inspect(|_| tracing::info!(node, "transferred leadership to a node that is not upgraded yet")).is_ok()
            }
            Step::Wait => false,
        }
    }

    /// Fails unless the leader can be sent `write`. One of an older build would drop the fields that it does not know, so it only gets
    /// stops and logins.
    pub(crate) fn check_leader_version(&self, write: &Write) -> Result<(), AttemptError> {
        if self.has_current_version() {
            return Ok(());
        }
        let Status { leader, members, .. } = self.consensus.status();
        let leader = members.iter().find(|member| Some(member.member.id) == leader).ok_or(AttemptError::NotExecuted)?;
        let is_upgraded = leader.supported_version.ok_or(AttemptError::NotExecuted)? >= self.config.supported_version;
        if is_upgraded || write.is_login() || may_use_reserve(&self.published()?.state, &self.entry(write.clone())) {
            return Ok(());
        }
        let reason = format!("an upgrade is in progress: send changes to node {}, or upgrade it too", leader.member.id);
        Err(RequestError::NotServing { reason }.into())
    }

    /// Raises a copy of the state, so that a dry run shows what the write would do.
    pub(crate) fn assume_current_version(&self, state: &mut State) {
        if state.settings().cluster_version < self.config.supported_version {
            tidegate_machine::apply(state, state.applied_index() + 1, &self.raise());
        }
    }

    fn raise(&self) -> Entry {
        let change = SettingsChange { cluster_version: Some(self.config.supported_version), ..SettingsChange::default() };
        self.entry(self.own_write(Command::Settings(change)))
    }
}

#[cfg(test)]
mod tests {
    use tidegate_consensus::{Member, Role};

    use super::*;

    /// The step of leader 1, whose build supports version 9. The others are nodes 2, 3 and so on.
    fn step(others: &[&str]) -> Step {
        let member = |(id, words): (u64, &&str)| MemberStatus {
            member: Member { id, ..Member::default() },
            kind: if words.contains("learner") { MemberKind::Learner } else { MemberKind::Voter },
            matched_index: None,
            lag: None,
            supported_version: [("old", 8), ("new", 9)]
                .into_iter()
                .find_map(|(word, version)| words.contains(word).then_some(version)),
            wall_offset_ms: None,
            last_contact_age: None,
            presence: if words.contains("away") { Presence::Away { since_ms: 0 } } else { Presence::Up },
            reason: words.contains("draining").then(|| "draining".to_owned()),
        };
        let status = Status {
            node: 1,
            store_uuid: 0,
            cluster_id: 0,
            epoch: 1,
            term: 1,
            leader: Some(1),
            role: Role::Leader,
            last_index: 0,
            committed_index: 0,
            applied_index: 0,
            snapshot_index: 0,
            purged_index: 0,
            members: (1..).zip(std::iter::once(&"new").chain(others)).map(member).collect(),
            is_disk_low: false,
            clock_alarm_ms: None,
        };
        Step::of(&status, 9)
    }

    #[test]
    fn the_version_is_raised_when_a_majority_is_upgraded_and_no_older_voter_can_lead() {
        for (others, expected) in [
            (&[][..], Step::Raise),
            (&["new", "new"], Step::Raise),
            (&["new", "old away"], Step::Raise),
            (&["new", "away"], Step::Raise),
            (&["new", "old draining"], Step::Raise),
            (&["new", "new", "old learner"], Step::Raise),
            (&["new", "old"], Step::HandOver(3)),
            (&["old draining", "old"], Step::HandOver(3)),
            (&["old away", "old draining"], Step::HandOver(3)),
            (&["new", "silent"], Step::Wait),
            (&["old away", "silent"], Step::Wait),
            (&["old away", "new learner"], Step::Wait),
        ] {
            assert_eq!(step(others), expected, "{others:?}");
        }
    }
}
