//! The measurements of one fault.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::{BOUND, Fault};
use crate::load::{EDGE, Outcome, Seen};

/// The timeline of one run.
#[derive(Clone, Copy)]
pub(super) struct Times {
    /// The fault begins.
    pub(super) begun: Instant,
    /// The pause is acknowledged.
    pub(super) acknowledged: Instant,
    /// The fault ends.
    pub(super) healed: Instant,
    /// The rollout is about to be resumed.
    pub(super) ended: Instant,
}

/// One run of one fault.
#[derive(Clone, Debug)]
pub struct Figures {
    /// The injected fault.
    pub fault: Fault,
    /// Indices of the affected nodes.
    pub affected: Vec<usize>,
    /// Responses of the affected nodes.
    pub affected_side: Side,
    /// Responses of the other nodes.
    pub healthy_side: Side,
    /// Responses of the edge, which initially followed an affected node.
    pub edge: Side,
    /// From the start of the fault until the pause was acknowledged, including elections and retries. Zero for
    /// [`Fault::KillAll`], which follows the pause.
    pub paused_after: Duration,
    /// Recovery time: from healing until the affected nodes respond correctly. `None` if they never do.
    pub right_again_after: Option<Duration>,
    /// Whether the affected nodes and the edge refused, and offered again after the resume, without an operator.
    pub is_recovered: bool,
    /// Whether all nodes have the same catalog in the end.
    pub agree: bool,
    /// Writes that were acknowledged.
    pub writes_acknowledged: usize,
    /// Acknowledged writes that are missing at the end, counted per node.
    pub writes_lost: usize,
    /// Client errors of the writes that failed or have an unknown outcome.
    pub writes_refused: Vec<String>,
    /// Longest time without an acknowledgement of a write through the healthy nodes.
    pub writes_gap: Duration,
}

/// The responses that one side of the fault gave to devices.
#[derive(Clone, Debug, Default)]
pub struct Side {
    /// Checks.
    pub checks: usize,
    /// Checks without a decision: a timeout, a connection error, or an HTTP error.
    pub unanswered: usize,
    /// The error of one of them.
    pub unanswered_sample: Option<String>,
    /// Checks that returned SNAPSHOT_STALE.
    pub stale: usize,
    /// Unexpected reason codes, with their counts.
    pub unexpected: BTreeMap<String, usize>,
    /// The maximum latency.
    pub slowest: Duration,
    /// Time from the acknowledgement of the pause to the last check that got an offer, if there was one.
    pub last_offer: Option<Duration>,
    /// Offers to checks that were sent later than the bound after the acknowledgement of the pause.
    pub late_offers: usize,
    /// Checks answered after the bound: the sample size of `late_offers`.
    pub late_checks: usize,
}

impl Figures {
    pub(super) fn of(fault: Fault, affected: Vec<usize>, outcome: &Outcome, times: Times) -> Self {
        let of = |includes: &dyn Fn(usize) -> bool| outcome.seen.iter().filter(|one| includes(one.node)).collect::<Vec<&Seen>>();
        let touched = of(&|node| affected.contains(&node));
        Self {
            fault,
            right_again_after: recovery_time(&touched, times),
            affected_side: Side::of(&touched, times),
            healthy_side: Side::of(&of(&|node| node != EDGE && !affected.contains(&node)), times),
            edge: Side::of(&of(&|node| node == EDGE), times),
            paused_after: times.acknowledged.saturating_duration_since(times.begun),
            is_recovered: false,
            agree: false,
            writes_acknowledged: outcome.acknowledged.len(),
            writes_lost: 0,
            writes_refused: outcome.refused.clone(),
            writes_gap: gap(outcome),
            affected,
        }
    }
}

impl Side {
    fn of(seen: &[&Seen], times: Times) -> Self {
        let mut side = Self { checks: seen.len(), ..Self::default() };
        let late = times.acknowledged + BOUND;
        for one in seen {
            let result = match &one.result {
                Ok(result) => result,
                Err(error) => {
                    side.unanswered += 1;
                    side.unanswered_sample.get_or_insert_with(|| error.clone());
                    continue;
                }
            };
            side.slowest = side.slowest.max(one.took);
            let is_offer = result.starts_with("OFFER");
            match result.split(' ').next().unwrap_or_default() {
                "SNAPSHOT_STALE" => side.stale += 1,
                "OFFER_LATEST" | "PAUSED" => {}
                other => *side.unexpected.entry(other.to_owned()).or_default() += 1,
            }
            // From then on the rollout is resumed, so an offer is correct.
            if one.sent + one.took > times.ended {
                continue;
            }
            // The send time is a lower bound for the time of the decision.
            if is_offer && one.sent > times.acknowledged {
                side.last_offer = side.last_offer.max(Some(one.sent.duration_since(times.acknowledged)));
            }
            if one.sent > late {
                side.late_checks += 1;
                side.late_offers += usize::from(is_offer);
            }
        }
        side
    }
}

/// The time from healing to the first response after the last wrong one.
fn recovery_time(seen: &[&Seen], times: Times) -> Option<Duration> {
    let mut after: Vec<&&Seen> =
        seen.iter().filter(|one| one.sent >= times.healed && one.sent + one.took <= times.ended).collect();
    after.sort_by_key(|one| one.sent);
    let is_correct = |one: &Seen| one.result.as_ref().is_ok_and(|result| result.starts_with("PAUSED"));
    let first = after.iter().rposition(|one| !is_correct(one)).map_or(0, |wrong| wrong + 1);
    after.get(first).map(|one| (one.sent + one.took).duration_since(times.healed))
}

/// Longest time between two acknowledgements of writes through the healthy nodes.
fn gap(outcome: &Outcome) -> Duration {
    let healthy = outcome.acknowledged.iter().filter(|(name, _)| name.starts_with('w'));
    let mut times: Vec<Instant> = healthy.map(|(_, at)| *at).collect();
    times.sort_unstable();
    times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
}
