//! The Prometheus queries of gates: when each is due, and what its recent results say. The caller runs them.

use std::collections::BTreeMap;
use std::fmt;

use tidegate_model::{Catalog, ProductId, PrometheusQuery, ReleaseId, RolloutState, Span, Timestamp, waitlist};

use crate::limits::{
    QUERIES_PER_BAKE, QUERY_FRESH_INTERVALS, QUERY_INTERVAL_MAX, QUERY_INTERVAL_MIN, QUERY_MISSES_MAX, QUERY_TIMEOUT,
};
use crate::rollout_view::RolloutView;

/// A query to run now.
#[derive(Clone, Debug)]
pub struct DueQuery {
    /// The release whose gate has it.
    pub release: ReleaseId,
    /// Its product.
    pub product: ProductId,
    /// The name of the endpoint.
    pub endpoint: String,
    /// PromQL without placeholders.
    pub promql: String,
    subject: Subject,
}

/// One series of a result.
#[derive(Clone, Debug, PartialEq)]
pub struct Series {
    /// Its labels, as in `{region="eu"}`; empty if it has none.
    pub labels: String,
    /// Its value.
    pub value: f64,
}

/// What the recent results say.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum QueryState {
    /// There is no recent result, or the last was the first or second that did not hold.
    #[default]
    Pending,
    Holds,
    /// Several results in a row did not hold, and not all for their values.
    Unavailable,
    /// Several results were out of bounds, and none since has held.
    Failed,
}

/// The recent results of all rollouts. They are not replicated: a new leader runs the queries again.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queries {
    /// For tools that have neither Prometheus nor device metrics.
    pub(crate) are_assumed_to_hold: bool,
    by_release: BTreeMap<ReleaseId, Samples>,
}

/// Results count only for the stage and query that they were taken for, and not past an acknowledgement.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Subject {
    stage: u32,
    acknowledged_at: Option<Timestamp>,
    query: PrometheusQuery,
}

#[derive(Clone, Debug)]
struct Samples {
    subject: Subject,
    asked_at: Timestamp,
    last: Option<(Timestamp, Sample)>,
    /// The results since the last that held, and those of them that were out of bounds.
    misses: u32,
    violations: u32,
}

#[derive(Clone, Debug)]
enum Sample {
    Holds,
    OutOfBounds(Series),
    NoData,
    Error(String),
}

impl Queries {
    /// Runs no query, and takes each to hold.
    pub(crate) fn assumed_to_hold() -> Self {
        Self { are_assumed_to_hold: true, ..Self::default() }
    }

    /// The queries that are due. They count as asked.
    pub(crate) fn take_due(&mut self, catalog: &Catalog, now: Timestamp) -> Vec<DueQuery> {
        let (mut old, mut due) = (std::mem::take(&mut self.by_release), Vec::new());
        for stored in catalog.releases().values().filter(|stored| has_query(catalog, &stored.body.id)) {
            let (view, release) = (RolloutView::of(catalog, stored), &stored.body);
            let Some(subject) = Subject::of(&view).filter(|_| view.is_watched()) else { continue };
            let mut samples = old.remove(&release.id).filter(|samples| samples.subject == subject);
            let is_open = view.is_running(now) && view.is_stage_open()
                || release.rollout.state != RolloutState::Paused && waitlist::of(release, &view.policy).is_some();
            if is_open && samples.as_ref().is_none_or(|samples| samples.asked_at.plus(interval(&view)) <= now) {
                let first = || Samples { subject: subject.clone(), asked_at: now, last: None, misses: 0, violations: 0 };
                samples.get_or_insert_with(first).asked_at = now;
                let version = crate::after::version_text(catalog, release).unwrap_or_default();
                let promql =
                    subject.query.filled([release.product.as_str(), release.cohort.as_str(), release.id.as_str(), version]);
                let (endpoint, product) = (subject.query.endpoint.clone(), release.product.clone());
                due.push(DueQuery { release: release.id.clone(), product, endpoint, promql, subject });
            }
            self.by_release.extend(samples.map(|samples| (release.id.clone(), samples)));
        }
        due
    }

    /// Records a result, or why there is none.
    pub(crate) fn record(&mut self, query: &DueQuery, result: Result<Vec<Series>, String>, now: Timestamp) {
        let Some(samples) = self.by_release.get_mut(&query.release).filter(|samples| samples.subject == query.subject) else {
            return;
        };
        let sample = result.map_or_else(Sample::Error, |series| Sample::of(series, &query.subject.query));
        (samples.misses, samples.violations) = match sample {
            Sample::Holds => (0, 0),
            Sample::OutOfBounds(_) => (samples.misses.saturating_add(1), samples.violations.saturating_add(1)),
            Sample::NoData | Sample::Error(_) => (samples.misses.saturating_add(1), samples.violations),
        };
        samples.last = Some((now, sample));
    }

    /// `None` unless the gate of the current stage has a query.
    pub(crate) fn state(&self, view: &RolloutView<'_>, now: Timestamp) -> Option<QueryState> {
        view.stage()?.gate.as_ref()?.prometheus.as_ref()?;
        let max_age = interval(view).times(QUERY_FRESH_INTERVALS).plus(QUERY_TIMEOUT);
        let recent = self.samples(view).and_then(|samples| Some((samples, samples.last.as_ref()?)));
        Some(match recent.filter(|(_, (at, _))| now <= at.plus(max_age)) {
            _ if self.are_assumed_to_hold => QueryState::Holds,
            Some((_, (_, Sample::Holds))) => QueryState::Holds,
            Some((samples, _)) if samples.violations >= QUERY_MISSES_MAX => QueryState::Failed,
            Some((samples, _)) if samples.misses >= QUERY_MISSES_MAX => QueryState::Unavailable,
            Some(_) | None => QueryState::Pending,
        })
    }

    /// The last result in words.
    pub(crate) fn describe(&self, view: &RolloutView<'_>) -> Option<String> {
        self.samples(view).filter(|samples| samples.last.is_some()).map(ToString::to_string)
    }

    /// The last result and the bound that it violates, if it does.
    pub(crate) fn violation(&self, view: &RolloutView<'_>) -> Option<String> {
        let samples = self.samples(view)?;
        let (_, Sample::OutOfBounds(Series { value, .. })) = samples.last.as_ref()? else { return None };
        // In full, the largest values have 300 digits.
        let shown = if value.abs() < 1e15 { format!("{}", *value as f32) } else { format!("{value:e}") };
        Some(format!("{shown}, {}", violated_bound(&samples.subject.query, *value)))
    }

    fn samples(&self, view: &RolloutView<'_>) -> Option<&Samples> {
        self.by_release.get(&view.release().id).filter(|samples| Subject::of(view).as_ref() == Some(&samples.subject))
    }
}

/// Whether any stage of the release's policy has a query.
#[must_use]
pub fn has_query(catalog: &Catalog, release: &ReleaseId) -> bool {
    let mut stages = catalog.policies().get(release).into_iter().flat_map(|policy| &policy.body.stages);
    stages.any(|stage| stage.gate.as_ref().is_some_and(|gate| gate.prometheus.is_some()))
}

fn interval(view: &RolloutView<'_>) -> Span {
    Span::from_millis(view.period().as_millis() / QUERIES_PER_BAKE).clamp(QUERY_INTERVAL_MIN, QUERY_INTERVAL_MAX)
}

impl Subject {
    fn of(view: &RolloutView<'_>) -> Option<Self> {
        let query = view.stage()?.gate.as_ref()?.prometheus.clone()?;
        Some(Self { stage: view.rollout().stage_index, acknowledged_at: view.rollout().acknowledged_at, query })
    }
}

impl Sample {
    /// A ratio without traffic is NaN, so that is no data.
    fn of(mut series: Vec<Series>, query: &PrometheusQuery) -> Self {
        series.retain(|series| !series.value.is_nan());
        let excess = |series: &Series| {
            let (below, above) = (query.min.map(|min| min.get() - series.value), query.max.map(|max| series.value - max.get()));
            below.into_iter().chain(above).fold(f64::NEG_INFINITY, f64::max)
        };
        match series.into_iter().max_by(|one, other| excess(one).total_cmp(&excess(other))) {
            None => Self::NoData,
            Some(worst) if excess(&worst) > 0.0 => Self::OutOfBounds(worst),
            Some(_) => Self::Holds,
        }
    }
}

fn violated_bound(query: &PrometheusQuery, value: f64) -> String {
    match (query.min, query.max) {
        (Some(min), _) if value < min.get() => format!("below its min of {min}"),
        (_, max) => format!("above its max of {}", max.map_or(f64::MAX, |max| max.get())),
    }
}

impl fmt::Display for Samples {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let query = &self.subject.query;
        write!(f, "the query on Prometheus endpoint {} ", query.endpoint)?;
        match self.last.as_ref().map(|(_, sample)| sample) {
            Some(Sample::Holds) => f.write_str("is within its bounds"),
            Some(Sample::OutOfBounds(Series { labels, value })) => {
                let of = if labels.is_empty() { "" } else { " for " };
                write!(f, "returned {value}{of}{labels}, {}", violated_bound(query, *value))?;
                write!(f, " ({} of {QUERY_MISSES_MAX} such results that fail the gate)", self.violations.min(QUERY_MISSES_MAX))
            }
            Some(Sample::Error(error)) => write!(f, "failed: {error}"),
            Some(Sample::NoData) | None => f.write_str("returned no data"),
        }
    }
}
