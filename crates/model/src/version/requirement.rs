//! Requirements on versions.

use std::cmp::Ordering;

use semver::{BuildMetadata, Op};

use super::{DottedVersion, Version, VersionScheme, parse_number};
use crate::invalid::Invalid;
use crate::limits;

/// Comma-separated comparators, all of which must hold.
///
/// Semantic versions use Cargo's syntax (a bare version means `^`) but compare by precedence alone: `<2.1.0` accepts
/// 2.1.0-beta.1, and `>=2.0.0` rejects 2.0.0-beta.1. An implied upper bound excludes its own pre-releases: `^1.2`, `~1`, `=1` and
/// `<=1` reject 2.0.0-beta.1. Dotted and integer versions support `=` (the default), `>`, `>=`, `<` and `<=`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VersionRequirement {
    /// Comparators over semantic versions.
    SemVer(semver::VersionReq),
    /// Comparators over dotted or whole numbers, the latter as one part.
    Numeric(Vec<(Comparator, DottedVersion)>),
}

/// A comparator over numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparator {
    /// `=`
    Equal,
    /// `>`
    Above,
    /// `>=`
    AtLeast,
    /// `<`
    Below,
    /// `<=`
    AtMost,
}

impl Comparator {
    fn accepts(self, order: Ordering) -> bool {
        match self {
            Self::Equal => order.is_eq(),
            Self::Above => order.is_gt(),
            Self::AtLeast => order.is_ge(),
            Self::Below => order.is_lt(),
            Self::AtMost => order.is_le(),
        }
    }

    /// Splits the operator off `text`.
    fn split(text: &str) -> (Self, &str) {
        let operators = [(">=", Self::AtLeast), ("<=", Self::AtMost), (">", Self::Above), ("<", Self::Below), ("=", Self::Equal)];
        operators
            .into_iter()
            .find_map(|(sign, op)| text.strip_prefix(sign).map(|rest| (op, rest.trim())))
            .unwrap_or((Self::Equal, text))
    }
}

impl VersionRequirement {
    /// Reads a requirement for versions of `scheme`.
    ///
    /// # Errors
    /// [`Invalid`] if it is malformed.
    pub fn parse(scheme: VersionScheme, text: &str) -> Result<Self, Invalid> {
        let invalid = || Invalid::new("version_requirement", text, "must be comparators joined by commas, such as >=1.2, <3");
        if text.is_empty() || text.len() > limits::VERSION_REQUIREMENT_BYTES_MAX {
            return Err(invalid());
        }
        if scheme == VersionScheme::SemVer {
            return semver::VersionReq::parse(text).map(Self::SemVer).map_err(|_| invalid());
        }
        let mut comparators = Vec::new();
        for part in text.split(',') {
            let (comparator, number) = Comparator::split(part.trim());
            if scheme == VersionScheme::Integer && parse_number(number).is_none() {
                return Err(invalid());
            }
            comparators.push((comparator, DottedVersion::parse(number).map_err(|_| invalid())?));
        }
        Ok(Self::Numeric(comparators))
    }

    /// True if `version` satisfies every comparator. A version of another scheme satisfies none.
    #[must_use]
    pub fn accepts(&self, version: &Version) -> bool {
        match (self, version) {
            (Self::SemVer(requirement), Version::SemVer(version)) => {
                requirement.comparators.iter().all(|comparator| is_within(comparator, version))
            }
            (Self::Numeric(comparators), Version::Dotted(version)) => {
                comparators.iter().all(|(comparator, bound)| comparator.accepts(version.cmp(bound)))
            }
            (Self::Numeric(comparators), Version::Integer(number)) => {
                comparators.iter().all(|(comparator, bound)| comparator.accepts(number.cmp(&bound.parts[0])))
            }
            _ => false,
        }
    }
}

/// Whether a version is in the comparator's range. An implied upper bound excludes its own pre-releases.
fn is_within(comparator: &semver::Comparator, version: &semver::Version) -> bool {
    let semver::Comparator { op, major, minor, patch, pre } = comparator;
    let start = (*major, minor.unwrap_or(0), patch.unwrap_or(0));
    let named = semver::Version { major: start.0, minor: start.1, patch: start.2, pre: pre.clone(), build: BuildMetadata::EMPTY };
    let order = version.cmp_precedence(&named);
    // `None` on overflow: unbounded.
    let after_major = major.checked_add(1).map(|major| (major, 0, 0));
    let after_minor = start.1.checked_add(1).map_or(after_major, |minor| Some((start.0, minor, 0)));
    let after_patch = start.2.checked_add(1).map_or(after_minor, |patch| Some((start.0, start.1, patch)));
    let is_before = |end: Option<(u64, u64, u64)>| end.is_none_or(|end| (version.major, version.minor, version.patch) < end);
    // The upper bound of all versions with the given prefix.
    let after_line = if minor.is_none() { after_major } else { after_minor };
    let has_patch = patch.is_some();
    match op {
        Op::Exact | Op::Wildcard if has_patch => order.is_eq(),
        Op::Exact | Op::Wildcard => order.is_ge() && is_before(after_line),
        Op::Greater if has_patch => order.is_gt(),
        Op::Greater => !is_before(after_line),
        Op::GreaterEq => order.is_ge(),
        Op::Less => order.is_lt(),
        Op::LessEq if has_patch => order.is_le(),
        Op::LessEq => is_before(after_line),
        Op::Tilde => order.is_ge() && is_before(after_line),
        Op::Caret => {
            let end = match (start, minor, patch) {
                ((1.., _, _), _, _) | (_, None, _) => after_major,
                ((0, 1.., _), _, _) | (_, _, None) => after_minor,
                ((0, 0, _), Some(_), Some(_)) => after_patch,
            };
            order.is_ge() && is_before(end)
        }
        // `Op` is non-exhaustive; unknown operators match nothing.
        _ => false,
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn requirements_combine_comparators() {
        let accepts = |scheme, requirement, version| {
            VersionRequirement::parse(scheme, requirement).unwrap().accepts(&Version::parse(scheme, version).unwrap())
        };
        assert!(accepts(VersionScheme::SemVer, ">=1.2, <3", "2.9.9"));
        assert!(!accepts(VersionScheme::SemVer, ">=1.2, <3", "3.0.0"));
        assert!(accepts(VersionScheme::SemVer, "1.2", "1.9.0"), "Cargo's caret");
        assert!(accepts(VersionScheme::Dotted, ">=1.2, <3", "2"));
        assert!(!accepts(VersionScheme::Dotted, "<33.20210104.3.1", "33.20210104.3.1"));
        assert!(accepts(VersionScheme::Integer, ">6", "7"));
        for bad in ["", "abc", ">=", ">1,,<2"] {
            assert!(VersionRequirement::parse(VersionScheme::Dotted, bad).is_err(), "{bad:?}");
        }
    }

    /// As `Version.match?` of Elixir and Sparkle compare them.
    #[test]
    fn pre_releases_compare_by_precedence() {
        let accepts = |requirement, version| {
            let version = Version::parse(VersionScheme::SemVer, version).unwrap();
            VersionRequirement::parse(VersionScheme::SemVer, requirement).unwrap().accepts(&version)
        };
        for (requirement, accepted, refused) in [
            ("<2.1.0", &["2.0.0-beta.1", "2.1.0-beta.1", "1.0.0"][..], &["2.1.0", "2.1.1-a"][..]),
            ("<2.1", &["2.0.0-beta.1", "2.1.0-beta.1"], &["2.1.0"]),
            ("<=2.1.0", &["2.1.0-beta.1", "2.1.0"], &["2.1.1-a"]),
            ("<=2.1", &["2.1.0-beta.1", "2.1.7"], &["2.2.0-a", "2.2.0"]),
            (">=2.0.0", &["2.0.0", "2.0.1-a", "3.0.0-a"], &["2.0.0-beta.1"]),
            (">=2.0.0-beta.1", &["2.0.0-beta.1", "2.0.0-rc.1", "2.0.0"], &["2.0.0-alpha"]),
            (">2.0.0", &["2.0.1-a"], &["2.0.0", "2.0.0-a"]),
            (">2", &["3.0.0-a", "3.0.0"], &["2.9.9"]),
            ("^1.2", &["1.2.0", "1.9.0-beta.1"], &["1.2.0-a", "2.0.0-beta.1", "2.0.0"]),
            ("^0.2.3", &["0.2.3", "0.2.9-a"], &["0.2.3-a", "0.3.0-a"]),
            ("^0.0.3", &["0.0.3"], &["0.0.3-a", "0.0.4-a"]),
            ("~1.2.3", &["1.2.4-a"], &["1.2.3-a", "1.3.0-a"]),
            ("~1", &["1.9.0-a"], &["2.0.0-a"]),
            ("=1.2", &["1.2.0", "1.2.1-a"], &["1.2.0-a", "1.3.0-a"]),
            ("1.*", &["1.0.0", "1.9.0-a"], &["1.0.0-a", "2.0.0-a"]),
            ("=1.2.3-a", &["1.2.3-a"], &["1.2.3", "1.2.3-b"]),
            ("*", &["1.0.0-a", "0.0.0"], &[]),
            (">=1.0.0, <2.0.0", &["1.0.0", "2.0.0-a"], &["1.0.0-a", "2.0.0"]),
        ] {
            accepted.iter().for_each(|version| assert!(accepts(requirement, version), "{requirement} and {version}"));
            refused.iter().for_each(|version| assert!(!accepts(requirement, version), "{requirement} and not {version}"));
        }
    }
}
