//! `/v1/status`: the cluster and its rollouts, for the dashboard. It is unauthenticated, so it omits drafts.

use std::collections::BTreeSet;
use std::sync::Mutex;

use bytes::Bytes;
use serde::Serialize;
use tidegate_check::ceil_ms;
use tidegate_model::{
    Catalog, Outcomes, Policy, Ppm, ProductId, Release, Rollout, RolloutState, Stage, Stored, Timestamp, pacing, policy_of,
};
use tidegate_platform::BootTime;

use crate::limits;
use crate::pages::to_json;
use crate::source::SnapshotSource;
use crate::status::Status;

/// Caches the overview for [`limits::OVERVIEW_AGE_MAX`].
#[derive(Default)]
pub(crate) struct OverviewCache(Mutex<Option<(BootTime, Bytes)>>);

#[derive(Serialize)]
struct Overview<'a> {
    node: &'a str,
    config_version: Option<u64>,
    staleness_ms: Option<u64>,
    ready: bool,
    #[serde(flatten)]
    cluster: Status,
    products: Vec<String>,
    rollouts: Vec<RolloutLine>,
    rollouts_left_out: usize,
    /// These two include the rollouts that are left out.
    rollouts_gate_failed: usize,
    rollouts_held: usize,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct RolloutLine {
    product: String,
    cohort: String,
    release: String,
    version: Option<String>,
    state: &'static str,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    gate_failed: bool,
    /// The cause only: the message has details that are not public.
    #[serde(skip_serializing_if = "Option::is_none")]
    held: Option<&'static str>,
    stage: Option<String>,
    /// Number of the current stage, from 1.
    stage_number: Option<u32>,
    stages: usize,
    /// The share that the current stage admits, if it is a percentage. A pause freezes it.
    share_ppm: Option<u32>,
    latest: bool,
    required: bool,
    disabled: bool,
    dead_end: bool,
    /// Install outcomes, by the stage in which each attempt began.
    outcomes: Vec<StageOutcomes>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct StageOutcomes {
    stage: String,
    healthy: u64,
    failed: u64,
    under_way: u64,
}

impl OverviewCache {
    pub(crate) fn current(&self, source: &dyn SnapshotSource, boot: BootTime) -> Bytes {
        // Rendered under the lock, so that concurrent readers share one result.
        let mut cached = self.0.lock().expect("no panic happens under this lock");
        if let Some((rendered_at, bytes)) = cached.as_ref()
            && boot.since(*rendered_at) < limits::OVERVIEW_AGE_MAX
        {
            return bytes.clone();
        }
        let bytes = to_json(&overview(source));
        *cached = Some((boot, bytes.clone()));
        bytes
    }
}

fn overview(source: &dyn SnapshotSource) -> Overview<'_> {
    let guard = source.current();
    let snapshot = guard.as_ref().map(|guard| guard.snapshot());
    let now = source.decision_now();
    let (rollouts, rollouts_left_out) = snapshot.map_or((Vec::new(), 0), |snapshot| rollouts(source, snapshot.catalog(), now));
    let staleness = guard.as_ref().and_then(|guard| guard.staleness());
    let count = |is_counted: fn(&Rollout) -> bool| {
        snapshot.map_or(0, |snapshot| published(snapshot.catalog()).filter(|stored| is_counted(&stored.body.rollout)).count())
    };
    Overview {
        node: source.node(),
        config_version: snapshot.map(|snapshot| snapshot.stamp().config_version),
        staleness_ms: staleness.map(ceil_ms),
        ready: source.is_ready() && staleness.is_some_and(|age| age <= source.max_staleness()),
        cluster: source.status(),
        products: snapshot.map_or(Vec::new(), |snapshot| products(snapshot.catalog())),
        rollouts,
        rollouts_left_out,
        rollouts_gate_failed: count(is_stopped_by_gate),
        rollouts_held: count(|rollout| rollout.held().is_some()),
    }
}

fn published(catalog: &Catalog) -> impl Iterator<Item = &Stored<Release>> {
    catalog.releases().values().map(AsRef::as_ref).filter(|stored| stored.body.rollout.state != RolloutState::Draft)
}

/// Products with a published release. Other names could reveal unannounced products.
fn products(catalog: &Catalog) -> Vec<String> {
    let ids: BTreeSet<&ProductId> = published(catalog).map(|stored| &stored.body.product).collect();
    ids.into_iter().map(ToString::to_string).collect()
}

fn is_stopped_by_gate(rollout: &Rollout) -> bool {
    rollout.gate_failed && rollout.state == RolloutState::Paused
}

/// Published rollouts, newest first, and how many are left out. Those that need attention are left out last.
fn rollouts(source: &dyn SnapshotSource, catalog: &Catalog, now: Timestamp) -> (Vec<RolloutLine>, usize) {
    let mut releases: Vec<&Stored<Release>> = published(catalog).collect();
    let left_out = releases.len().saturating_sub(limits::OVERVIEW_ROLLOUTS_MAX);
    let newest_first = |stored: &&Stored<Release>| std::cmp::Reverse((stored.created, stored.body.id.clone()));
    releases.sort_by_cached_key(|stored| {
        let rollout = &stored.body.rollout;
        (!is_stopped_by_gate(rollout), rollout.held().is_none(), newest_first(stored))
    });
    releases.truncate(limits::OVERVIEW_ROLLOUTS_MAX);
    releases.sort_by_cached_key(newest_first);
    (releases.into_iter().map(|stored| line(source, catalog, &stored.body, now)).collect(), left_out)
}

fn line(source: &dyn SnapshotSource, catalog: &Catalog, release: &Release, now: Timestamp) -> RolloutLine {
    let policy = policy_of(catalog, &release.id);
    let rollout = &release.rollout;
    let is_running = matches!(rollout.state, RolloutState::Active | RolloutState::Paused);
    let stage = usize::try_from(rollout.stage_index).ok().and_then(|index| policy.stages.get(index)).filter(|_| is_running);
    RolloutLine {
        product: release.product.to_string(),
        cohort: release.cohort.to_string(),
        release: release.id.to_string(),
        version: release.version.as_ref().map(ToString::to_string),
        state: rollout.state.as_str(),
        gate_failed: is_stopped_by_gate(rollout),
        held: rollout.held().map(|held| held.cause.as_str()),
        stage: stage.map(|stage| stage.name.clone()),
        stage_number: stage.map(|_| rollout.stage_index.saturating_add(1)),
        stages: policy.stages.len(),
        share_ppm: stage.and_then(|_| release.share(pacing::current_exposure(release, &policy)?, now)).map(Ppm::get),
        latest: release.linked && release.next.is_none(),
        required: release.required,
        disabled: release.disabled,
        dead_end: release.dead_end,
        outcomes: outcomes(source, release, &policy),
    }
}

fn outcomes(source: &dyn SnapshotSource, release: &Release, policy: &Policy) -> Vec<StageOutcomes> {
    let counted = source.outcomes(&release.id);
    let stage = |(index, stage): (u32, &Stage)| {
        let outcomes = counted.get(&Some(index)).filter(|outcomes| outcomes.attempted > 0)?;
        let Outcomes { succeeded: healthy, failed, running: under_way, .. } = *outcomes;
        Some(StageOutcomes { stage: stage.name.clone(), healthy, failed, under_way })
    };
    (0..).zip(&policy.stages).filter_map(stage).collect()
}
