//! Brute-force reference checker for short histories: tries every order.

use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use crate::history::{Operation, Outcome};

/// Whether some order explains all responses, optionally including their versions.
pub fn has_order(operations: &[Operation], with_versions: bool) -> bool {
    can_extend(&operations.iter().collect::<Vec<_>>(), with_versions, &Value::Null, 0)
}

fn can_extend(left: &[&Operation], with_versions: bool, value: &Value, version: u64) -> bool {
    if left.iter().all(|operation| operation.outcome == Outcome::Unknown) {
        return true;
    }
    left.iter().enumerate().any(|(place, operation)| {
        if left.iter().any(|other| other.completed < operation.invoked) {
            return false;
        }
        let (old, new) = (&operation.input[0], &operation.input[1]);
        let answered = matches!(operation.outcome, Outcome::Ok(_));
        let (fits, after) = match (operation.f.as_str(), &operation.outcome) {
            ("read", Outcome::Ok(seen)) => (seen == value, None),
            ("write", Outcome::Ok(_) | Outcome::Unknown) => (true, Some(&operation.input)),
            ("cas", Outcome::Ok(_) | Outcome::Unknown) => (old == value, Some(new)),
            ("cas", Outcome::Fail(error)) if error.starts_with("CONFLICT") => (old != value, None),
            _ => (true, None),
        };
        let version = version + u64::from(after.is_some());
        let fits = fits && (!with_versions || !answered || operation.version.unwrap_or(0) == version);
        let mut rest = left.to_vec();
        rest.remove(place);
        fits && can_extend(&rest, with_versions, after.unwrap_or(value), version)
    })
}

/// Randomly changes a response or a timestamp, which often makes the history invalid.
pub fn mutate(operations: &mut [Operation], random: &mut ChaCha8Rng) {
    let other = operations[random.random_range(0..operations.len())].clone();
    let place = random.random_range(0..operations.len());
    let operation = &mut operations[place];
    let is_answered = operation.output().is_some();
    match random.random_range(0..7) {
        0 if is_answered && other.output().is_some() => operation.version = other.version,
        1 | 2 if operation.f == "read" && is_answered && other.output().is_some() => {
            operation.version = other.version;
            operation.outcome =
                Outcome::Ok(if other.f == "cas" { other.input[1].clone() } else { other.output().cloned().into() });
        }
        3 if operation.f == "cas" => {
            operation.version = None;
            operation.completed = operation.completed.min(operation.invoked + 20);
            operation.outcome = Outcome::Fail("CONFLICT".to_owned());
        }
        4 if operation.f == "cas" && other.f == "write" => {
            operation.input[0] = other.input;
            if is_answered {
                operation.outcome = Outcome::Ok(operation.input.clone());
            }
        }
        5 => operation.invoked = operation.invoked.saturating_sub(60),
        _ if operation.outcome != Outcome::Unknown => operation.completed = operation.invoked + 1,
        _ => {}
    }
}
