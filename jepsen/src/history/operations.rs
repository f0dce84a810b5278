//! Pairs invocations with their completions.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Event, Kind, Process};

/// An invocation and its completion.
#[derive(Clone, Debug, PartialEq)]
pub struct Operation {
    /// Index of its invocation in the history.
    pub index: u64,
    /// Invocation time.
    pub invoked: u64,
    /// Completion time, or `u64::MAX` if the outcome is unknown.
    pub completed: u64,
    /// The client's process number.
    pub process: u64,
    /// The operation's name, such as `read`.
    pub f: String,
    /// The key, if the workload has several independent objects.
    pub key: Option<String>,
    /// The argument.
    pub input: Value,
    /// The node or edge that the client contacted first.
    pub node: Option<String>,
    /// The version in the response: see [`Event::version`].
    pub version: Option<u64>,
    /// Its outcome.
    pub outcome: Outcome,
}

/// The outcome of an operation.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// It took effect, with this result.
    Ok(Value),
    /// It definitely did not take effect.
    Fail(String),
    /// The outcome is unknown.
    Unknown,
}

impl Operation {
    /// The result, if it took effect.
    #[must_use]
    pub fn output(&self) -> Option<&Value> {
        match &self.outcome {
            Outcome::Ok(value) => Some(value),
            Outcome::Fail(_) | Outcome::Unknown => None,
        }
    }
}

/// A workload's operations in invocation order. An operation that never completed has an unknown outcome.
#[must_use]
pub fn operations(events: &[Event], workload: &str) -> Vec<Operation> {
    let mut all: Vec<Operation> = Vec::new();
    let mut open: BTreeMap<u64, usize> = BTreeMap::new();
    for event in events.iter().filter(|event| event.workload == workload) {
        let Process::Client(process) = event.process else { continue };
        let outcome = match event.kind {
            Kind::Invoke => {
                open.insert(process, all.len());
                all.push(Operation {
                    index: event.index,
                    invoked: event.time,
                    completed: u64::MAX,
                    process,
                    f: event.f.clone(),
                    key: event.key.clone(),
                    input: event.value.clone(),
                    node: event.node.clone(),
                    version: None,
                    outcome: Outcome::Unknown,
                });
                continue;
            }
            Kind::Ok => Outcome::Ok(event.value.clone()),
            Kind::Fail => Outcome::Fail(event.error.clone().unwrap_or_default()),
            Kind::Info => Outcome::Unknown,
        };
        if let Some(place) = open.remove(&process) {
            if outcome != Outcome::Unknown {
                all[place].completed = event.time;
            }
            all[place].version = event.version;
            all[place].outcome = outcome;
        }
    }
    all
}
