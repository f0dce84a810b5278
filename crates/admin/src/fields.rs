//! Parses the fields that many requests share.

use tidegate_replica::{RequestError, Result};

use crate::limits::PAGE_OBJECTS_MAX;

/// Reads an id of a request.
pub(crate) fn id<T>(field: &str, text: &str, new: impl FnOnce(&str) -> Result<T, tidegate_model::Invalid>) -> Result<T> {
    new(text).map_err(|invalid| RequestError::field(field, invalid.value, invalid.rule))
}

/// The message in a field that has to be set.
pub(crate) fn must<T>(field: &str, value: Option<T>) -> Result<T> {
    value.ok_or_else(|| RequestError::field(field, "", "must be set"))
}

/// A page token that is a number; empty: from the newest.
pub(crate) fn number_token(token: &str) -> Result<Option<u64>> {
    if token.is_empty() {
        return Ok(None);
    }
    let broken = || {
        let shown: String = token.chars().take(64).collect();
        RequestError::field("page_token", shown, "must come from an answer of this list")
    };
    token.parse().map(Some).map_err(|_| broken())
}

/// Rows of one page; 0: as many as allowed.
pub(crate) fn page_size(asked: u32) -> usize {
    match usize::try_from(asked).unwrap_or(usize::MAX) {
        0 => PAGE_OBJECTS_MAX,
        size => size.min(PAGE_OBJECTS_MAX),
    }
}
