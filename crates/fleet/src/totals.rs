//! Outcome totals by starting stage, updated incrementally so that reads need no scan.

use std::collections::BTreeMap;

use tidegate_model::Outcomes;

use crate::attempt::Attempt;
use crate::event::Ending;

/// A device's starting stage and latest result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Counted {
    stage: Option<u32>,
    ending: Option<Ending>,
}

impl Counted {
    /// `None` if the device has made no attempt.
    pub(crate) fn of(attempt: &Attempt) -> Option<Self> {
        let has_tried = !attempt.attempted_in.is_empty() || !attempt.outcomes.is_empty();
        has_tried.then(|| Self { stage: attempt.first_in, ending: attempt.outcomes.last().map(|outcome| outcome.ending) })
    }
}

/// The totals of one release.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Totals(pub(crate) BTreeMap<Option<u32>, Outcomes>);

impl Totals {
    /// Moves a device between counters.
    pub(crate) fn note(&mut self, before: Option<Counted>, now: Option<Counted>) {
        if before == now {
            return;
        }
        for (standing, is_present) in [(before, false), (now, true)] {
            let Some(Counted { stage, ending }) = standing else { continue };
            let change = |count: &mut u64| *count = if is_present { *count + 1 } else { count.saturating_sub(1) };
            each_counter(self.0.entry(stage).or_default(), ending, change);
        }
    }

    pub(crate) fn add(&mut self, stage: Option<u32>, counted: &Outcomes) {
        add_totals(self.0.entry(stage).or_default(), counted);
    }

    /// By stage; none: devices that began when no stage was open.
    pub fn iter(&self) -> impl Iterator<Item = (Option<u32>, &Outcomes)> {
        self.0.iter().map(|(stage, outcomes)| (*stage, outcomes))
    }
}

/// Adds the attempts of `counted` to `outcomes`.
pub const fn add_totals(outcomes: &mut Outcomes, counted: &Outcomes) {
    outcomes.attempted += counted.attempted;
    outcomes.succeeded += counted.succeeded;
    outcomes.failed += counted.failed;
    outcomes.rolled_back += counted.rolled_back;
    outcomes.running += counted.running;
}

/// Adds attempts with this ending to `outcomes`.
pub fn add_outcomes(outcomes: &mut Outcomes, ending: Option<Ending>, devices: u64) {
    each_counter(outcomes, ending, |count| *count += devices);
}

/// Calls `change` on each counter that includes an attempt with this ending.
fn each_counter(outcomes: &mut Outcomes, ending: Option<Ending>, change: impl Fn(&mut u64)) {
    change(&mut outcomes.attempted);
    match ending {
        None => change(&mut outcomes.running),
        Some(Ending::Succeeded) => change(&mut outcomes.succeeded),
        Some(Ending::Failed) => change(&mut outcomes.failed),
        Some(Ending::RolledBack) => {
            change(&mut outcomes.failed);
            change(&mut outcomes.rolled_back);
        }
    }
}
