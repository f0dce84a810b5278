//! Tests of the checkers. Each must accept the histories of a correct cluster, including slow, lost and rejected operations, and
//! detect each injected violation.
//!
//! Times are in milliseconds. Histories are generated from seeds, and a failure names its seed.

mod actions;
mod agents;
mod agreement;
mod audit;
mod availability;
mod events;
mod exclusions;
mod lifecycle;
mod locks;
mod pauses;
mod payloads;
mod requests;
mod rosters;
mod sessions;
mod streams;

use std::collections::{BTreeMap, BTreeSet};

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::Workload;
use crate::checker::Verdict;
use crate::history::{Event, Kind, Other, Process};

/// Number of histories per test.
const SEEDS: u64 = 100;
/// A client number that generators do not use, for operations that a test adds.
const EXTRA_CLIENT: u64 = 1_000;

type TestRng = ChaCha8Rng;

/// A client operation or a nemesis event.
#[derive(Clone, Debug)]
struct Op {
    client: u64,
    workload: &'static str,
    f: &'static str,
    began: u64,
    ended: u64,
    key: Option<String>,
    input: Value,
    node: Option<String>,
    version: Option<u64>,
    ending: Ending,
}

/// The outcome of an operation.
#[derive(Clone, Debug, PartialEq)]
enum Ending {
    Ok(Value),
    Fail(String),
    /// The outcome is unknown.
    Unknown,
    /// Still in flight when the run ended.
    Open,
    /// An instantaneous nemesis or harness event.
    Note,
}

/// An operation from `began` to `ended` that succeeds with null by default.
fn op(workload: &'static str, f: &'static str, client: u64, (began, ended): (u64, u64)) -> Op {
    let ending = Ending::Ok(Value::Null);
    Op { client, workload, f, began, ended, key: None, input: Value::Null, node: None, version: None, ending }
}

/// A nemesis or harness event.
fn note(f: &'static str, time: u64, value: Value) -> Op {
    Op { input: value, ending: Ending::Note, ..op("", f, 0, (time, time)) }
}

impl Op {
    fn to(self, key: impl Into<String>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    fn with_input(self, input: impl Into<Value>) -> Self {
        Self { input: input.into(), ..self }
    }

    fn on(self, node: impl Into<String>) -> Self {
        Self { node: Some(node.into()), ..self }
    }

    fn receives(self, answer: impl Into<Value>) -> Self {
        Self { ending: Ending::Ok(answer.into()), ..self }
    }

    fn at(self, version: u64) -> Self {
        Self { version: Some(version), ..self }
    }

    fn fails(self, error: impl Into<String>) -> Self {
        Self { ending: Ending::Fail(error.into()), version: None, ..self }
    }

    fn times_out(self) -> Self {
        Self { ending: Ending::Unknown, version: None, ..self }
    }

    /// The result, if the operation succeeded.
    fn result(&self) -> Option<&Value> {
        if let Ending::Ok(answer) = &self.ending { Some(answer) } else { None }
    }

    fn result_mut(&mut self) -> Option<&mut Value> {
        if let Ending::Ok(answer) = &mut self.ending { Some(answer) } else { None }
    }

    fn is(&self, f: &str, key: &str) -> bool {
        self.f == f && self.key.as_deref() == Some(key)
    }
}

/// Builds a history as a run would: in time order, with a new process number after each unknown outcome.
fn history(ops: &[Op]) -> Vec<Event> {
    // On equal times completions sort first, so that a client can start its next operation immediately.
    let mut halves: Vec<(u64, bool, &Op)> = ops.iter().map(|op| (op.began, true, op)).collect();
    let is_done = |op: &&Op| !matches!(op.ending, Ending::Open | Ending::Note);
    halves.extend(ops.iter().filter(is_done).map(|op| (op.ended, false, op)));
    halves.sort_by_key(|(time, is_beginning, _)| (*time, *is_beginning));
    let (mut processes, mut busy, mut next) = (BTreeMap::new(), BTreeSet::new(), 0);
    let mut events = Vec::with_capacity(halves.len());
    for (time, is_beginning, op) in halves {
        let (kind, value, error) = match &op.ending {
            Ending::Note => (Kind::Info, op.input.clone(), None),
            _ if is_beginning => (Kind::Invoke, op.input.clone(), None),
            Ending::Ok(answer) => (Kind::Ok, answer.clone(), None),
            Ending::Fail(error) => (Kind::Fail, Value::Null, Some(error.clone())),
            Ending::Unknown | Ending::Open => (Kind::Info, Value::Null, Some("DEADLINE_EXCEEDED".to_owned())),
        };
        let process = if op.ending == Ending::Note {
            Process::Other(Other::Nemesis)
        } else {
            let process = *processes.entry(op.client).or_insert_with(|| {
                next += 1;
                next - 1
            });
            assert!(busy.insert(process) == is_beginning && op.began < op.ended, "a client's operations overlap: {op:?}");
            if !is_beginning {
                busy.remove(&process);
            }
            if kind == Kind::Info {
                processes.remove(&op.client);
            }
            Process::Client(process)
        };
        let index = events.len() as u64;
        events.push(Event {
            index,
            // Make timestamps unique.
            time: time * 1_000_000 + index,
            process,
            kind,
            workload: op.workload.to_owned(),
            f: op.f.to_owned(),
            key: op.key.clone(),
            value,
            version: op.version.filter(|_| !is_beginning),
            node: op.node.clone(),
            error,
        });
    }
    events
}

/// A checker and a generator of valid histories for it.
struct CheckerTest {
    workload: &'static dyn Workload,
    valid_history: fn(&mut TestRng) -> Vec<Op>,
}

/// Mutates a history. `None` if the history has nothing to which the mutation applies.
type Change = fn(&mut Vec<Op>, &mut TestRng) -> Option<()>;

impl CheckerTest {
    fn each(&self, change: Change, is_right: impl Fn(&Verdict) -> bool) {
        for seed in 0..SEEDS {
            let mut rng = TestRng::seed_from_u64(seed);
            let mut ops = (self.valid_history)(&mut rng);
            assert!(change(&mut ops, &mut rng).is_some(), "seed {seed}: the mutation does not apply to this history");
            let verdict = self.workload.check(&history(&ops));
            assert!(is_right(&verdict), "seed {seed}: {verdict:?}");
        }
    }

    /// Asserts that unmodified histories are valid.
    fn accepts_valid_histories(&self) {
        self.each(|_, _| Some(()), |verdict| *verdict == Verdict::Valid);
    }

    /// Asserts that histories stay valid after `change`.
    fn accepts(&self, change: Change) {
        self.each(change, |verdict| *verdict == Verdict::Valid);
    }

    /// Asserts that `change` causes a violation whose message contains `words`.
    fn detects(&self, words: &str, change: Change) {
        let is_named = |verdict: &Verdict| match verdict {
            Verdict::Invalid(violations) => violations.iter().any(|violation| violation.contains(words)),
            Verdict::Valid | Verdict::Unknown(_) => false,
        };
        self.each(change, is_named);
    }

    /// Asserts that `change` makes the history inconclusive, for a reason that contains `words`.
    fn doubts(&self, words: &str, change: Change) {
        self.each(change, |verdict| matches!(verdict, Verdict::Unknown(reason) if reason.contains(words)));
    }
}

/// A random element, or `None` if there is none.
fn any<T>(all: impl IntoIterator<Item = T>, rng: &mut TestRng) -> Option<T> {
    let mut all: Vec<T> = all.into_iter().collect();
    if all.is_empty() { None } else { Some(all.swap_remove(rng.random_range(0..all.len()))) }
}

/// An interval that starts at `began`: usually short, sometimes up to `ms_max` long.
fn from(began: u64, ms_max: u64, rng: &mut TestRng) -> (u64, u64) {
    let ms_max = if rng.random_ratio(1, 8) { ms_max } else { 20 };
    (began, began + rng.random_range(2..=ms_max))
}

/// A random linearization point inside the interval.
fn within((began, ended): (u64, u64), rng: &mut TestRng) -> u64 {
    rng.random_range(began + 1..ended)
}

/// The recorded response to an update check.
fn answer(reason: &str, release: Option<&str>) -> Value {
    json!({"reason": reason, "release": release, "age": 100})
}

#[test]
fn histories_are_ordered_and_processes_retire_after_info() {
    let ops = [
        op("w", "write", 7, (5, 9)).to("a").with_input(1).on("n1").times_out(),
        op("w", "read", 8, (1, 6)).receives(2).at(3),
        note("left-alone", 7, json!([])),
        op("w", "read", 7, (9, 12)).fails("UNREACHABLE"),
    ];
    let events = history(&ops);
    let heads: Vec<_> = events.iter().map(|event| (event.time / 1_000_000, event.process, event.kind)).collect();
    let [first, second, third] = [0, 1, 2].map(Process::Client);
    let nemesis = Process::Other(Other::Nemesis);
    let expected = [
        (1, first, Kind::Invoke),
        (5, second, Kind::Invoke),
        (6, first, Kind::Ok),
        (7, nemesis, Kind::Info),
        (9, second, Kind::Info),
        (9, third, Kind::Invoke),
        (12, third, Kind::Fail),
    ];
    assert_eq!(heads, expected);
    assert_eq!((events[2].version, &events[2].value), (Some(3), &json!(2)));
}
