//! The part of a status that only the leader's controller knows.

use tidegate_model::{Held, Outcomes, Span, Timestamp};

use crate::due::Round;
use crate::gate_counts::StageCounts;
use crate::ledger::Ledger;
use crate::metrics::{MetricComparison, MetricVerdict};
use crate::rollout_view::RolloutView;
use crate::{engine, held};

/// The controller's current counts for the stage of one rollout.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// The outcomes that its gate evaluates.
    pub stage: Outcomes,
    /// Known devices that it targets.
    pub targets: u64,
    /// Targets that a hold or a closed window keeps from the release.
    pub blocked: u64,
    /// Targets of a paced stage that have checked since it opened, and have not been offered the release.
    pub online: u64,
    /// About how long it will take to finish.
    pub remaining: Option<Span>,
    /// Why it cannot progress.
    pub held: Option<Held>,
    /// The device metrics that its gate compares.
    pub metrics: Vec<MetricComparison>,
    /// The slice that has most of the failures, if its gate has failed.
    pub failing_slice: Option<String>,
    /// What it waits for.
    pub waits: Waits,
}

/// What a stage waits for besides outcomes and time. It changes rarely, so nodes can cache it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Waits {
    /// The targets without which it cannot pass.
    pub targets: Option<AwaitedTargets>,
    /// The end of the time in which devices may resend their reports.
    pub resends_until: Option<Timestamp>,
    /// Whether its Prometheus query has no usable result.
    pub query: bool,
    /// Whether a device metric is in doubt.
    pub metric: bool,
    /// Whether its roster does not grow, because the outcomes so far look bad.
    pub doubtful: bool,
    /// Whether devices on its waitlist have checked since the last stage opened.
    pub waitlist: bool,
    /// Whether most of the sampled devices that have proven the release are offline, although that holds nothing.
    pub offline: bool,
}

/// What keeps most of a stage's blocked targets from the release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AwaitedTargets {
    /// A hold, a closed window or an override.
    Held,
    /// A higher version that has not been reverted.
    Stranded,
}

impl Counters {
    pub(crate) fn of(round: &Round<'_>, view: &RolloutView<'_>, counted: &StageCounts) -> Self {
        let StageCounts { stage, cells, .. } = counted;
        let awaits_blocked = stage.awaits_blocked || cells.values().any(|cell| cell.awaits_blocked);
        let ledger = round.reports.ledgers.get(view.release());
        let is_stranded = stage.stranded > 0 && 2 * stage.stranded >= stage.blocked;
        // The stored evidence ends at the verdict, but the devices that were installing then can still fail.
        let has_failed = view.rollout().gate_failed && view.has_test();
        let held = held::held(round.reports, view, counted, round.is_suspended(view));
        let held = held.map(|held| held.with_advice(round.catalog, view.release()));
        Self {
            stage: if has_failed { round.reports.counted(view).stage.against() } else { stage.outcomes() },
            targets: stage.known,
            blocked: stage.blocked,
            online: ledger.map_or(0, |ledger| ledger.summary().present),
            remaining: round.reports.slots(view).and_then(|slots| slots.remaining()),
            metrics: ledger.iter().flat_map(|it| &it.summary().metrics).map(|finding| finding.comparison.clone()).collect(),
            failing_slice: round
                .reports
                .slots(view)
                .filter(|_| has_failed)
                .and_then(|slots| engine::failing_slice(&slots.observed)),
            waits: Waits {
                offline: ledger.map(Ledger::summary).is_some_and(|it| it.contact.proven.is_most() && !it.contact.loses_proven),
                metric: view.is_running(round.now) && stage.metrics == MetricVerdict::InDoubt,
                doubtful: view.is_running(round.now) && stage.is_growing && stage.is_braked,
                targets: awaits_blocked.then_some(if is_stranded { AwaitedTargets::Stranded } else { AwaitedTargets::Held }),
                resends_until: round.reports.grace(view).map(|grace| grace.until),
                waitlist: ledger.is_some_and(|ledger| ledger.rules().has_passed && ledger.dismissed(true).next().is_some()),
                query: view.is_running(round.now) && held::lacks_query(view, counted, round.now),
            },
            held,
        }
    }
}
