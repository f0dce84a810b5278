//! Checks shared by the steps that write.

use tidegate_virtual::NoConvergence;

use crate::report::Mismatch;

pub(super) fn converged(result: Result<(), NoConvergence>) -> Result<(), Mismatch> {
    result.map_err(|stuck| Mismatch::new("the controller converges", stuck.to_string()))
}

/// Compares a write's result with the expectation. A rejection must change nothing.
pub(super) fn verify_write<T>(
    refused_with: Option<&str>,
    result: Result<T, (String, String)>,
    is_changed: bool,
    summary: impl FnOnce(T) -> String,
) -> Result<String, Mismatch> {
    match (refused_with, result) {
        (None, Ok(value)) => Ok(summary(value)),
        (None, Err((_, message))) => Err(Mismatch::new("it is applied", message)),
        (Some(code), Ok(value)) => Err(Mismatch::new(format!("refused with {code}"), format!("applied: {}", summary(value)))),
        (Some(expected), Err((code, message))) if expected != code => {
            Err(Mismatch::new(format!("refused with {expected}"), message))
        }
        (Some(_), Err(_)) if is_changed => {
            Err(Mismatch::new("a refusal that changes nothing", "it was refused and something changed"))
        }
        (Some(_), Err((_, message))) => Ok(message),
    }
}
