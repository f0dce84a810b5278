//! Reads and compares the versions of a product, under every scheme.

use super::{Version, VersionRequirement, VersionScheme, VersionText, bare, natural};
use crate::{BundleId, Created, Invalid, named_enum};

named_enum! {
    /// Every [`VersionScheme`], and the one that is newer than that released type.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    pub enum Scheme {
        /// Any text, stored as it was written. Numbers sort as people read them, and the rest in publication order.
        Natural = "natural",
        /// [`VersionScheme::SemVer`].
        #[default]
        SemVer = "semver",
        /// [`VersionScheme::Dotted`].
        Dotted = "dotted",
        /// [`VersionScheme::Integer`].
        Integer = "integer",
    }
}

impl From<VersionScheme> for Scheme {
    fn from(scheme: VersionScheme) -> Self {
        match scheme {
            VersionScheme::SemVer => Self::SemVer,
            VersionScheme::Dotted => Self::Dotted,
            VersionScheme::Integer => Self::Integer,
        }
    }
}

impl Scheme {
    /// The scheme that released programs see.
    #[must_use]
    pub const fn released(self) -> VersionScheme {
        match self {
            Self::Natural | Self::SemVer => VersionScheme::SemVer,
            Self::Dotted => VersionScheme::Dotted,
            Self::Integer => VersionScheme::Integer,
        }
    }

    /// The place of a stored version in the order; `None` if its text gives it none.
    #[must_use]
    pub fn version(self, text: &str) -> Option<Version> {
        if self == Self::Natural { self.read(text) } else { Version::parse(self.released(), text).ok() }
    }

    /// The same for a version that a device reports or a person types.
    #[must_use]
    pub fn read(self, text: &str) -> Option<Version> {
        match self {
            Self::Natural => natural::key(text).map(|key| Version::SemVer(key.order)),
            _ => Version::read(self.released(), text),
        }
    }

    /// The text to store; `None` if the scheme has no such version.
    #[must_use]
    pub fn normalize(self, text: &VersionText) -> Option<VersionText> {
        if self == Self::Natural { Some(text.clone()) } else { text.normalized(self.released()) }
    }

    /// Reads a requirement.
    ///
    /// # Errors
    /// It is malformed.
    pub fn requirement(self, text: &str) -> Result<VersionRequirement, Invalid> {
        let rewritten = (self == Self::Natural).then(|| natural::requirement(text)).flatten();
        VersionRequirement::parse(self.released(), rewritten.as_deref().unwrap_or(text))
    }

    /// Whether the text alone gives the version a place that no other version has. A commit hash, for example, does not.
    #[must_use]
    pub fn is_exact(self, text: &str) -> bool {
        self != Self::Natural || natural::key(text).is_some_and(|key| key.is_exact)
    }

    /// Whether both are spellings of one version.
    #[must_use]
    pub fn is_same(self, one: &str, other: &str) -> bool {
        bare(one) == bare(other)
            || self.is_exact(one) && self.is_exact(other) && self.read(one).is_some_and(|one| Some(one) == self.read(other))
    }

    /// Whether the first version is known to be above the second. Both may be as a device reports them.
    #[must_use]
    pub fn is_above(self, one: &str, other: &str) -> bool {
        self.read(other).zip(self.read(one)).is_some_and(|(other, one)| other.is_below(&one))
    }

    /// Whether the first software is older than the second. Each is a version and the creation of its bundle.
    #[must_use]
    pub fn precedes(self, one: (&str, Created), other: (&str, Created)) -> bool {
        let order = self.version(one.0).zip(self.version(other.0)).and_then(|(one, other)| one.precedence(&other));
        match order.filter(|order| order.is_ne()) {
            Some(order) => order.is_lt(),
            None => self == Self::Natural && !self.is_same(one.0, other.0) && one.1 < other.1,
        }
    }

    /// The version as a part of an ID. Spellings of a plain number share it.
    #[must_use]
    pub fn id_part(self, version: &VersionText) -> String {
        if self != Self::Natural {
            return version.to_string();
        }
        let is_allowed = |letter: char| letter != '@' && BundleId::is_valid(&format!("0{letter}"));
        let plain = version.normalized(VersionScheme::SemVer).unwrap_or_else(|| version.clone());
        plain.as_str().chars().map(|letter| if is_allowed(letter) { letter } else { '_' }).collect()
    }
}
