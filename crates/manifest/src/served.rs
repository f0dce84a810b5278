//! What clients got from the source of an import.

use tidegate_model::CohortId;

/// A file that the source offers, whether or not it can be imported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Served {
    /// The cohort of these clients.
    pub cohort: CohortId,
    /// Their platform.
    pub platform: String,
    /// The version, as written.
    pub version: String,
    /// The name of the file.
    pub file: String,
}

/// The last path segment of a URL.
pub(crate) fn file_name(url: &str) -> &str {
    let last = url.split(['?', '#']).next().unwrap_or_default().rsplit('/').next();
    last.filter(|name| (1..=crate::limits::APPCAST_NAME_BYTES_MAX).contains(&name.len())).unwrap_or("update")
}
