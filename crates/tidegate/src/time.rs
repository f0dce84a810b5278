//! The clock, and parsing and formatting of times and durations.

use tidegate_manifest::print::Value;
use tidegate_model::{Span, Timestamp};

use crate::exit::{Failure, Outcome};

/// Formats Unix milliseconds as RFC 3339.
pub fn instant(ms: i64) -> Value {
    Value::text(Timestamp::from_millis(ms))
}

/// The wall-clock time.
pub fn now() -> Timestamp {
    Timestamp::from_millis(tidegate_platform::Platform::system().clock.wall_ms())
}

/// Parses a positive duration from a flag.
pub fn duration(flag: &str, text: &str) -> Outcome<Span> {
    let span = tidegate_manifest::span(text).filter(|span| *span > Span::ZERO);
    span.ok_or_else(|| Failure::usage(format!("{flag}: {text:?} must be a duration above 0s, e.g. 90m or 24h")))
}

/// Parses an RFC 3339 time from a flag.
pub fn parse_instant(flag: &str, text: &str) -> Outcome<Timestamp> {
    tidegate_manifest::instant(text)
        .ok_or_else(|| Failure::usage(format!("--{flag}: {text:?} must be an RFC 3339 time, e.g. 2026-01-01T00:00:00Z")))
}

/// Parses `--expires`: a duration from now, or a time.
pub fn expiry(text: &str) -> Outcome<Timestamp> {
    let at = tidegate_manifest::instant(text).or_else(|| Some(now().plus(tidegate_manifest::span(text)?)));
    at.ok_or_else(|| {
        Failure::usage(format!("--expires: {text:?} must be a duration such as 90d, or a time such as 2030-01-01T00:00:00Z"))
    })
}
