//! Metrics of rollouts in progress. Product, cohort and release ids are safe as labels: only operators create them, and few
//! rollouts run at once.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet};
use prometheus_client::metrics::MetricType;
use tidegate_controller::Health;
use tidegate_model::{Catalog, Outcomes, Release, RolloutState, Timestamp};

use crate::limits::ROLLOUTS_MEASURED_MAX;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RolloutLabels {
    product: String,
    cohort: String,
    release: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct DeviceLabels {
    product: String,
    cohort: String,
    release: String,
    outcome: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct StatusLabels {
    product: String,
    cohort: String,
    release: String,
    status: &'static str,
}

/// The latest sample of one rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Reading {
    labels: RolloutLabels,
    stage: u64,
    has_gate_failed: bool,
    status: &'static str,
    outcomes: Outcomes,
}

/// Collects the latest samples. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct RolloutMetrics(Arc<Mutex<Vec<Reading>>>);

impl RolloutMetrics {
    /// Samples the rollouts in progress.
    pub(crate) fn refresh(&self, catalog: &Catalog, health: &Health, now: Timestamp) {
        let releases = catalog.releases().values().map(|stored| &stored.body);
        let in_progress = releases.filter(|release| matches!(release.rollout.state, RolloutState::Active | RolloutState::Paused));
        let readings = in_progress.take(ROLLOUTS_MEASURED_MAX).map(|release| reading(release, health, now)).collect();
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = readings;
    }
}

fn reading(release: &Release, health: &Health, now: Timestamp) -> Reading {
    let mut outcomes = Outcomes::default();
    for counted in health.outcomes(&release.id).values() {
        outcomes.succeeded += counted.succeeded;
        outcomes.failed += counted.failed;
        outcomes.rolled_back += counted.rolled_back;
        outcomes.running += counted.running;
    }
    let sub_status = tidegate_machine::sub_status(release, now).map(|status| status.as_str());
    Reading {
        labels: RolloutLabels {
            product: release.product.to_string(),
            cohort: release.cohort.to_string(),
            release: release.id.to_string(),
        },
        stage: u64::from(release.rollout.stage_index) + 1,
        has_gate_failed: release.rollout.gate_failed,
        status: sub_status.unwrap_or(release.rollout.state.as_str()),
        outcomes,
    }
}

impl Collector for RolloutMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let readings = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut gauge = |name: &str, help: &str, of: &dyn Fn(&Reading) -> u64| {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            readings.iter().try_for_each(|reading| metric.encode_family(&reading.labels)?.encode_gauge(&of(reading)))
        };
        gauge("tidegate_rollout_stage", "Stage of a rollout in progress, counted from 1", &|reading| reading.stage)?;
        gauge("tidegate_rollout_gate_failed", "1 while a rollout is paused because its gate failed", &|reading| {
            u64::from(reading.has_gate_failed)
        })?;
        let help = "1 for what a rollout in progress is doing";
        let mut status = encoder.encode_descriptor("tidegate_rollout_status", help, None, MetricType::Gauge)?;
        for Reading { labels, status: now, .. } in &readings {
            let RolloutLabels { product, cohort, release } = labels.clone();
            status.encode_family(&StatusLabels { product, cohort, release, status: now })?.encode_gauge(&1_u64)?;
        }
        let help = "Devices that tried the release of a rollout in progress, each as it is now";
        let mut devices = encoder.encode_descriptor("tidegate_rollout_devices", help, None, MetricType::Gauge)?;
        for Reading { labels, outcomes, .. } in &readings {
            let counted: BTreeMap<&'static str, u64> = [
                ("succeeded", outcomes.succeeded),
                ("failed", outcomes.failed - outcomes.rolled_back),
                ("rolled_back", outcomes.rolled_back),
                ("under_way", outcomes.running),
            ]
            .into();
            for (outcome, count) in counted {
                let RolloutLabels { product, cohort, release } = labels.clone();
                devices.encode_family(&DeviceLabels { product, cohort, release, outcome })?.encode_gauge(&count)?;
            }
        }
        Ok(())
    }
}
