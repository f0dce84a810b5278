//! The probe loop: requests a read index, waits until the published snapshot covers it, and records the proof.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tidegate_platform::{Freshness, Random};
use tokio::sync::watch;

use super::sabotage::{Faults, Sabotage};
use crate::limits::PROBE_TIMEOUT;
use crate::node::live_counters::LiveCounters;

/// A confirmed read index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadIndex {
    pub(crate) index: u64,
    /// Cluster time at the response.
    pub(crate) reference_wall_ms: i64,
}

/// Requests read indexes from the leader.
pub(crate) trait ReadIndexSource: Send + Sync + 'static {
    /// One attempt; `None` if no leader confirmed.
    fn request(&self, nonce: u64) -> BoxFuture<'static, Option<ReadIndex>>;
}

/// One node's probe.
pub(crate) struct Probe {
    pub(crate) freshness: Freshness,
    pub(crate) source: Arc<dyn ReadIndexSource>,
    pub(crate) random: Arc<dyn Random>,
    pub(crate) published: watch::Receiver<Option<u64>>,
    pub(crate) interval: Duration,
    pub(crate) counters: Arc<LiveCounters>,
    pub(crate) faults: Faults,
}

impl Probe {
    /// Probes until the future is dropped.
    pub(crate) async fn run(mut self) {
        // Nothing is served before the first proof.
        self.freshness.request_probe();
        // Only the sabotaged build carries a request over to the next attempt.
        let mut late: Option<BoxFuture<'static, Option<ReadIndex>>> = None;
        let mut alarm = None;
        loop {
            tokio::select! {
                biased;
                () = self.freshness.probe_requested() => {}
                () = tokio::time::sleep(self.interval) => {}
            }
            if self.attempt(&mut late).await {
                self.counters.probes_ok.increment();
                self.freshness.probe_succeeded();
            } else {
                self.counters.probes_failed.increment();
                self.freshness.probe_failed();
            }
            alarm = log_alarm(alarm, self.freshness.clock_alarm_ms());
        }
    }

    /// One probe, with a nonce of its own.
    async fn attempt(&mut self, late: &mut Option<BoxFuture<'static, Option<ReadIndex>>>) -> bool {
        let request = self.freshness.start_probe();
        let Some(response) = self.response(late).await else { return false };
        if !self.freshness.note_time(&request, response.reference_wall_ms) {
            self.freshness.request_probe();
        }
        let bound = self.freshness.max_staleness();
        let covered = self.published.wait_for(|applied| applied.is_some_and(|applied| applied >= response.index));
        let is_covered = matches!(tokio::time::timeout(bound, covered).await, Ok(Ok(_)));
        is_covered && self.freshness.prove(&request, Duration::ZERO)
    }

    async fn response(&self, late: &mut Option<BoxFuture<'static, Option<ReadIndex>>>) -> Option<ReadIndex> {
        let send = || self.source.request(self.random.u64());
        if !self.faults.has(Sabotage::ReusedStart) {
            return tokio::time::timeout(PROBE_TIMEOUT, send()).await.ok().flatten();
        }
        let request = late.get_or_insert_with(send);
        let response = tokio::time::timeout(PROBE_TIMEOUT, request.as_mut()).await;
        if response.is_ok() {
            *late = None;
        }
        response.ok().flatten()
    }
}

/// Logs a change of the clock alarm, and returns its new state.
fn log_alarm(before: Option<i64>, now: Option<i64>) -> Option<i64> {
    match (before, now) {
        (None, Some(ahead_ms)) => tracing::error!(ahead_ms, "this node's wall clock is wrong"),
        (Some(_), None) => tracing::info!("this node's wall clock is right again"),
        (None, None) | (Some(_), Some(_)) => {}
    }
    now
}
