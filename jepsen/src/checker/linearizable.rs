//! Linearizability checker: searches, per key, for a total order of the operations that respects real-time order and explains
//! every response. It ignores versions; [`super::versions`] checks those independently.
//!
//! The search, in `search.rs`, is Wing and Gong's algorithm with Lowe's memoization, as in Porcupine and Knossos. This module
//! preprocesses the history, using the fact that each value is written only once:
//!
//! - A value was written before its first observer completed. So an indeterminate operation whose value was observed did take
//!   effect, and that observer's completion bounds its own.
//! - An indeterminate operation whose value was never observed, called a spare here, can only matter to a compare-and-set that
//!   failed with a conflict. Removing the spares from a valid order changes no observed value, so only a conflict can lose its
//!   explanation. Spares are therefore dropped if there are no conflicts, and otherwise used only when a conflict needs one.
//! - The search treats all spares as interchangeable, which keeps it short. That is wrong for a spare whose value a
//!   compare-and-set expected, so there are two searches. The first omits those spares and is sound: an order that it finds is
//!   valid. The second includes them, relaxes the operations that expected them, and is complete: it finds an order if one
//!   exists. If only the second finds an order, the verdict is unknown.

mod search;

use std::collections::{BTreeMap, BTreeSet};

use self::search::{Bounds, Current, Search, SearchResult};
use super::Verdict;
use super::register::{Action, Object, Step, check_each_key, format_value};
use crate::history::Operation;

/// Checks the operations of the `register` workload.
///
/// `Invalid` names the operation that no order can include. `Unknown` means that a search exceeded its time or memory bound, or
/// that an operation is malformed.
#[must_use]
pub fn check(operations: &[Operation]) -> Verdict {
    check_within(operations, Bounds::default())
}

fn check_within(operations: &[Operation], bounds: Bounds) -> Verdict {
    check_each_key(operations, |object| order(object, bounds))
}

fn order(object: &Object, bounds: Bounds) -> Verdict {
    let mut steps = object.steps.clone();
    if let Err(violation) = bound_observed_writes(&mut steps, &object.writers) {
        return Verdict::Invalid(vec![violation]);
    }
    let (mut certain, mut spares): (Vec<Step>, Vec<Step>) = steps.into_iter().partition(|step| step.is_certain);
    if !certain.iter().any(|step| matches!(step.action, Action::Conflict(_))) {
        spares.clear();
    }
    let expected: BTreeSet<i64> = certain.iter().chain(&spares).filter_map(|step| step.action.expected()).collect();
    let named: BTreeSet<i64> =
        spares.iter().filter_map(|step| step.action.written()).filter(|value| expected.contains(value)).collect();
    let is_named = |value: Option<i64>| value.is_some_and(|value| named.contains(&value));
    let interchangeable: Vec<Step> = spares.iter().filter(|step| !is_named(step.action.written())).cloned().collect();
    let mut found = Search::new(&certain, &interchangeable).run(bounds);
    if !matches!(found, SearchResult::Order) && !named.is_empty() {
        certain.retain(|step| !matches!(step.action, Action::Conflict(old) if is_named(old)));
        for step in &mut spares {
            if let Action::Cas(old, new) = step.action
                && is_named(old)
            {
                step.action = Action::Write(new);
            }
        }
        found = match Search::new(&certain, &spares).run(bounds) {
            SearchResult::Order => SearchResult::Inconclusive("depends on operations with an unknown outcome"),
            other => other,
        };
    }
    verdict(found, object, &certain)
}

fn verdict(found: SearchResult, object: &Object, certain: &[Step]) -> Verdict {
    let count = certain.len();
    match found {
        SearchResult::Order => Verdict::Valid,
        SearchResult::None { placed, current, stuck } => {
            let (left, observer) = match current {
                Current::Value(value) => {
                    let writer = value.and_then(|value| object.writers.get(&value)).map(|place| object.steps[*place].index);
                    let left = format!(
                        "{}{}",
                        format_value(value),
                        writer.map(|index| format!(" of operation {index}")).unwrap_or_default()
                    );
                    let is_observer =
                        |step: &&Step| matches!(step.action, Action::Read(seen) | Action::Cas(seen, _) if seen == value);
                    (left, certain.iter().filter(is_observer).max_by_key(|step| step.began))
                }
                Current::Other => ("an unobserved value".to_owned(), None),
            };
            let stuck = &certain[stuck];
            let why = match observer {
                Some(observer) if observer.began > stuck.ended => {
                    format!("{stuck} ended before {observer} began, which still observed that value")
                }
                _ => format!("{stuck} ended next and cannot be linearized"),
            };
            Verdict::Invalid(vec![format!(
                "{count} operations are not linearizable: the longest valid prefix has {placed} and ends with {left}; {why}"
            )])
        }
        SearchResult::Inconclusive(what) => {
            Verdict::Unknown(format!("the linearizability search over {count} operations {what}"))
        }
    }
}

/// Marks each write whose value was observed as certain, and bounds its completion time by that of its first observer.
fn bound_observed_writes(steps: &mut [Step], writers: &BTreeMap<i64, usize>) -> Result<(), String> {
    let mut observers: Vec<usize> = (0..steps.len()).filter(|place| steps[*place].is_certain).collect();
    observers.sort_by_key(|place| steps[*place].ended);
    for observer in observers {
        // Observers are sorted by completion, so the first bound that reaches a writer is the tightest.
        let ended = steps[observer].ended;
        let mut seen = steps[observer].action.seen();
        while let Some(value) = seen {
            let Some(&writer) = writers.get(&value) else {
                return Err(format!("{} observed {value}, which was never written", steps[observer]));
            };
            if steps[writer].began > ended {
                return Err(format!("{} began after {} ended, which depends on its value", steps[writer], steps[observer]));
            }
            if steps[writer].is_certain && steps[writer].ended <= ended {
                break;
            }
            steps[writer].ended = ended;
            steps[writer].is_certain = true;
            seen = steps[writer].action.seen();
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::history::Outcome;

    #[test]
    fn a_search_beyond_its_bounds_is_not_valid() {
        // Concurrent writes, then reads that force the search to try many orders.
        let write = |value: u64| Operation {
            index: value,
            invoked: value,
            completed: 100,
            process: value,
            f: "write".to_owned(),
            key: Some("a".to_owned()),
            input: json!(value),
            node: None,
            version: None,
            outcome: Outcome::Ok(json!(value)),
        };
        let mut operations: Vec<Operation> = (0..12).map(write).collect();
        for (invoked, seen) in [(200, 3), (300, 4)] {
            let (f, outcome) = ("read".to_owned(), Outcome::Ok(json!(seen)));
            operations.push(Operation { invoked, completed: invoked + 1, f, input: json!(null), outcome, ..write(invoked) });
        }
        assert!(matches!(check(&operations), Verdict::Invalid(_)));
        let few_steps = Bounds { steps_max: 100, ..Bounds::default() };
        assert!(matches!(check_within(&operations, few_steps), Verdict::Unknown(_)));
        let few_states = Bounds { states_max: 100, ..Bounds::default() };
        assert!(matches!(check_within(&operations, few_states), Verdict::Unknown(_)));
    }
}
