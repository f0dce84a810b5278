//! Read indexes on the leader. Each is confirmed by a quorum round that starts after its request arrived.
//!
//! One round runs at a time; requests that arrive meanwhile share the next one.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::LinearizerOption;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use tokio::sync::{Notify, oneshot, watch};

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
    queue: Mutex<Queue>,
    /// Notified for each request.
    requested: Notify,
}

#[derive(Default)]
struct Queue {
    waiting: Vec<oneshot::Sender<Confirmation>>,
    is_closed: bool,
}

impl<Rt: Runtime> Rounds<Rt> {
    pub(crate) fn new(raft: Raft<Rt, Machine>, counters: Arc<LiveCounters>, faults: Faults) -> Self {
        Self { raft, counters, faults, queue: Mutex::default(), requested: Notify::new() }
    }

    /// Requests a read index; the round starts after this call.
    pub(crate) async fn confirm(&self) -> Confirmation {
        if self.faults.has(Sabotage::NoQuorumRound) {
            return self.confirm_locally();
        }
        let (sender, response) = oneshot::channel();
        if !self.enqueue(sender) {
            return Confirmation::NotConfirmed;
        }
        response.await.unwrap_or(Confirmation::NotConfirmed)
    }

    fn enqueue(&self, sender: oneshot::Sender<Confirmation>) -> bool {
        let mut queue = self.queue.lock().expect("no panic happens under this lock");
        if queue.is_closed || queue.waiting.len() >= READS_IN_FLIGHT_MAX {
            return false;
        }
        queue.waiting.push(sender);
        drop(queue);
        self.requested.notify_one();
        true
    }

    /// Serves requests until `stop` becomes true. Runs on the consensus runtime, so that a round needs no further thread
    /// switches.
    pub(crate) async fn run(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => {}
            () = self.serve() => {}
        }
        let mut queue = self.queue.lock().expect("no panic happens under this lock");
        // Dropping the senders fails all waiters.
        *queue = Queue { waiting: Vec::new(), is_closed: true };
    }

    async fn serve(&self) {
        loop {
            let waiting = self.take_batch();
            if waiting.is_empty() {
                self.requested.notified().await;
                continue;
            }
            let confirmation = self.round().await;
            self.counters.read_rounds.increment();
            if matches!(confirmation, Confirmation::Confirmed { .. }) {
                self.counters.reads_confirmed.add(waiting.len() as u64);
            }
            for sender in waiting {
                // The caller may have timed out.
                let _ = sender.send(confirmation);
            }
        }
    }

    fn take_batch(&self) -> Vec<oneshot::Sender<Confirmation>> {
        std::mem::take(&mut self.queue.lock().expect("no panic happens under this lock").waiting)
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
