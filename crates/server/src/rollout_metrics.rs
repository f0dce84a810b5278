//! Metrics of rollouts in progress. Product, cohort and release ids are safe as labels: only operators create them, and the
//! number of rollouts with their own series is bounded. The totals cover all rollouts.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use tidegate_controller::status::{Cause, State, Status, Statuses};
use tidegate_model::{Catalog, HeldCause, Outcomes, Release, RolloutState};

use crate::limits::ROLLOUTS_MEASURED_MAX;

const STATES: [RolloutState; 2] = [RolloutState::Active, RolloutState::Paused];

/// Why a rollout needs an operator, most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Attention {
    GateFailed,
    Held,
    /// It is inconclusive, or awaits approval.
    Waiting,
    None,
}

impl Attention {
    const LABELS: [(Self, &str); 4] =
        [(Self::GateFailed, "gate_failed"), (Self::Held, "held"), (Self::Waiting, "waiting"), (Self::None, "none")];

    fn of(status: &Status<'_>) -> Self {
        if status.has(Cause::GateFailed) {
            Self::GateFailed
        } else if status.held.is_some() {
            Self::Held
        } else if status.has(Cause::Inconclusive) || status.has(Cause::AwaitingApproval) {
            Self::Waiting
        } else {
            Self::None
        }
    }
}

/// The result of one refresh.
#[derive(Debug, Default)]
struct Samples {
    listed: Vec<Sample>,
    unlisted: BTreeMap<Attention, u64>,
    by_state: BTreeMap<&'static str, u64>,
    by_status: BTreeMap<State, u64>,
    held: BTreeMap<HeldCause, u64>,
    gate_failed: u64,
    failing: u64,
}

/// The latest sample of one rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Sample {
    labels: [(&'static str, String); 3],
    stage: u64,
    has_gate_failed: bool,
    held: Option<HeldCause>,
    status: &'static str,
    state: State,
    cause: Cause,
    is_offered: bool,
    outcomes: Outcomes,
}

impl Sample {
    fn labels_with(&self, name: &'static str, value: &str) -> Vec<(&'static str, String)> {
        self.labels.iter().cloned().chain([(name, value.to_owned())]).collect()
    }
}

/// Collects the latest samples. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct RolloutMetrics(Arc<Mutex<Arc<Samples>>>);

impl RolloutMetrics {
    /// Samples the rollouts in progress.
    pub(crate) fn refresh(&self, catalog: &Catalog, statuses: &Statuses) {
        let samples = Samples::of(catalog.releases().values().map(|stored| &stored.body), statuses);
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(samples);
    }
}

impl Samples {
    fn of<'a>(releases: impl Iterator<Item = &'a Release>, statuses: &Statuses) -> Self {
        let mut failing = 0;
        let releases = releases.inspect(|release| failing += u64::from(statuses.is_failing(release)));
        let in_progress = releases.filter(|release| STATES.contains(&release.rollout.state) || release.rollout.held().is_some());
        let mut ranked: Vec<_> =
            in_progress.map(|release| statuses.of(release, None)).map(|status| (Attention::of(&status), status)).collect();
        ranked.sort_by_key(|(attention, status)| (*attention, status.is_offered()));
        let mut samples = Self { failing, ..Self::default() };
        for (attention, status) in ranked {
            *samples.by_status.entry(status.state()).or_default() += 1;
            *samples.by_state.entry(status.release.rollout.state.as_str()).or_default() += 1;
            samples.gate_failed += u64::from(status.has(Cause::GateFailed));
            if let Some(held) = &status.held {
                *samples.held.entry(held.cause).or_default() += 1;
            }
            if samples.listed.len() < ROLLOUTS_MEASURED_MAX {
                samples.listed.push(sample(&status));
            } else {
                *samples.unlisted.entry(attention).or_default() += 1;
            }
        }
        samples
    }

    /// Every series is always present, so that queries need no default.
    fn encode_totals(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let help = "Rollouts that are paused because their gate failed";
        encoder
            .encode_descriptor("tidegate_rollouts_gate_failed", help, None, MetricType::Gauge)?
            .encode_gauge(&self.gate_failed)?;
        let help = "Completed releases on which devices fail, and that no gate can stop";
        encoder.encode_descriptor("tidegate_releases_failing", help, None, MetricType::Gauge)?.encode_gauge(&self.failing)?;
        let mut family = |name: &str, help: &str, label: &str, counts: &[(&str, Option<&u64>)]| {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            counts
                .iter()
                .try_for_each(|(value, count)| metric.encode_family(&[(label, *value)])?.encode_gauge(count.unwrap_or(&0)))
        };
        let by_state = STATES.map(|state| (state.as_str(), self.by_state.get(state.as_str())));
        family("tidegate_rollouts", "Rollouts in progress", "state", &by_state)?;
        let states = [State::Scheduled, State::Running, State::Waiting, State::Held, State::Blocked, State::Paused];
        let by_status = states.map(|state| (state.as_str(), self.by_status.get(&state)));
        family("tidegate_rollouts_by_status", "Rollouts in progress, by the state of their status", "state", &by_status)?;
        let held = HeldCause::ALL.map(|cause| (cause.as_str(), self.held.get(&cause)));
        family("tidegate_rollouts_held", "Rollouts that cannot progress", "cause", &held)?;
        let unlisted = Attention::LABELS.map(|(attention, label)| (label, self.unlisted.get(&attention)));
        family("tidegate_rollouts_unlisted", "Rollouts in progress that have no series of their own", "attention", &unlisted)
    }
}

fn sample(status: &Status<'_>) -> Sample {
    let release = status.release;
    Sample {
        labels: [
            ("product", release.product.to_string()),
            ("cohort", release.cohort.to_string()),
            ("release", release.id.to_string()),
        ],
        stage: u64::from(release.rollout.stage_index) + 1,
        has_gate_failed: status.has(Cause::GateFailed),
        held: status.held.as_ref().map(|held| held.cause),
        status: status.sub_status().map_or(release.rollout.state.as_str(), |phase| phase.as_str()),
        state: status.state(),
        cause: status.cause(),
        is_offered: status.is_offered(),
        outcomes: status.counts.total.unwrap_or_default(),
    }
}

impl Collector for RolloutMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let latest = Arc::clone(&self.0.lock().unwrap_or_else(PoisonError::into_inner));
        latest.encode_totals(&mut encoder)?;
        let samples = &latest.listed;
        let mut gauge = |name: &str, help: &str, of: &dyn Fn(&Sample) -> u64| {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            samples.iter().try_for_each(|sample| metric.encode_family(&sample.labels)?.encode_gauge(&of(sample)))
        };
        gauge("tidegate_rollout_stage", "Stage of a rollout in progress, counted from 1", &|sample| sample.stage)?;
        gauge("tidegate_rollout_gate_failed", "1 while a rollout is paused because its gate failed", &|sample| {
            u64::from(sample.has_gate_failed)
        })?;
        gauge("tidegate_rollout_offered", "1 while the devices that a rollout admits are offered it", &|sample| {
            u64::from(sample.is_offered)
        })?;
        let help = "1 for the state of a rollout in progress, with its cause";
        let mut state = encoder.encode_descriptor("tidegate_rollout_state", help, None, MetricType::Gauge)?;
        for sample in samples {
            let mut labels = sample.labels_with("state", sample.state.as_str());
            labels.push(("cause", sample.cause.as_str().to_owned()));
            state.encode_family(&labels)?.encode_gauge(&1_u64)?;
        }
        let help = "1 for the current status of a rollout in progress";
        let mut status = encoder.encode_descriptor("tidegate_rollout_status", help, None, MetricType::Gauge)?;
        for sample in samples {
            status.encode_family(&sample.labels_with("status", sample.status))?.encode_gauge(&1_u64)?;
        }
        let help = "1 while a rollout cannot progress, with the cause";
        let mut held = encoder.encode_descriptor("tidegate_rollout_held", help, None, MetricType::Gauge)?;
        for (sample, cause) in samples.iter().filter_map(|sample| Some((sample, sample.held?))) {
            held.encode_family(&sample.labels_with("cause", cause.as_str()))?.encode_gauge(&1_u64)?;
        }
        let help = "Devices that tried the release of a rollout in progress, by latest outcome";
        let mut devices = encoder.encode_descriptor("tidegate_rollout_devices", help, None, MetricType::Gauge)?;
        for sample in samples {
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

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::collections::BTreeSet;

    use prometheus_client::registry::Registry;
    use tidegate_model::{
        BundleId, CohortId, GraphPlacement, InstallMode, ProductId, ReleaseId, Requirement, Rollout, Timestamp, Urgency,
    };

    use super::*;

    fn release(number: usize, rollout: Rollout) -> Release {
        Release {
            id: ReleaseId::new(&format!("r{number}")).unwrap(),
            product: ProductId::new("os").unwrap(),
            cohort: CohortId::new("stable").unwrap(),
            bundle: BundleId::new("b1").unwrap(),
            version: None,
            version_requirement: None,
            required: false,
            disabled: false,
            dead_end: false,
            requirement: Requirement::default(),
            urgency: Urgency::Normal,
            install_mode: InstallMode::Auto,
            published_at: None,
            notes: String::new(),
            consents: BTreeSet::new(),
            place: GraphPlacement::Latest,
            linked: true,
            next: None,
            rollout,
        }
    }

    /// The metrics of `running` ordinary rollouts, then `held` held ones, then one whose gate has failed.
    fn page(running: usize, held: usize) -> String {
        let active = Rollout { state: RolloutState::Active, ..Rollout::draft() };
        let mut rollouts = vec![active.clone(); running];
        rollouts.extend(vec![Rollout { flag: Some("NO_OFFERS: 0 of 3".to_owned()), ..active }; held]);
        rollouts.push(Rollout { state: RolloutState::Paused, gate_failed: true, ..Rollout::draft() });
        let releases: Vec<Release> = rollouts.into_iter().enumerate().map(|(number, rollout)| release(number, rollout)).collect();
        let statuses = Statuses::of_catalog(Catalog::default(), Default::default(), Timestamp::from_secs(1));
        let samples = Samples::of(releases.iter(), &statuses);
        let (mut registry, mut page) = (Registry::default(), String::new());
        registry.register_collector(Box::new(RolloutMetrics(Arc::new(Mutex::new(Arc::new(samples))))));
        prometheus_client::encoding::text::encode(&mut page, &registry).unwrap();
        page
    }

    fn check(page: &str, lines: &[&str]) {
        assert_eq!(page.lines().filter(|line| line.starts_with("tidegate_rollout_stage{")).count(), ROLLOUTS_MEASURED_MAX);
        lines.iter().for_each(|line| assert!(page.lines().any(|found| found == *line), "{line} not in\n{page}"));
    }

    #[test]
    fn rollouts_that_need_attention_are_listed_first() {
        let lines = [
            r#"tidegate_rollout_held{product="os",cohort="stable",release="r300",cause="NO_OFFERS"} 1"#,
            r#"tidegate_rollout_gate_failed{product="os",cohort="stable",release="r301"} 1"#,
            r#"tidegate_rollout_state{product="os",cohort="stable",release="r301",state="PAUSED",cause="GATE_FAILED"} 1"#,
            r#"tidegate_rollout_offered{product="os",cohort="stable",release="r301"} 0"#,
            r#"tidegate_rollouts{state="ACTIVE"} 301"#,
            r#"tidegate_rollouts_unlisted{attention="held"} 0"#,
            r#"tidegate_rollouts_unlisted{attention="none"} 102"#,
        ];
        check(&page(300, 1), &lines);
    }

    #[test]
    fn totals_include_unlisted_rollouts() {
        let lines = [
            "tidegate_rollouts_gate_failed 1",
            r#"tidegate_rollouts_held{cause="NO_OFFERS"} 250"#,
            r#"tidegate_rollouts_held{cause="NO_REPORTS"} 0"#,
            r#"tidegate_rollouts_unlisted{attention="held"} 51"#,
        ];
        check(&page(0, 250), &lines);
    }
}
