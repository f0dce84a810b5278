//! Renews the edge's proof that device reports are recorded and judged.
//!
//! The probe is an empty report, so it takes the connection and the token of real ones. The response has the age of the upstream's own
//! proof, so ages add up along a chain.

use std::sync::Arc;

use tidegate_check::limits::MONITORING_BOUND_MIN;
use tidegate_platform::{Backoff, unless_stopped};
use tokio::sync::watch;

use crate::limits::{MONITORING_INTERVAL, PROBE_MIN};
use crate::shared::Shared;

/// Probes until `stop` turns true.
pub(crate) async fn run(shared: Arc<Shared>, mut stop: watch::Receiver<bool>) {
    unless_stopped(&mut stop, keep_proving(&shared)).await;
}

async fn keep_proving(shared: &Shared) {
    // The other half of the bound is left for trying another upstream.
    let age_max = shared.config.max_staleness.max(MONITORING_BOUND_MIN) / 2;
    let mut backoff = Backoff::new(PROBE_MIN, MONITORING_INTERVAL);
    loop {
        // A stale edge offers nothing anyway, and its follower paces the reconnects.
        if !shared.is_connected() && !shared.is_ready() {
            backoff.reset();
            tokio::time::sleep(PROBE_MIN).await;
            continue;
        }
        let sent_at = shared.platform.clock.boot();
        // No gate sees reports that are queued on disk.
        if let Some(age) = shared.reports.reporter.probe_monitoring(age_max).await.filter(|_| !shared.reports.is_queueing()) {
            shared.monitoring.renew(sent_at, age);
        }
        let delay = match shared.monitoring.age().filter(|_| !shared.withholds_rollouts()) {
            Some(age) => {
                backoff.reset();
                MONITORING_INTERVAL.saturating_sub(age).max(shared.config.probe_interval)
            }
            None => backoff.next_delay(),
        };
        tokio::time::sleep(delay).await;
    }
}
