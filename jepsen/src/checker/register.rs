//! Parses the `register` workload's operations into per-key steps for the checkers.
//!
//! Operations that cannot constrain the value are dropped: unanswered reads, and failed operations other than compare-and-set
//! conflicts.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::Value;

use super::Verdict;
use crate::history::{Operation, Outcome};

/// The history of one key.
pub(super) struct Object {
    /// Sorted by invocation time.
    pub steps: Vec<Step>,
    /// The step that may have written each value. The workload writes each value once, and the checkers rely on that.
    pub writers: BTreeMap<i64, usize>,
}

/// An operation that observed the value or may have changed it.
#[derive(Clone, Debug)]
pub(super) struct Step {
    /// Its index in the history.
    pub index: u64,
    pub began: u64,
    /// `u64::MAX` if the outcome is unknown.
    pub ended: u64,
    pub action: Action,
    /// False if the outcome is unknown: the operation may have taken effect, or may do so later.
    pub is_certain: bool,
    pub version: Option<u64>,
}

/// The kind of operation. A missing object has the value `None`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Read this value.
    Read(Option<i64>),
    /// Wrote this value.
    Write(i64),
    /// Replaced the first value with the second.
    Cas(Option<i64>, i64),
    /// A compare-and-set that expected this value and found another.
    Conflict(Option<i64>),
}

impl Action {
    /// The value written, if any.
    pub const fn written(self) -> Option<i64> {
        match self {
            Self::Write(new) | Self::Cas(_, new) => Some(new),
            Self::Read(_) | Self::Conflict(_) => None,
        }
    }

    /// The value that a compare-and-set expected.
    pub const fn expected(self) -> Option<i64> {
        match self {
            Self::Cas(old, _) | Self::Conflict(old) => old,
            Self::Read(_) | Self::Write(_) => None,
        }
    }

    /// The value that the operation must have observed.
    pub const fn seen(self) -> Option<i64> {
        match self {
            Self::Read(seen) | Self::Cas(seen, _) => seen,
            Self::Write(_) | Self::Conflict(_) => None,
        }
    }
}

/// Runs `checker` on each key separately, and prefixes its messages with the key.
pub(super) fn check_each_key(operations: &[Operation], checker: impl Fn(&Object) -> Verdict) -> Verdict {
    let mut objects: BTreeMap<Option<&str>, Vec<&Operation>> = BTreeMap::new();
    for operation in operations {
        objects.entry(operation.key.as_deref()).or_default().push(operation);
    }
    objects.into_iter().fold(Verdict::Valid, |all, (key, operations)| {
        let Some(key) = key else {
            return all.and(Verdict::Unknown(format!("operation {} names no key", operations[0].index)));
        };
        let verdict = object(&operations).map_or_else(Verdict::Unknown, |object| checker(&object));
        all.and(match verdict {
            Verdict::Valid => Verdict::Valid,
            Verdict::Invalid(violations) => {
                Verdict::Invalid(violations.into_iter().map(|violation| format!("key {key}: {violation}")).collect())
            }
            Verdict::Unknown(reason) => Verdict::Unknown(format!("key {key}: {reason}")),
        })
    })
}

fn object(operations: &[&Operation]) -> Result<Object, String> {
    let mut steps = Vec::new();
    for operation in operations {
        steps.extend(step(operation)?);
    }
    steps.sort_by_key(|step| (step.began, step.index));
    let mut writers = BTreeMap::new();
    for (place, step) in steps.iter().enumerate() {
        if let Some(value) = step.action.written()
            && let Some(other) = writers.insert(value, place)
        {
            return Err(format!("{} and {step} write the same value, but the checkers need unique values", steps[other]));
        }
    }
    Ok(Object { steps, writers })
}

/// Parses an operation. `None` if it cannot constrain the value.
fn step(operation: &Operation) -> Result<Option<Step>, String> {
    let Operation { index, f, input, outcome, .. } = operation;
    let malformed = || format!("operation {index} is not a register operation: {f} {input}, {outcome:?}");
    if operation.completed < operation.invoked {
        return Err(format!("operation {index} ended before it began"));
    }
    let asked = match (f.as_str(), input) {
        ("read", Value::Null) => Action::Read(None),
        ("write", input) => Action::Write(input.as_i64().ok_or_else(malformed)?),
        ("cas", Value::Array(both)) if both.len() == 2 => {
            Action::Cas(value(&both[0]).ok_or_else(malformed)?, both[1].as_i64().ok_or_else(malformed)?)
        }
        _ => return Err(malformed()),
    };
    let action = match (outcome, asked) {
        (Outcome::Ok(answer), Action::Read(_)) => Action::Read(value(answer).ok_or_else(malformed)?),
        (Outcome::Ok(answer), _) if answer != input => return Err(malformed()),
        (Outcome::Fail(error), Action::Cas(old, _)) if error.starts_with("CONFLICT") => Action::Conflict(old),
        (Outcome::Fail(_), _) | (Outcome::Unknown, Action::Read(_)) => return Ok(None),
        (Outcome::Ok(_) | Outcome::Unknown, asked) => asked,
    };
    Ok(Some(Step {
        index: *index,
        began: operation.invoked,
        ended: operation.completed,
        action,
        is_certain: *outcome != Outcome::Unknown,
        version: operation.version,
    }))
}

/// Parses an integer or null. The outer `None` means that it is neither.
fn value(from: &Value) -> Option<Option<i64>> {
    if from.is_null() { Some(None) } else { from.as_i64().map(Some) }
}

/// Formats a value for a message.
pub(super) fn format_value(value: Option<i64>) -> String {
    value.map_or_else(|| "nothing".to_owned(), |value| value.to_string())
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "operation {} (", self.index)?;
        match self.action {
            Action::Read(seen) => write!(f, "read {}", format_value(seen))?,
            Action::Write(new) => write!(f, "wrote {new}")?,
            Action::Cas(old, new) => write!(f, "changed {} to {new}", format_value(old))?,
            Action::Conflict(old) => write!(f, "found something other than {}", format_value(old))?,
        }
        if !self.is_certain {
            f.write_str(", outcome unknown")?;
        }
        f.write_str(")")
    }
}
