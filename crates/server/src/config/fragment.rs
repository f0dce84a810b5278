//! The unparsed settings of one source, each with its origin, and how sources are merged.

use std::collections::BTreeMap;
use std::fmt;

use super::Problem;
use super::settings::{SETTINGS, Setting};

/// The source of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The built-in default.
    Default,
    /// A line of a file.
    File {
        /// Name of the file.
        name: String,
        /// Line, counted from one.
        line: usize,
    },
    /// An environment variable.
    Env(String),
    /// A flag.
    Flag(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File { name, line } => write!(f, "{name}:{line}"),
            Self::Env(name) => f.write_str(name),
            Self::Flag(name) => write!(f, "--{name}"),
        }
    }
}

/// A value as written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Raw {
    /// A single value.
    One(String),
    /// A TOML array.
    Many(Vec<String>),
}

impl fmt::Display for Raw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::One(text) => f.write_str(text),
            Self::Many(texts) => f.write_str(&texts.join(",")),
        }
    }
}

/// A value and where it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sourced {
    /// As written.
    pub raw: Raw,
    /// Its source.
    pub origin: Origin,
}

/// The settings of one source: file, environment or flags.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fragment {
    pub(super) values: BTreeMap<&'static str, Sourced>,
    /// The value of `HOME`, for expanding `~` in paths.
    pub(super) home: Option<String>,
}

impl Fragment {
    /// The defaults from [`SETTINGS`].
    #[must_use]
    pub fn defaults() -> Self {
        let mut fragment = Self::default();
        for setting in SETTINGS {
            if let Some(text) = setting.default {
                fragment.put(setting, Raw::One(text.to_owned()), Origin::Default);
            }
        }
        fragment
    }

    /// Reads `TIDEGATE_*` variables. Unknown ones are ignored, because the CLI has variables with the same prefix.
    pub fn from_env(variables: impl IntoIterator<Item = (String, String)>) -> Self {
        let mut fragment = Self::default();
        let variables: BTreeMap<String, String> = variables.into_iter().collect();
        fragment.home = variables.get("HOME").cloned();
        for setting in SETTINGS {
            let name = setting.env();
            if let Some(text) = variables.get(&name) {
                fragment.put(setting, Raw::One(text.clone()), Origin::Env(name));
            }
        }
        fragment
    }

    /// Sets a value from a flag. Fails if there is no such setting.
    pub fn set_flag(&mut self, key: &str, text: impl Into<String>) -> Result<(), Problem> {
        let setting = Setting::find(key).ok_or_else(|| unknown(key, None))?;
        self.put(setting, Raw::One(text.into()), Origin::Flag(setting.flag()));
        Ok(())
    }

    pub(super) fn put(&mut self, setting: &Setting, raw: Raw, origin: Origin) {
        self.values.insert(setting.key, Sourced { raw, origin });
    }

    /// Merges two fragments; `later` takes precedence.
    #[must_use]
    pub fn merge(mut self, later: Self) -> Self {
        self.values.extend(later.values);
        self.home = later.home.or(self.home);
        self
    }

    /// The keys whose values differ in `later`.
    #[must_use]
    pub fn changed(&self, later: &Self) -> Vec<&'static str> {
        let raw = |fragment: &Self, key| fragment.get(key).map(|sourced| sourced.raw.clone());
        SETTINGS.iter().map(|setting| setting.key).filter(|key| raw(self, key) != raw(later, key)).collect()
    }

    /// The value of a setting, if it is set.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&Sourced> {
        self.values.get(key)
    }

    /// A violation of `rule` by the setting `key`, with its value and origin.
    pub(crate) fn problem(&self, key: &str, rule: String) -> Problem {
        let (origin, value) = self.get(key).map(|sourced| (sourced.origin.clone(), sourced.raw.to_string())).unzip();
        Problem { origin, setting: key.to_owned(), value, rule }
    }
}

/// The error for an unknown key, suggesting the closest known one.
pub(super) fn unknown(key: &str, origin: Option<Origin>) -> Problem {
    let nearest = SETTINGS
        .iter()
        .map(|setting| (strsim::damerau_levenshtein(setting.key, key), setting.key))
        .min()
        .filter(|(distance, nearest)| *distance <= nearest.len().div_ceil(3));
    let rule = match nearest {
        Some((_, nearest)) => format!("no such setting; did you mean {nearest}?"),
        None => "no such setting".to_owned(),
    };
    Problem { origin, setting: key.to_owned(), value: None, rule }
}
