//! Parses the fields that many requests share.

use tidegate_replica::{RequestError, Result};

use crate::limits::PAGE_OBJECTS_MAX;

/// Parses the id in `field`.
pub(crate) fn id<T>(field: &str, text: &str, new: impl FnOnce(&str) -> Result<T, tidegate_model::Invalid>) -> Result<T> {
    new(text).map_err(|invalid| RequestError::field(field, invalid.value, invalid.rule))
}

/// Unwraps a required field.
pub(crate) fn required<T>(field: &str, value: Option<T>) -> Result<T> {
    value.ok_or_else(|| RequestError::field(field, "", "must be set"))
}

/// Parses a numeric page token. An empty one starts at the newest row.
pub(crate) fn number_token(token: &str) -> Result<Option<u64>> {
    if token.is_empty() {
        return Ok(None);
    }
    token.parse().map(Some).map_err(|_| invalid_page_token(token))
}

pub(crate) fn invalid_page_token(token: &str) -> RequestError {
    RequestError::field("page_token", token.chars().take(64).collect::<String>(), "must come from a previous page of this list")
}

/// Clamps a page size. 0 means the maximum.
pub(crate) fn page_size(requested: u32) -> usize {
    match usize::try_from(requested).unwrap_or(usize::MAX) {
        0 => PAGE_OBJECTS_MAX,
        size => size.min(PAGE_OBJECTS_MAX),
    }
}
