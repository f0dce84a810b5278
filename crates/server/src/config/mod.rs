//! A node's own settings, in three steps: fragments (file, environment, flags), merged in that order, then validated.
//!
//! This module does no I/O: it turns text into a [`Config`] or a list of [`Problem`]s. Cluster-wide settings live in the
//! replicated state instead. Start with [`SETTINGS`], then [`Fragment`], then [`Config`].

mod file;
mod fragment;
mod log_filter;
mod print;
mod settings;
mod types;
mod validate;
mod value;

pub use fragment::{Fragment, Origin, Raw, Sourced};
pub use log_filter::log_filter;
pub use print::{example, print_merged, reference};
pub use settings::{Kind, SETTINGS, Setting};
pub use types::{Advertised, Config, Limits, Listen, Tls, TlsFiles};
pub use validate::ConfigError;

use std::fmt;

/// One configuration error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Where the value was written; absent for a setting that is missing everywhere.
    pub origin: Option<Origin>,
    /// The key of the setting.
    pub setting: String,
    /// The offending value, as written.
    pub value: Option<String>,
    /// The rule that it breaks.
    pub rule: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(origin) = &self.origin {
            write!(f, "{origin}: ")?;
        }
        f.write_str(&self.setting)?;
        if let Some(value) = &self.value {
            write!(f, " = {value:?}")?;
        }
        write!(f, ": {}", self.rule)
    }
}

/// Parses a duration such as `200ms`, `5s` or `1m30s`, for flags that are not node settings.
pub fn duration(text: &str) -> Result<std::time::Duration, String> {
    value::duration(&Raw::One(text.to_owned()))
}

/// Parses a path, expanding a leading `~/` to `home`.
pub fn path(text: &str, home: Option<&str>) -> Result<std::path::PathBuf, String> {
    value::path(&Raw::One(text.to_owned()), home)
}

#[cfg(test)]
mod tests;
