//! Hands a received snapshot to openraft, but only in a state in which openraft installs it correctly. ADR 0002 lists the races.

use openraft::errors::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use tokio::sync::Mutex;

use super::machine::Machine;
use super::snapshot::Snapshot;
use super::types::{LogId, Raft, Types, Vote};
use crate::runtime::Runtime;

/// Installs snapshots, one at a time.
pub(crate) struct Installer<Rt: Runtime> {
    raft: Mutex<Raft<Rt, Machine>>,
}

impl<Rt: Runtime> Installer<Rt> {
    pub(crate) fn new(raft: Raft<Rt, Machine>) -> Self {
        Self { raft: Mutex::new(raft) }
    }

    /// Returns this node's vote. Unless that is higher than the sender's `vote`, all that the snapshot covers is durable here.
    pub(crate) async fn install(&self, vote: Vote, snapshot: Snapshot) -> Result<Vote, RaftError<Types<Rt>>> {
        let raft = self.raft.lock().await;
        // openraft acknowledges an append only after all earlier commands have run and the log is flushed.
        let flush_and_commit = |last: Option<LogId>| {
            raft.append_entries(AppendEntriesRequest { vote, prev_log_id: last, entries: Vec::new(), leader_commit: last })
        };
        if let AppendEntriesResponse::HigherVote(higher) = flush_and_commit(None).await? {
            return Ok(higher);
        }
        // A snapshot holds committed entries only. If the log has its last one, committing the log leads to the same state.
        let last = snapshot.meta.last_log_id;
        let is_in_log = raft.with_raft_state(move |state| last.and_then(|last| state.log_ids.get(last.index)) == last).await?;
        if is_in_log && matches!(flush_and_commit(last).await?, AppendEntriesResponse::Success) {
            return Ok(vote);
        }
        Ok(raft.install_full_snapshot(vote, snapshot).await?.vote)
    }
}
