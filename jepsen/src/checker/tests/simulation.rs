//! Generates histories from simulated clients and registers, optionally with one injected bug.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::history::{Event, Kind, Process};

/// Parameters of a simulation.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub seed: u64,
    pub operations: u64,
    pub clients: u64,
    pub keys: u64,
    /// Percentage of operations with an unknown outcome.
    pub unknown_percent: u32,
    pub bug: Option<Bug>,
}

/// A bug that occurs once, after a third of the operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A read gets an earlier value, with its version.
    StaleRead,
    /// A write is acknowledged but not applied.
    LostWrite,
    /// A write is applied again later.
    AppliedTwice,
    /// A write is acknowledged at once but applied after later writes.
    SwappedOrder,
    /// A read returns a value that was never written.
    InventedValue,
}

/// Generates the history. Deterministic for a given plan.
pub fn history(plan: Plan) -> Vec<Event> {
    let mut simulation = Simulation {
        plan,
        random: ChaCha8Rng::seed_from_u64(plan.seed),
        agenda: BinaryHeap::new(),
        calls: Vec::new(),
        registers: BTreeMap::new(),
        known: BTreeMap::new(),
        events: Vec::new(),
        processes: plan.clients,
        value: 0,
        bug: plan.bug,
    };
    for client in 0..plan.clients {
        simulation.plan(0, 10, Next::Begin(client));
    }
    while let Some(Reverse((time, next))) = simulation.agenda.pop() {
        simulation.action(time, next);
    }
    simulation.events
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Next {
    Begin(u64),
    /// The register applies this call.
    Effect(usize),
    End(usize),
}

struct Call {
    process: u64,
    key: String,
    f: &'static str,
    input: Value,
    /// Whether the response reaches the client.
    is_delivered: bool,
    answer: Answer,
}

#[derive(Clone)]
enum Answer {
    /// The client received no response.
    Nothing,
    Ok(Value, Option<u64>),
    Fail(&'static str),
}

struct Simulation {
    plan: Plan,
    random: ChaCha8Rng,
    agenda: BinaryHeap<Reverse<(u64, Next)>>,
    calls: Vec<Call>,
    /// Per key, every value written.
    registers: BTreeMap<String, Vec<i64>>,
    /// Per key, every value returned to a client.
    known: BTreeMap<String, Vec<i64>>,
    events: Vec<Event>,
    processes: u64,
    value: i64,
    bug: Option<Bug>,
}

impl Simulation {
    fn plan(&mut self, now: u64, ticks_max: u64, next: Next) {
        let time = now + self.random.random_range(1..=ticks_max);
        self.agenda.push(Reverse((time, next)));
    }

    fn action(&mut self, now: u64, next: Next) {
        match next {
            Next::Begin(process) if (self.calls.len() as u64) < self.plan.operations => self.begin(now, process),
            Next::Begin(_) => {}
            Next::Effect(call) => {
                let answer = self.answer(now, call);
                if self.calls[call].is_delivered {
                    self.calls[call].answer = answer;
                }
            }
            Next::End(call) => {
                let Call { process, answer, .. } = &self.calls[call];
                let (process, answer) = (*process, answer.clone());
                if let Answer::Ok(value, _) = &answer
                    && let Some(value) = value.as_i64().or_else(|| value.get(1)?.as_i64())
                {
                    self.known.entry(self.calls[call].key.clone()).or_default().push(value);
                }
                let (kind, value, version, error) = match answer {
                    Answer::Ok(value, version) => (Kind::Ok, value, version, None),
                    Answer::Fail(error) => (Kind::Fail, Value::Null, None, Some(error)),
                    Answer::Nothing => (Kind::Info, Value::Null, None, Some("DEADLINE_EXCEEDED")),
                };
                self.record(now, call, (kind, value, version, error));
                let process = if kind == Kind::Info { self.next_process() } else { process };
                self.plan(now, 10, Next::Begin(process));
            }
        }
    }

    fn next_process(&mut self) -> u64 {
        self.processes += 1;
        self.processes - 1
    }

    fn begin(&mut self, now: u64, process: u64) {
        let key = format!("r{}", self.random.random_range(0..self.plan.keys));
        let values = self.known.entry(key.clone()).or_default();
        let (f, input) = match self.random.random_range(0..10) {
            0..5 => ("read", Value::Null),
            5..8 if !values.is_empty() => {
                let back = if self.random.random_bool(0.7) { 1 } else { self.random.random_range(1..=values.len()) };
                self.value += 1;
                ("cas", json!([values[values.len() - back], self.value]))
            }
            _ => {
                self.value += 1;
                ("write", json!(self.value))
            }
        };
        let call = self.calls.len();
        let is_delivered = !self.random.random_ratio(self.plan.unknown_percent, 100);
        self.calls.push(Call { process, key, f, input: input.clone(), is_delivered, answer: Answer::Nothing });
        self.record(now, call, (Kind::Invoke, input, None, None));
        if is_delivered {
            let effect = now + self.random.random_range(1..20);
            self.agenda.push(Reverse((effect, Next::Effect(call))));
            self.plan(effect, 20, Next::End(call));
            return;
        }
        match self.random.random_range(0..4) {
            // The request is dropped, applied in time, or applied long after the timeout.
            0 => {}
            1 => self.plan(now, 20, Next::Effect(call)),
            _ => self.plan(now, 300, Next::Effect(call)),
        }
        // The client times out, or crashes and is replaced.
        if self.random.random_bool(0.8) {
            self.plan(now + 20, 20, Next::End(call));
        } else {
            let process = self.next_process();
            self.plan(now, 40, Next::Begin(process));
        }
    }

    /// Applies a call, injecting the bug when it is due, and returns the response.
    fn answer(&mut self, now: u64, call: usize) -> Answer {
        let Call { key, f, input, .. } = &self.calls[call];
        let values = self.registers.entry(key.clone()).or_default();
        let next = values.len() as u64 + 1;
        let is_due = call as u64 > self.plan.operations / 3;
        match (self.bug.filter(|_| is_due), *f) {
            (Some(Bug::StaleRead), "read") if values.len() > 3 => {
                self.bug = None;
                let old = values.len() - self.random.random_range(2..=3);
                return Answer::Ok(json!(values[old]), Some(old as u64 + 1));
            }
            (Some(Bug::InventedValue), "read") if !values.is_empty() => {
                self.bug = None;
                return Answer::Ok(json!(-1), Some(next - 1));
            }
            (Some(Bug::LostWrite), "write") => {
                self.bug = None;
                return Answer::Ok(input.clone(), Some(next));
            }
            (Some(Bug::SwappedOrder), "write") => {
                self.bug = None;
                let answer = Answer::Ok(input.clone(), Some(next));
                self.plan(now + 40, 60, Next::Effect(call));
                return answer;
            }
            (Some(Bug::AppliedTwice), "write") => {
                self.bug = None;
                self.plan(now + 40, 60, Next::Effect(call));
            }
            _ => {}
        }
        self.apply(call)
    }

    fn apply(&mut self, call: usize) -> Answer {
        let Call { key, f, input, .. } = &self.calls[call];
        let values = self.registers.entry(key.clone()).or_default();
        if self.random.random_ratio(1, 50) {
            return Answer::Fail("UNAVAILABLE: no leader");
        }
        let new = match *f {
            "write" => input.as_i64(),
            "cas" if values.last().copied() != input[0].as_i64() => return Answer::Fail("CONFLICT: it was changed"),
            "cas" => input[1].as_i64(),
            _ => None,
        };
        values.extend(new);
        let version = Some(values.len() as u64).filter(|version| *version > 0);
        Answer::Ok(if *f == "read" { json!(values.last()) } else { input.clone() }, version)
    }

    fn record(&mut self, time: u64, call: usize, (kind, value, version, error): (Kind, Value, Option<u64>, Option<&str>)) {
        let Call { process, key, f, .. } = &self.calls[call];
        self.events.push(Event {
            index: self.events.len() as u64,
            time,
            process: Process::Client(*process),
            kind,
            workload: "register".to_owned(),
            f: (*f).to_owned(),
            key: Some(key.clone()),
            value,
            version,
            node: None,
            error: error.map(str::to_owned),
        });
    }
}
