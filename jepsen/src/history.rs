//! The history: all client requests and responses in time order. It is the checkers' only input.
//!
//! An operation is an invocation and a completion by the same process; a process has one operation in flight at a time. A
//! completion is `ok` (it took effect), `fail` (it definitely did not) or `info` (unknown: it may still take effect later). After
//! `info` the client continues under a new process number. Times are nanoseconds on the test machine's monotonic clock.

pub mod edn;
mod operations;
mod recorder;

use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use operations::{Operation, Outcome, operations};
pub use recorder::{Call, Caller, Completion, Recorder};

/// One line of a history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// Position in the history, from 0.
    pub index: u64,
    /// Nanoseconds since the run began.
    pub time: u64,
    /// The client, nemesis or harness that recorded it.
    pub process: Process,
    /// Invocation, or type of completion.
    #[serde(rename = "type")]
    pub kind: Kind,
    /// Its workload. Empty for nemesis and harness events.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub workload: String,
    /// The operation's name, such as `read`.
    pub f: String,
    /// The key, if the workload has several independent objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The argument of an invocation, or the result of a completion.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub value: Value,
    /// The version in the response: object version, config version or term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    /// The node or edge that the client contacted first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Why it failed, or why its outcome is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The source of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Process {
    /// A client.
    Client(u64),
    /// The nemesis or the harness.
    Other(Other),
}

/// A source of events that is not a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Other {
    /// Injects and heals faults.
    Nemesis,
    /// Records the phases of the run, and its own stalls.
    Harness,
}

/// The type of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// The operation begins.
    Invoke,
    /// It took effect.
    Ok,
    /// It definitely did not take effect.
    Fail,
    /// The outcome is unknown.
    Info,
}

/// Parses a history. Ignores a truncated last line, which a killed run leaves.
///
/// # Errors
/// A line is not a valid event.
pub fn read(text: &str) -> anyhow::Result<Vec<Event>> {
    let mut events = Vec::new();
    for (number, line) in text.split_inclusive('\n').enumerate() {
        match serde_json::from_str(line) {
            Ok(event) => events.push(event),
            Err(_) if !line.ends_with('\n') => break,
            Err(error) => anyhow::bail!("line {} is not a valid event: {error}", number + 1),
        }
    }
    Ok(events)
}
