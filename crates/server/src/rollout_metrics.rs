//! Metrics of rollouts in progress. Product, cohort and release ids are safe as labels: only operators create them, and the
//! number of rollouts with their own series is bounded. The totals cover all rollouts.

use tidegate_controller::status::{Cause, State, Status, Statuses};
use tidegate_model::{HeldCause, Outcomes, Release, RolloutState};

use crate::gauges::{Sampled, Series};
use crate::limits::ROLLOUTS_MEASURED_MAX;

const STATES: [RolloutState; 2] = [RolloutState::Active, RolloutState::Paused];

tidegate_model::named_enum! {
    /// Why a rollout needs an operator, most urgent first.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    enum Attention {
        GateFailed = "gate_failed",
        Held = "held",
        /// It is inconclusive, or awaits approval.
        Waiting = "waiting",
        None = "none",
    }
}

impl Attention {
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

/// Samples the rollouts in progress.
pub(crate) fn sample<'a>(releases: impl Iterator<Item = &'a Release>, statuses: &Statuses) -> Vec<Sampled> {
    let mut failing = 0;
    let releases = releases.inspect(|release| failing += u64::from(statuses.is_failing(release)));
    let in_progress = releases.filter(|release| STATES.contains(&release.rollout.state) || release.rollout.held().is_some());
    let mut ranked: Vec<_> = in_progress.map(|release| statuses.of(release, None)).collect();
    ranked.sort_by_cached_key(|status| (Attention::of(status), status.is_offered()));
    gauges(&ranked, failing)
}

/// The gauges of these rollouts, of which the first have series of their own, and of so many `failing` releases.
pub(crate) fn gauges(ranked: &[Status<'_>], failing: u64) -> Vec<Sampled> {
    let (listed, unlisted) = ranked.split_at(ranked.len().min(ROLLOUTS_MEASURED_MAX));
    let gate_failed = ranked.iter().filter(|status| status.has(Cause::GateFailed)).count() as u64;
    let by_state = totals("state", &STATES.map(RolloutState::as_str), ranked, |it| Some(it.release.rollout.state.as_str()));
    let states = [State::Scheduled, State::Running, State::Waiting, State::Held, State::Blocked, State::Paused];
    let by_status = totals("state", &states.map(State::as_str), ranked, |it| Some(it.state().as_str()));
    let held = totals("cause", &HeldCause::ALL.map(HeldCause::as_str), ranked, held_cause);
    let unlisted = totals("attention", &Attention::ALL.map(Attention::as_str), unlisted, |it| Some(Attention::of(it).as_str()));
    let mut gauges = vec![
        ("tidegate_rollouts_gate_failed", "Rollouts that are paused because their gate failed", vec![(vec![], gate_failed)]),
        (
            "tidegate_releases_failing",
            "Completed releases on which devices fail, and that no gate can stop",
            vec![(vec![], failing)],
        ),
        ("tidegate_rollouts", "Rollouts in progress", by_state),
        ("tidegate_rollouts_by_status", "Rollouts in progress, by the state of their status", by_status),
        ("tidegate_rollouts_held", "Rollouts that cannot progress", held),
        ("tidegate_rollouts_unlisted", "Rollouts in progress that have no series of their own", unlisted),
    ];
    gauges.extend(PER_ROLLOUT.map(|(name, help, read)| (name, help, listed.iter().flat_map(read).collect())));
    gauges
}

/// Name, help text and the series of one rollout.
type Definition = (&'static str, &'static str, fn(&Status<'_>) -> Vec<Series>);

const PER_ROLLOUT: [Definition; 7] = [
    ("tidegate_rollout_stage", "Stage of a rollout in progress, counted from 1", |it| {
        vec![series(it, &[], u64::from(it.release.rollout.stage_index) + 1)]
    }),
    ("tidegate_rollout_gate_failed", "1 while a rollout is paused because its gate failed", |it| {
        vec![series(it, &[], it.has(Cause::GateFailed).into())]
    }),
    ("tidegate_rollout_offered", "1 while the devices that a rollout admits are offered it", |it| {
        vec![series(it, &[], it.is_offered().into())]
    }),
    ("tidegate_rollout_state", "1 for the state of a rollout in progress, with its cause", |it| {
        vec![series(it, &[("state", it.state().as_str()), ("cause", it.cause().as_str())], 1)]
    }),
    ("tidegate_rollout_status", "1 for the current status of a rollout in progress", |it| {
        vec![series(it, &[("status", it.sub_status().map_or(it.release.rollout.state.as_str(), |phase| phase.as_str()))], 1)]
    }),
    ("tidegate_rollout_held", "1 while a rollout cannot progress, with the cause", |it| {
        Vec::from_iter(held_cause(it).map(|cause| series(it, &[("cause", cause)], 1)))
    }),
    ("tidegate_rollout_devices", "Devices that tried the release of a rollout in progress, by latest outcome", |it| {
        let Outcomes { succeeded, failed, rolled_back, running, .. } = it.counts.total.unwrap_or_default();
        let counts =
            [("failed", failed - rolled_back), ("rolled_back", rolled_back), ("succeeded", succeeded), ("under_way", running)];
        counts.map(|(outcome, count)| series(it, &[("outcome", outcome)], count)).into()
    }),
];

/// Counts rollouts by the value of a label. Every series is always present, so that queries need no default.
fn totals(
    label: &'static str,
    values: &[&str],
    rollouts: &[Status<'_>],
    of: fn(&Status<'_>) -> Option<&'static str>,
) -> Vec<Series> {
    let count = |value| rollouts.iter().filter(|status| of(status) == Some(value)).count() as u64;
    values.iter().map(|&value| (vec![(label, value.to_owned())], count(value))).collect()
}

fn series(Status { release, .. }: &Status<'_>, labels: &[(&'static str, &str)], value: u64) -> Series {
    let own = [("product", release.product.as_str()), ("cohort", release.cohort.as_str()), ("release", release.id.as_str())];
    (own.iter().chain(labels).map(|&(name, text)| (name, text.to_owned())).collect(), value)
}

fn held_cause(status: &Status<'_>) -> Option<&'static str> {
    status.held.as_ref().map(|held| held.cause.as_str())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::collections::BTreeSet;

    use prometheus_client::registry::Registry;
    use tidegate_model::{
        BundleId, Catalog, CohortId, GraphPlacement, InstallMode, ProductId, ReleaseId, Requirement, Rollout, Timestamp, Urgency,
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
        rollouts.extend(vec![Rollout { held: Some(tidegate_model::Held::new(HeldCause::NoOffers, "0 of 3")), ..active }; held]);
        rollouts.push(Rollout { state: RolloutState::Paused, gate_failed: true, ..Rollout::draft() });
        let releases: Vec<Release> = rollouts.into_iter().enumerate().map(|(number, rollout)| release(number, rollout)).collect();
        let statuses = Statuses::of_catalog(Catalog::default(), Default::default(), Timestamp::from_secs(1));
        let gauges = crate::gauges::Gauges::default();
        gauges.set(sample(releases.iter(), &statuses));
        let (mut registry, mut page) = (Registry::default(), String::new());
        registry.register_collector(Box::new(gauges));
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
