//! Proves, without a write, that a failure report sent to this node would stop its rollout.
//!
//! Every node probes the two leaders that the report depends on. The leader of the event log confirms that it can commit. The leader of
//! the configuration confirms that it has the committed reports, that its controller is up to date, and that it can commit a verdict.

use std::sync::Arc;
use std::time::Duration;

use tidegate_check::{MonitoringGap, ceil_ms, is_monitored};
use tidegate_consensus::{Handle, Priority, RpcRejection, Target};
use tidegate_controller::is_any_rollout_gated;
use tidegate_gateway::MonitoringProof;
use tidegate_proto::peer::v1::{MonitoringProbe, answer, question};
use tidegate_replica::codec::{decode_response, encode_request};
use tidegate_replica::limits::PEER_TIMEOUT;
use tidegate_replica::peer::Handled;
use tokio::time::{Instant, sleep, sleep_until};

use crate::events::Events;
use crate::limits::{MONITORING_IDLE_INTERVAL, MONITORING_INTERVAL, MONITORING_RETRY_DELAY};

pub(crate) async fn run(service: Arc<Events>) {
    tokio::join!(
        service.keep_proving(&service.monitor.recording, || service.probe_recording()),
        service.keep_proving(&service.monitor.judging, || probe(&service.replica.consensus, question::Kind::Judging)),
        service.log_gaps(),
    );
}

/// Responds to the probes of both groups.
pub(crate) async fn handle_probe(service: Arc<Events>, request: question::Kind) -> Handled {
    let deadline = Instant::now() + PEER_TIMEOUT;
    let age = match request {
        question::Kind::Recording(_) => service.confirm_recording(deadline).await,
        question::Kind::Judging(_) => service.confirm_judging(deadline).await,
        other => return Err(other.into()),
    };
    Ok(answer::Kind::MonitoringAgeMs(ceil_ms(age.ok_or(RpcRejection::Busy)?)))
}

impl Events {
    /// Time since this node last proved that reports are recorded and judged; `None` before its first proof.
    #[must_use]
    pub fn monitoring_age(&self) -> Option<Duration> {
        self.monitor.combined.age()
    }

    /// Why this node withholds gated rollouts in progress; `None` if it offers them.
    #[must_use]
    pub fn monitoring_gap(&self) -> Option<MonitoringGap> {
        let holds = |proof: &MonitoringProof| is_monitored(proof.age(), self.replica.config.max_staleness);
        let cause = || if holds(&self.monitor.recording) { MonitoringGap::NotJudged } else { MonitoringGap::NotRecorded };
        (!holds(&self.monitor.combined)).then(cause)
    }

    /// The first proof, while it is worth waiting for. Loading may take minutes, so nothing waits for that.
    #[must_use]
    pub fn pending_proof(&self) -> Option<&MonitoringProof> {
        Some(&self.monitor.combined).filter(|proof| proof.is_pending() && self.is_loaded())
    }

    async fn keep_proving<F: Future<Output = Option<Duration>>>(&self, proof: &MonitoringProof, probe: impl Fn() -> F) {
        let (mut config_leader, mut log_leader) = (self.replica.consensus.leadership(), self.log.leadership());
        let (mut config_version, mut interval) = (0, MONITORING_IDLE_INTERVAL);
        loop {
            config_leader.mark_unchanged();
            log_leader.mark_unchanged();
            let (sent_at, began_at) = (self.replica.platform.clock.boot(), Instant::now());
            let age = tokio::select! {
                biased;
                age = probe() => age,
                // A probe to a lost leader must not delay the first one to its successor.
                _ = config_leader.changed() => None,
                _ = log_leader.changed() => None,
            };
            let Some(age) = age else {
                sleep(MONITORING_RETRY_DELAY).await;
                continue;
            };
            proof.renew(sent_at, age);
            if let Some(as_of) = self.monitor.recording.as_of().min(self.monitor.judging.as_of()) {
                self.record_monitored(as_of);
                self.monitor.combined.renew(as_of, Duration::ZERO);
            }
            {
                let state = &self.replica.snapshots.load().state;
                if std::mem::replace(&mut config_version, state.config_version()) != config_version {
                    interval = if is_any_rollout_gated(state.catalog()) { MONITORING_INTERVAL } else { MONITORING_IDLE_INTERVAL };
                }
            }
            sleep_until(began_at + interval).await;
        }
    }

    async fn probe_recording(&self) -> Option<Duration> {
        if !self.replica.is_fresh() || !self.is_loaded() {
            return None;
        }
        probe(&self.log, question::Kind::Recording).await
    }

    async fn confirm_recording(&self, deadline: Instant) -> Option<Duration> {
        self.log.confirm_writable(Priority::Ordinary, deadline).await.ok()?;
        // Reports are attributed by the leader's catalog.
        (self.replica.is_fresh() && self.replica.published().is_ok()).then_some(Duration::ZERO)
    }

    async fn confirm_judging(&self, deadline: Instant) -> Option<Duration> {
        self.replica.consensus.confirm_writable(Priority::Emergency, deadline).await.ok()?;
        self.log.read_index(deadline).await.ok()?;
        self.monitor.controller.age()
    }

    async fn log_gaps(&self) {
        sleep(self.replica.config.max_staleness).await;
        let mut logged = None;
        loop {
            let gap = self.monitoring_gap();
            match gap {
                _ if gap == logged => {}
                Some(cause) => tracing::warn!(%cause, "withholding gated rollouts"),
                None => tracing::info!("offering gated rollouts again"),
            }
            logged = gap;
            sleep(MONITORING_IDLE_INTERVAL).await;
        }
    }
}

/// Probes the leader of a group, and returns the age of its proof.
async fn probe(group: &Handle, kind: fn(MonitoringProbe) -> question::Kind) -> Option<Duration> {
    let deadline = Instant::now() + PEER_TIMEOUT;
    let response = group.call(Target::Leader, encode_request(kind(MonitoringProbe {})), deadline).await.ok()?;
    let answer::Kind::MonitoringAgeMs(age_ms) = decode_response(&response)? else { return None };
    Some(Duration::from_millis(age_ms))
}
