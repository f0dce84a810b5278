//! The device counts that gates evaluate; `ledger` computes them.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use tidegate_fleet::Ending;
use tidegate_model::{Evidence, Gate, GateTest, Outcomes};

use crate::engine::{Census, Finding, Limit, TestVerdict};
use crate::metrics::MetricVerdict;
use crate::queries::QueryState;

/// Outcome counts.
pub type Counts = Outcomes;

/// The gate inputs for a stage or cell.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GateCounts {
    /// Towards failing: all events ingested while the stage was open.
    pub(crate) all: Counts,
    /// Towards settling and pass: devices of the stage that began in it.
    pub(crate) own: Counts,
    /// `all` with devices on a strike as failed.
    pub(crate) with_strikes: Counts,
    /// The admitted devices that have postponed the installation. No limit counts them as attempts.
    pub(crate) deferred: u64,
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
    /// Devices that have crashed or restarted on the release.
    pub(crate) crashed: u64,
    /// Whether they are more than among similar devices.
    pub(crate) crashes_more: bool,
    /// Whether devices that were offered the release go silent more often than similar devices.
    pub(crate) is_silent: bool,
    /// The devices that have run the release for equally long, if too many of them fail.
    pub(crate) failing_age: Option<Tally>,
    /// The same for the devices of a passed stage, with the limit of its test.
    pub(crate) failing_stage: Option<(Tally, Limit)>,
    /// Whether the stage must reach more devices before it can settle or pass.
    pub(crate) is_growing: bool,
    /// The admitted devices, under a gate with a sequential test.
    pub(crate) census: Census,
    /// Whether most of those without an outcome are on time or only wait, and the failures so far look tolerable.
    pub(crate) mostly_waits: bool,
    /// Whether the failures so far are likelier for a bad release than for a good one.
    pub(crate) looks_bad: bool,
    /// Whether the stage needs no more bake: every admitted device has finished, none has crashed, and those that have run the release
    /// for a soak and a deadline pass the test by themselves.
    pub(crate) has_baked: bool,
    /// Whether proof earns no slots for now.
    pub(crate) is_braked: bool,
    /// What the gate's tests make of all this.
    pub(crate) findings: Vec<Finding>,
    /// What the gate's Prometheus query says, if it has one.
    pub(crate) query: Option<QueryState>,
    /// The worst verdict on a device metric.
    pub(crate) metrics: MetricVerdict,
    /// Whether the policy limits a metric that no updated device has reported.
    pub(crate) lacks_metric: bool,
}

impl GateCounts {
    /// The worst verdict of a test, on all devices or on a slice.
    pub(crate) fn verdict_of(&self, test: GateTest) -> TestVerdict {
        self.findings.iter().filter(|it| it.test == test).map(|it| it.reading.verdict).max().unwrap_or_default()
    }

    /// The findings that stop the release, the cause first.
    pub(crate) fn stops(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|it| it.reading.verdict == TestVerdict::Stop)
    }

    /// Whether a test holds the rollout.
    pub(crate) fn is_stalled(&self) -> bool {
        self.findings.iter().any(|it| it.reading.verdict == TestVerdict::Hold)
    }

    /// Whether that is because devices have stopped checking.
    pub(crate) fn loses_contact(&self) -> bool {
        self.verdict_of(GateTest::LostContact).max(self.verdict_of(GateTest::LostProven)) >= TestVerdict::Hold
    }

    /// Whether that is because the devices of a slice do not finish.
    pub(crate) fn stalls_in_slice(&self) -> bool {
        self.findings
            .iter()
            .any(|it| it.test == GateTest::Stalls && it.slice.is_some() && it.reading.verdict == TestVerdict::Hold)
    }

    /// Whether it waits to see if crashes recur, which ends by itself.
    pub(crate) fn awaits_crashes(&self) -> bool {
        self.verdict_of(GateTest::RecentCrashes) >= TestVerdict::Brake
    }

    /// Whether the query or a metric keeps any more devices from being admitted.
    pub(crate) fn awaits_signal(&self) -> bool {
        self.verdict_of(GateTest::Query).max(self.verdict_of(GateTest::Metrics)) >= TestVerdict::Brake
    }

    /// Whether a fixed limit would be exceeded if the pending retries failed.
    pub(crate) fn may_exceed_limit(&self) -> bool {
        self.verdict_of(GateTest::MaxFailurePercent).max(self.verdict_of(GateTest::MaxFailures)) >= TestVerdict::Brake
    }

    /// Whether the stage has no device, and needs none.
    pub(crate) fn is_vacuous(&self, gate: &Gate) -> bool {
        self.known == 0 && gate.allow_empty
    }

    /// Whether the query must hold before more devices are admitted. Until one runs the release, there may be nothing to measure.
    pub(crate) fn awaits_query(&self) -> bool {
        self.query.is_some_and(|query| query != QueryState::Holds) && self.all.succeeded + self.census.healthy() > 0
    }

    /// Whether a metric must be reported before the stage grows or passes. Until a device has soaked, there is none to expect.
    pub(crate) fn awaits_metric(&self) -> bool {
        self.lacks_metric && self.census.healthy() > 0
    }

    /// The outcomes that status reports. A deferred device has tried, and has no outcome yet.
    pub(crate) fn outcomes(&self) -> Counts {
        self.with_deferred(self.all)
    }

    /// The same with devices on a strike as failed: the outcomes on which a failure rests.
    pub(crate) fn against(&self) -> Counts {
        self.with_deferred(self.with_strikes)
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
    /// Devices that run the release.
    pub(crate) healthy: u64,
    /// Devices that failed.
    pub(crate) failed: u64,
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
    /// Devices that began in a stage that has passed and had a test, by its index.
    pub(crate) earlier: BTreeMap<u32, Tally>,
}

impl StageCounts {
    pub(crate) fn of(&self, domain: Option<&str>) -> Cow<'_, GateCounts> {
        domain.map_or(Some(&self.stage), |domain| self.cells.get(domain)).map_or_else(Cow::default, Cow::Borrowed)
    }

    /// The evidence to store with a verdict. Strikes can fail a gate, so a failure includes them.
    pub(crate) fn evidence(&self, has_failed: bool) -> Evidence {
        let of = |counts: &GateCounts| if has_failed { counts.against() } else { counts.outcomes() };
        let cells = self.cells.iter().map(|(domain, counts)| (domain.clone(), of(counts)));
        let cells = cells.filter(|(_, counted)| *counted != Counts::default()).collect();
        Evidence { stage: of(&self.stage), cells, failed_test: None }
    }

    /// Counts a new problem once for the stage and once per reporting cell.
    pub(crate) fn record_problem<'a>(&mut self, cells: impl Iterator<Item = Option<&'a str>>) {
        let cells: BTreeSet<Option<&str>> = cells.collect();
        self.stage.new_problems += u64::from(!cells.is_empty());
        for cell in cells.into_iter().flatten() {
            self.cells.entry(cell.to_owned()).or_default().new_problems += 1;
        }
    }

    /// The counts of the stage and of each cell, with its domain.
    pub(crate) fn targets(&mut self) -> impl Iterator<Item = (Option<&str>, &mut GateCounts)> {
        let cells = self.cells.iter_mut().map(|(domain, counts)| (Some(domain.as_str()), counts));
        std::iter::once((None, &mut self.stage)).chain(cells)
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
