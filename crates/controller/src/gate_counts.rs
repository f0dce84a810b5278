//! The device counts that gates evaluate; `ledger` computes them.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_fleet::Ending;
use tidegate_model::{Evidence, Outcomes};

use crate::adaptive::Assessment;
use crate::metrics::MetricVerdict;
use crate::queries::QueryState;

/// Outcome counts.
pub type Counts = Outcomes;

/// The gate inputs for a stage or cell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct GateCounts {
    /// Towards failing: all events ingested while the stage was open.
    pub(crate) all: Counts,
    /// Towards settling and pass: devices of the stage that began in it.
    pub(crate) own: Counts,
    /// Under an adaptive gate, `all` with devices on a strike as failed.
    pub(crate) with_strikes: Option<Counts>,
    /// Under an adaptive gate, the admitted devices that have postponed the installation. No limit counts them as attempts.
    pub(crate) deferred: u64,
    /// Failures that are due to a missed deadline.
    pub(crate) overdue: u64,
    /// Devices without an outcome that reported progress recently. Failures are reported sooner than successes, so these count
    /// as healthy when a test decides whether to stop.
    pub(crate) in_progress: u64,
    /// Failed devices that have reported no outcome since a failed gate was last acknowledged.
    pub(crate) acknowledged: u64,
    /// Unacknowledged new problems reported in this stage; counted only with `fail_on_new_problem`.
    pub(crate) new_problems: u64,
    /// The known targets that match the stage.
    pub(crate) known: u64,
    /// Of these, active devices without an offer that a hold, a closed window or an override keeps from the release.
    pub(crate) blocked: u64,
    /// Of these, devices that the stage waits for. A held or pinned one is left to the pacing after the last gate, if there is any.
    pub(crate) blocked_awaited: u64,
    /// Of those, devices that the stage admits.
    pub(crate) blocked_admitted: u64,
    /// Of the blocked devices, those that only a revert can free.
    pub(crate) stranded: u64,
    /// Whether nothing more can be proven until blocked targets are free.
    pub(crate) awaits_blocked: bool,
    /// Admitted devices that still have to report an outcome in this stage.
    pub(crate) awaited: u64,
    /// Online devices that are updating, or queued for an update slot. Counted only if their order matters.
    pub(crate) unfinished: u64,
    /// Whether devices on the release crash and restart more than similar devices.
    pub(crate) is_worse: bool,
    /// Whether devices that were offered the release go silent more often than similar devices.
    pub(crate) is_silent: bool,
    /// Whether too many devices fail among those that have run the release for equally long.
    pub(crate) fails_with_age: bool,
    /// Whether the stage must reach more devices before it can settle or pass.
    pub(crate) is_growing: bool,
    /// What the tests of an adaptive gate say.
    pub(crate) adaptive: Assessment,
    /// What the gate's Prometheus query says, if it has one.
    pub(crate) query: Option<QueryState>,
    /// The worst verdict on a device metric.
    pub(crate) metrics: MetricVerdict,
    /// Whether the policy limits a metric that no updated device has reported.
    pub(crate) lacks_metric: bool,
}

impl GateCounts {
    /// Whether the query must hold before more devices are admitted. Until one runs the release, there may be nothing to measure.
    pub(crate) fn awaits_query(&self) -> bool {
        self.query.is_some_and(|query| query != QueryState::Holds) && self.all.succeeded + self.adaptive.census.healthy() > 0
    }

    /// Whether a metric must be reported before the stage grows or passes. Until a device has soaked, there is none to expect.
    pub(crate) fn awaits_metric(&self) -> bool {
        self.lacks_metric && self.adaptive.census.healthy() > 0
    }

    /// The outcomes that status reports. A deferred device has tried, and has no outcome yet.
    pub(crate) fn outcomes(&self) -> Counts {
        self.with_deferred(self.all)
    }

    /// The same with devices on a strike as failed: the outcomes on which a failure rests.
    pub(crate) fn against(&self) -> Counts {
        self.with_deferred(self.with_strikes.unwrap_or(self.all))
    }

    /// Replaces the live outcomes with stored ones.
    pub(crate) fn set_outcomes(&mut self, outcomes: Counts) {
        (self.all, self.deferred) = (outcomes, 0);
    }

    fn with_deferred(&self, counts: Counts) -> Counts {
        let (attempted, running) = (counts.attempted + self.deferred, counts.running + self.deferred);
        Counts { attempted, running, silent: self.all.silent.saturating_sub(self.deferred), ..counts }
    }
}

/// The current state of a group of devices.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    /// Devices that are known.
    pub(crate) known: u64,
    /// Of these, devices that run the release.
    pub(crate) healthy: u64,
    /// Of these, devices that failed.
    pub(crate) failed: u64,
    /// Failed devices that an acknowledgement covers.
    pub(crate) acknowledged: u64,
    /// Devices without an outcome that reported progress recently.
    pub(crate) in_progress: u64,
}

impl Tally {
    pub(crate) fn add(&mut self, ending: Option<Ending>, devices: u64) {
        match ending {
            Some(ending) if ending.is_failure() => self.failed += devices,
            Some(_) => self.healthy += devices,
            None => {}
        }
    }
}

/// The counts of a stage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StageCounts {
    /// Of the whole stage.
    pub(crate) stage: GateCounts,
    /// Of each cell that a known device or an event names.
    pub(crate) cells: BTreeMap<String, GateCounts>,
    /// By attribute and value, for the attributes by which its gate isolates.
    pub(crate) values: BTreeMap<(String, String), Tally>,
    /// Devices that began in a stage that has passed and had a test, by its index.
    pub(crate) earlier: BTreeMap<u32, Tally>,
    /// Devices of all stages that have run the release for long enough, for each age at which one of them failed.
    pub(crate) by_age: Vec<Tally>,
}

impl StageCounts {
    pub(crate) fn of(&self, domain: Option<&str>) -> GateCounts {
        match domain {
            None => self.stage,
            Some(domain) => GateCounts {
                query: self.stage.query,
                metrics: self.stage.metrics,
                lacks_metric: self.stage.lacks_metric,
                ..self.cells.get(domain).copied().unwrap_or_default()
            },
        }
    }

    /// The evidence to store with a verdict. Strikes can fail an adaptive gate, so a failure includes them.
    pub(crate) fn evidence(&self, has_failed: bool) -> Evidence {
        let of = |counts: &GateCounts| if has_failed { counts.against() } else { counts.outcomes() };
        let cells = self.cells.iter().map(|(domain, counts)| (domain.clone(), of(counts)));
        Evidence { stage: of(&self.stage), cells: cells.filter(|(_, counted)| *counted != Counts::default()).collect() }
    }

    /// Counts a new problem once for the stage and once per reporting cell.
    pub(crate) fn record_problem<'a>(&mut self, cells: impl Iterator<Item = Option<&'a str>>) {
        let cells: BTreeSet<Option<&str>> = cells.collect();
        self.stage.new_problems += u64::from(!cells.is_empty());
        for cell in cells.into_iter().flatten() {
            self.cells.entry(cell.to_owned()).or_default().new_problems += 1;
        }
    }

    pub(crate) fn each(&mut self, cell: Option<&str>, mut count: impl FnMut(&mut GateCounts)) {
        count(&mut self.stage);
        if let Some(cell) = cell {
            if !self.cells.contains_key(cell) {
                self.cells.insert(cell.to_owned(), GateCounts::default());
            }
            self.cells.get_mut(cell).into_iter().for_each(count);
        }
    }
}
