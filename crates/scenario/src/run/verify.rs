//! Checks shared by the steps that write.

use crate::report::Mismatch;
use crate::world::NeverAtRest;

pub(super) fn at_rest(result: Result<(), NeverAtRest>) -> Result<(), Mismatch> {
    result.map_err(|stuck| Mismatch::new("a controller that comes to rest", stuck.to_string()))
}

/// What is expected of a write, and whether it came so. A refusal must leave everything as it was.
pub(super) fn judge_write<T>(
    refused_with: Option<&str>,
    result: Result<T, (String, String)>,
    is_changed: bool,
    told: impl FnOnce(T) -> String,
) -> Result<String, Mismatch> {
    match (refused_with, result) {
        (None, Ok(value)) => Ok(told(value)),
        (None, Err((_, sentence))) => Err(Mismatch::new("it is carried out", sentence)),
        (Some(code), Ok(value)) => Err(Mismatch::new(format!("refused with {code}"), format!("carried out: {}", told(value)))),
        (Some(expected), Err((code, sentence))) if expected != code => {
            Err(Mismatch::new(format!("refused with {expected}"), sentence))
        }
        (Some(_), Err(_)) if is_changed => {
            Err(Mismatch::new("a refusal that changes nothing", "it was refused and something changed"))
        }
        (Some(_), Err((_, sentence))) => Ok(sentence),
    }
}
