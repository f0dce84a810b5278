//! Metrics of rollouts in progress. Product, cohort and release ids are safe as labels: only operators create them, and few
//! rollouts run at once.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use tidegate_controller::Health;
use tidegate_model::{Catalog, Outcomes, Release, RolloutState, Timestamp};

use crate::limits::ROLLOUTS_MEASURED_MAX;

/// The latest sample of one rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Sample {
    labels: [(&'static str, String); 3],
    stage: u64,
    has_gate_failed: bool,
    status: &'static str,
    outcomes: Outcomes,
}

impl Sample {
    fn labels_with(&self, name: &'static str, value: &str) -> Vec<(&'static str, String)> {
        self.labels.iter().cloned().chain([(name, value.to_owned())]).collect()
    }
}

/// Collects the latest samples. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct RolloutMetrics(Arc<Mutex<Vec<Sample>>>);

impl RolloutMetrics {
    /// Samples the rollouts in progress.
    pub(crate) fn refresh(&self, catalog: &Catalog, health: &Health, now: Timestamp) {
        let releases = catalog.releases().values().map(|stored| &stored.body);
        let in_progress = releases.filter(|release| matches!(release.rollout.state, RolloutState::Active | RolloutState::Paused));
        let samples = in_progress.take(ROLLOUTS_MEASURED_MAX).map(|release| sample(release, health, now)).collect();
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = samples;
    }
}

fn sample(release: &Release, health: &Health, now: Timestamp) -> Sample {
    let mut outcomes = Outcomes::default();
    for counted in health.outcomes(&release.id).values() {
        outcomes.succeeded += counted.succeeded;
        outcomes.failed += counted.failed;
        outcomes.rolled_back += counted.rolled_back;
        outcomes.running += counted.running;
    }
    let sub_status = tidegate_machine::sub_status(release, now).map(|status| status.as_str());
    Sample {
        labels: [
            ("product", release.product.to_string()),
            ("cohort", release.cohort.to_string()),
            ("release", release.id.to_string()),
        ],
        stage: u64::from(release.rollout.stage_index) + 1,
        has_gate_failed: release.rollout.gate_failed,
        status: sub_status.unwrap_or(release.rollout.state.as_str()),
        outcomes,
    }
}

impl Collector for RolloutMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let samples = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut gauge = |name: &str, help: &str, of: &dyn Fn(&Sample) -> u64| {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            samples.iter().try_for_each(|sample| metric.encode_family(&sample.labels)?.encode_gauge(&of(sample)))
        };
        gauge("tidegate_rollout_stage", "Stage of a rollout in progress, counted from 1", &|sample| sample.stage)?;
        gauge("tidegate_rollout_gate_failed", "1 while a rollout is paused because its gate failed", &|sample| {
            u64::from(sample.has_gate_failed)
        })?;
        let help = "1 for the current status of a rollout in progress";
        let mut status = encoder.encode_descriptor("tidegate_rollout_status", help, None, MetricType::Gauge)?;
        for sample in &samples {
            status.encode_family(&sample.labels_with("status", sample.status))?.encode_gauge(&1_u64)?;
        }
        let help = "Devices that tried the release of a rollout in progress, by latest outcome";
        let mut devices = encoder.encode_descriptor("tidegate_rollout_devices", help, None, MetricType::Gauge)?;
        for sample in &samples {
            let Outcomes { succeeded, failed, rolled_back, running, .. } = sample.outcomes;
            let counts = [
                ("failed", failed - rolled_back),
                ("rolled_back", rolled_back),
                ("succeeded", succeeded),
                ("under_way", running),
            ];
            for (outcome, count) in counts {
                devices.encode_family(&sample.labels_with("outcome", outcome))?.encode_gauge(&count)?;
            }
        }
        Ok(())
    }
}
