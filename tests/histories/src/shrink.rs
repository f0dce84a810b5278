//! Reduces a failing history to a short one that violates the same property.

use std::fmt;

use crate::fault::Fault;
use crate::history::{History, Step};
use crate::oracle::Violation;
use crate::world::play;

pub struct Counterexample {
    pub history: History,
    pub violation: Violation,
    transcript: Vec<String>,
}

/// `None` if the history passes.
pub fn shrink(history: History, fault: Option<Fault>) -> Option<Counterexample> {
    let attempt = |history: History| {
        let (record, verdict) = play(&history, fault);
        verdict.err().map(|violation| Counterexample { history, violation, transcript: record.transcript })
    };
    let smaller = |found: &Counterexample| {
        let mut failing = simplifications(&found.history).into_iter().filter_map(attempt);
        failing.find(|other| other.violation.property == found.violation.property)
    };
    std::iter::successors(attempt(history), smaller).last()
}

/// Each has fewer features, steps, ticks or devices.
fn simplifications(history: &History) -> Vec<History> {
    let mut simpler = Vec::new();
    let mut edit = |change: &dyn Fn(&mut History)| {
        let mut copy = history.clone();
        change(&mut copy);
        copy.steps = copy.steps.iter().copied().filter(|step| copy.allows(*step)).collect();
        simpler.push(copy);
    };
    for index in (0..history.steps.len()).rev() {
        edit(&|copy| drop(copy.steps.drain(index..=index)));
    }
    for feature in &history.features {
        edit(&|copy| copy.features.retain(|other| other != feature));
    }
    for (index, step) in history.steps.iter().enumerate() {
        if let Step::Wait(ticks @ 2..) = step {
            edit(&|copy| copy.steps[index] = Step::Wait(ticks / 2));
        }
    }
    for devices in [history.devices / 2, history.devices * 4 / 5].into_iter().filter(|devices| *devices > 0) {
        edit(&|copy| copy.devices = devices);
    }
    simpler
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let History { seed, features, devices, .. } = &self.history;
        writeln!(f, "seed {seed}: {devices} devices, features {features:?}\ntick")?;
        self.transcript.iter().try_for_each(|line| writeln!(f, "{line}"))?;
        writeln!(f, "{:?} is violated: {}", self.violation.property, self.violation.message)
    }
}
