//! Read indexes on the leader. Each is confirmed by a quorum round that starts after its request arrived.
//!
//! One round runs at a time; requests that arrive meanwhile share the next one.

use std::sync::Arc;
use std::time::Duration;

use openraft::LinearizerOption;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use tidegate_platform::unless_stopped;
use tokio::sync::{Mutex, mpsc, oneshot, watch};

use super::live_counters::LiveCounters;
use super::machine::Machine;
use super::types::Raft;
use crate::freshness::sabotage::{Faults, Sabotage};
use crate::limits::{READ_ROUND_TIMEOUT, READS_IN_FLIGHT_MAX};
use crate::runtime::Runtime;

/// The result of a read index request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Confirmation {
    /// Everything acknowledged before the request arrived is at or below this index.
    Confirmed { index: u64 },
    /// This node does not lead.
    NotLeader { leader: Option<u64> },
    /// No majority responded in time, or the queue is full.
    NotConfirmed,
}

/// Batches read index requests into quorum rounds.
pub(crate) struct Rounds<Rt: Runtime> {
    raft: Raft<Rt, Machine>,
    counters: Arc<LiveCounters>,
    faults: Faults,
    requests: mpsc::Sender<oneshot::Sender<Confirmation>>,
    /// Locked once, by [`Self::run`].
    queue: Mutex<mpsc::Receiver<oneshot::Sender<Confirmation>>>,
}

impl<Rt: Runtime> Rounds<Rt> {
    pub(crate) fn new(raft: Raft<Rt, Machine>, counters: Arc<LiveCounters>, faults: Faults) -> Self {
        let (requests, queue) = mpsc::channel(READS_IN_FLIGHT_MAX);
        Self { raft, counters, faults, requests, queue: Mutex::new(queue) }
    }

    /// Requests a read index; the round starts after this call.
    pub(crate) async fn confirm(&self) -> Confirmation {
        if self.faults.has(Sabotage::NoQuorumRound) {
            return self.confirm_locally();
        }
        let (sender, response) = oneshot::channel();
        if self.requests.try_send(sender).is_err() {
            return Confirmation::NotConfirmed;
        }
        response.await.unwrap_or(Confirmation::NotConfirmed)
    }

    /// Serves requests until `stop` becomes true. Runs on the consensus runtime, so that a round needs no further thread
    /// switches.
    pub(crate) async fn run(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        let mut queue = self.queue.lock().await;
        unless_stopped(&mut stop, self.serve(&mut queue)).await;
        // Dropping the senders fails all waiters.
        queue.close();
        while queue.recv().await.is_some() {}
    }

    async fn serve(&self, queue: &mut mpsc::Receiver<oneshot::Sender<Confirmation>>) {
        let mut waiting = Vec::new();
        while queue.recv_many(&mut waiting, READS_IN_FLIGHT_MAX).await > 0 {
            let confirmation = self.round().await;
            self.counters.read_rounds.increment();
            if matches!(confirmation, Confirmation::Confirmed { .. }) {
                self.counters.reads_confirmed.add(waiting.len() as u64);
            }
            for sender in waiting.drain(..) {
                // The caller may have timed out.
                let _ = sender.send(confirmation);
            }
        }
    }

    async fn round(&self) -> Confirmation {
        // No lease: send heartbeats now.
        let option = LinearizerOption::new(Some(Duration::ZERO), true).with_wait_timeout(READ_ROUND_TIMEOUT);
        match self.raft.get_read_linearizer(option).await {
            Ok(linearizer) => Confirmation::Confirmed { index: linearizer.read_log_id().index() },
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                Confirmation::NotLeader { leader: forward.leader_id }
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)) | RaftError::Fatal(_)) => {
                Confirmation::NotConfirmed
            }
        }
    }

    /// The sabotaged build skips the quorum round.
    fn confirm_locally(&self) -> Confirmation {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        if metrics.current_leader != Some(metrics.id) {
            return Confirmation::NotLeader { leader: metrics.current_leader };
        }
        metrics.last_applied.map_or(Confirmation::NotConfirmed, |applied| Confirmation::Confirmed { index: applied.index })
    }
}
