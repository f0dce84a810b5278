//! Judges the judges: each checker finds nothing in histories of a cluster that keeps its promise, whatever is slow, lost or
//! refused in them, and finds each promise that is then broken on purpose.
//!
//! Times are milliseconds here. Every history comes from a seed, which a failure names.

mod agents;
mod agreement;
mod audit;
mod availability;
mod events;
mod exclusions;
mod lifecycle;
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

/// Histories that each test looks at.
const SEEDS: u64 = 100;
/// Clients from here on are free for what is added to a history to break it.
const STRANGER: u64 = 1_000;

type Dice = ChaCha8Rng;

/// Something that a client did, or that the nemesis told.
#[derive(Clone, Debug)]
struct Did {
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

/// What became of it.
#[derive(Clone, Debug, PartialEq)]
enum Ending {
    Ok(Value),
    Fail(String),
    /// Nobody knows.
    Lost,
    /// The run was over before.
    Open,
    /// No operation, but something that was told at one moment.
    Told,
}

/// An operation from `began` to `ended`, with the answer null until something else is said.
fn did(workload: &'static str, f: &'static str, client: u64, (began, ended): (u64, u64)) -> Did {
    let ending = Ending::Ok(Value::Null);
    Did { client, workload, f, began, ended, key: None, input: Value::Null, node: None, version: None, ending }
}

/// What the nemesis or the harness tells.
fn told(f: &'static str, time: u64, value: Value) -> Did {
    Did { input: value, ending: Ending::Told, ..did("", f, 0, (time, time)) }
}

impl Did {
    fn to(self, key: impl Into<String>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    fn asks(self, input: impl Into<Value>) -> Self {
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

    fn gets_lost(self) -> Self {
        Self { ending: Ending::Lost, version: None, ..self }
    }

    /// The answer, if there was one.
    fn heard(&self) -> Option<&Value> {
        if let Ending::Ok(answer) = &self.ending { Some(answer) } else { None }
    }

    fn heard_mut(&mut self) -> Option<&mut Value> {
        if let Ending::Ok(answer) = &mut self.ending { Some(answer) } else { None }
    }

    fn is(&self, f: &str, key: &str) -> bool {
        self.f == f && self.key.as_deref() == Some(key)
    }
}

/// The history as a run would have written it: ordered by time, every client under a new number after what got lost.
fn history(dids: &[Did]) -> Vec<Event> {
    // At one moment ends come before beginnings, as of a client that goes on at once.
    let mut halves: Vec<(u64, bool, &Did)> = dids.iter().map(|did| (did.began, true, did)).collect();
    let is_done = |did: &&Did| !matches!(did.ending, Ending::Open | Ending::Told);
    halves.extend(dids.iter().filter(is_done).map(|did| (did.ended, false, did)));
    halves.sort_by_key(|(time, is_beginning, _)| (*time, *is_beginning));
    let (mut processes, mut busy, mut next) = (BTreeMap::new(), BTreeSet::new(), 0);
    let mut events = Vec::with_capacity(halves.len());
    for (time, is_beginning, did) in halves {
        let (kind, value, error) = match &did.ending {
            Ending::Told => (Kind::Info, did.input.clone(), None),
            _ if is_beginning => (Kind::Invoke, did.input.clone(), None),
            Ending::Ok(answer) => (Kind::Ok, answer.clone(), None),
            Ending::Fail(error) => (Kind::Fail, Value::Null, Some(error.clone())),
            Ending::Lost | Ending::Open => (Kind::Info, Value::Null, Some("DEADLINE_EXCEEDED".to_owned())),
        };
        let process = if did.ending == Ending::Told {
            Process::Other(Other::Nemesis)
        } else {
            let process = *processes.entry(did.client).or_insert_with(|| {
                next += 1;
                next - 1
            });
            assert!(busy.insert(process) == is_beginning && did.began < did.ended, "one thing after the other: {did:?}");
            if !is_beginning {
                busy.remove(&process);
            }
            if kind == Kind::Info {
                processes.remove(&did.client);
            }
            Process::Client(process)
        };
        let index = events.len() as u64;
        events.push(Event {
            index,
            // No two things happen at once.
            time: time * 1_000_000 + index,
            process,
            kind,
            workload: did.workload.to_owned(),
            f: did.f.to_owned(),
            key: did.key.clone(),
            value,
            version: did.version.filter(|_| !is_beginning),
            node: did.node.clone(),
            error,
        });
    }
    events
}

/// A checker, and what makes histories that it must accept.
struct Judge {
    workload: &'static dyn Workload,
    honest: fn(&mut Dice) -> Vec<Did>,
}

/// Changes a history; `None` if there is nothing in it that could be changed so.
type Change = fn(&mut Vec<Did>, &mut Dice) -> Option<()>;

impl Judge {
    fn each(&self, change: Change, is_right: impl Fn(&Verdict) -> bool) {
        for seed in 0..SEEDS {
            let mut dice = Dice::seed_from_u64(seed);
            let mut dids = (self.honest)(&mut dice);
            assert!(change(&mut dids, &mut dice).is_some(), "seed {seed}: this history cannot be changed so");
            let verdict = self.workload.check(&history(&dids));
            assert!(is_right(&verdict), "seed {seed}: {verdict:?}");
        }
    }

    /// Whatever a whole cluster answers is valid.
    fn accepts_honest_histories(&self) {
        self.each(|_, _| Some(()), |verdict| *verdict == Verdict::Valid);
    }

    /// A history is as good after this change.
    fn accepts(&self, change: Change) {
        self.each(change, |verdict| *verdict == Verdict::Valid);
    }

    /// After this change a promise is broken, and the verdict says which: it has these words.
    fn finds(&self, words: &str, change: Change) {
        let is_named = |verdict: &Verdict| match verdict {
            Verdict::Invalid(sentences) => sentences.iter().any(|sentence| sentence.contains(words)),
            Verdict::Valid | Verdict::Unknown(_) => false,
        };
        self.each(change, is_named);
    }
}

/// One of them, if there are any.
fn any<T>(all: impl IntoIterator<Item = T>, dice: &mut Dice) -> Option<T> {
    let mut all: Vec<T> = all.into_iter().collect();
    if all.is_empty() { None } else { Some(all.swap_remove(dice.random_range(0..all.len()))) }
}

/// The time of an operation that begins then: short as a rule, now and then up to so long.
fn from(began: u64, ms_max: u64, dice: &mut Dice) -> (u64, u64) {
    let ms_max = if dice.random_ratio(1, 8) { ms_max } else { 20 };
    (began, began + dice.random_range(2..=ms_max))
}

/// A moment at which the cluster can have done what was asked for from `began` to `ended`.
fn within((began, ended): (u64, u64), dice: &mut Dice) -> u64 {
    dice.random_range(began + 1..ended)
}

/// What a device hears that is offered this release, or nothing.
fn answer(reason: &str, release: Option<&str>) -> Value {
    json!({"reason": reason, "release": release, "age": 100})
}

#[test]
fn a_history_is_in_order_and_nobody_is_heard_of_again_after_a_loss() {
    let dids = [
        did("w", "write", 7, (5, 9)).to("a").asks(1).on("n1").gets_lost(),
        did("w", "read", 8, (1, 6)).receives(2).at(3),
        told("left-alone", 7, json!([])),
        did("w", "read", 7, (9, 12)).fails("UNREACHABLE"),
    ];
    let events = history(&dids);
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
