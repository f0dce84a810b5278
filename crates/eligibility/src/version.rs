//! Borrowed versions, so that parsing a request allocates nothing unless a natural version has a suffix. A property test shows that they agree with `Version::read`.

use std::cell::OnceCell;
use std::cmp::Ordering;

use semver::{Comparator, Op};
use tidegate_model::version::{DottedVersion, bare};
use tidegate_model::{Scheme, Version, VersionRequirement, VersionScheme};

/// A semantic version without its build metadata, which does not affect precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Semantic<'a> {
    core: [u64; 3],
    pre: &'a str,
}

/// A version of any scheme.
#[derive(Clone, Copy, Debug)]
pub(crate) enum VersionRef<'a> {
    Semantic(Semantic<'a>),
    Dotted(&'a DottedVersion),
    Integer(u64),
}

/// Whether the version that a device reports is above `other`. Both are read as in a decision; false if one is unreadable.
#[must_use]
pub fn is_newer(scheme: VersionScheme, reported: &str, other: &str) -> bool {
    let scheme = Scheme::from(scheme);
    let cells = (OnceCell::new(), OnceCell::new());
    let read = |text, cell| VersionRef::read(scheme, self::reported(Some(crate::spelling::trimmed(text)))?, cell);
    read(other, &cells.0).zip(read(reported, &cells.1)).is_some_and(|(other, reported)| other.is_below(&reported))
}

impl<'a> VersionRef<'a> {
    /// Parses the output of [`reported`]; `None` if it is invalid or ambiguous. What cannot be borrowed is stored in the empty cell
    /// `owned`, to keep this type small.
    pub(crate) fn read(scheme: Scheme, text: &'a str, owned: &'a OnceCell<Version>) -> Option<Self> {
        if text.len() > tidegate_model::limits::VERSION_BYTES_MAX {
            return None;
        }
        match scheme {
            Scheme::Natural => match numbers(text) {
                Some((core, "")) => Some(Self::Semantic(Semantic { core, pre: "" })),
                _ => scheme.read(text).map(|read| Self::of(owned.get_or_init(|| read))),
            },
            Scheme::SemVer => Semantic::read(text).map(Self::Semantic),
            Scheme::Dotted => DottedVersion::read(text).map(|read| Self::of(owned.get_or_init(|| Version::Dotted(read)))),
            Scheme::Integer => numbers(text).and_then(|read| match read {
                ([number, 0, 0], "") => Some(Self::Integer(number)),
                _ => None,
            }),
        }
    }

    /// Borrows a parsed version.
    pub(crate) fn of(version: &'a Version) -> Self {
        match version {
            Version::SemVer(v) => Self::Semantic(Semantic { core: [v.major, v.minor, v.patch], pre: v.pre.as_str() }),
            Version::Dotted(v) => Self::Dotted(v),
            Version::Integer(v) => Self::Integer(*v),
        }
    }

    /// Order of precedence; `None` between schemes.
    pub(crate) fn precedence(&self, other: &VersionRef<'_>) -> Option<Ordering> {
        match (self, other) {
            (Self::Semantic(a), VersionRef::Semantic(b)) => Some(a.cmp(b)),
            (Self::Dotted(a), VersionRef::Dotted(b)) => Some(a.cmp(b)),
            (Self::Integer(a), VersionRef::Integer(b)) => Some(a.cmp(b)),
            _ => None,
        }
    }

    /// True if this version is known to come before `other`.
    pub(crate) fn is_below(&self, other: &VersionRef<'_>) -> bool {
        self.precedence(other) == Some(Ordering::Less)
    }

    /// True if the requirement accepts this version.
    pub(crate) fn satisfies(&self, requirement: &VersionRequirement) -> bool {
        match (requirement, self) {
            (VersionRequirement::SemVer(requirement), Self::Semantic(version)) => version.satisfies(&requirement.comparators),
            (VersionRequirement::Numeric(_), Self::Dotted(version)) => requirement.accepts(&Version::Dotted(**version)),
            (VersionRequirement::Numeric(_), Self::Integer(version)) => requirement.accepts(&Version::Integer(*version)),
            _ => false,
        }
    }
}

/// The reported version without decoration; `None` if that leaves nothing.
pub(crate) fn reported(version: Option<&str>) -> Option<&str> {
    version.map(bare).filter(|text| !text.is_empty())
}

/// Whether a version is only numbers. Its place in the order then identifies it.
pub(crate) fn is_plain(text: &str) -> bool {
    numbers(text).is_some_and(|(_, rest)| rest.is_empty())
}

/// The greater of two versions; one that is unknown does not count.
pub(crate) fn greater<'a>(a: Option<VersionRef<'a>>, b: Option<VersionRef<'a>>) -> Option<VersionRef<'a>> {
    match (a, b) {
        (Some(a), Some(b)) => Some(if a.is_below(&b) { b } else { a }),
        (a, b) => a.or(b),
    }
}

impl<'a> Semantic<'a> {
    fn read(text: &'a str) -> Option<Self> {
        let (core, rest) = numbers(text)?;
        if rest.is_empty() {
            return Some(Self { core, pre: "" });
        }
        // An unescaped `+` in a URL arrives as a space.
        let (rest, build) = split_at(rest, |byte| matches!(byte, b'+' | b' '));
        let pre = if rest.is_empty() { None } else { Some(rest.strip_prefix('-')?) };
        if !pre.is_none_or(|pre| are_identifiers(pre, true)) || !build.is_none_or(|build| are_identifiers(build, false)) {
            return None;
        }
        Some(Self { core, pre: pre.unwrap_or_default() })
    }

    /// By precedence alone; see [`VersionRequirement`].
    fn satisfies(&self, comparators: &[Comparator]) -> bool {
        comparators.iter().all(|comparator| self.meets(comparator))
    }

    fn meets(&self, comparator: &Comparator) -> bool {
        let [major, minor, patch] = self.core;
        let core = [comparator.major, comparator.minor.unwrap_or(0), comparator.patch.unwrap_or(0)];
        let order = self.cmp(&Semantic { core, pre: comparator.pre.as_str() });
        // Compare only the components that the comparator gives, ignoring pre-releases.
        let line = major
            .cmp(&comparator.major)
            .then(comparator.minor.map_or(Ordering::Equal, |named| minor.cmp(&named)))
            .then(comparator.patch.map_or(Ordering::Equal, |named| patch.cmp(&named)));
        let of_version_or_line = if comparator.patch.is_some() { order } else { line };
        match comparator.op {
            Op::Exact | Op::Wildcard => of_version_or_line.is_eq() && order.is_ge(),
            Op::Greater => of_version_or_line.is_gt(),
            Op::GreaterEq => order.is_ge(),
            Op::Less => order.is_lt(),
            Op::LessEq => of_version_or_line.is_le(),
            Op::Tilde => order.is_ge() && major == comparator.major && comparator.minor.is_none_or(|named| minor == named),
            Op::Caret => order.is_ge() && self.is_compatible_with(comparator),
            _ => false,
        }
    }

    /// Cargo's caret: nothing left of the first number above zero may change, and nothing may go down.
    fn is_compatible_with(&self, comparator: &Comparator) -> bool {
        let [major, minor, patch] = self.core;
        let Some(named_minor) = comparator.minor else { return major == comparator.major };
        if major != comparator.major {
            return false;
        }
        if comparator.major > 0 {
            return minor >= named_minor;
        }
        minor == named_minor && (named_minor > 0 || comparator.patch.is_none_or(|named| patch == named))
    }
}

impl PartialOrd for Semantic<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Semantic<'_> {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        let ([major, minor, patch], [other_major, other_minor, other_patch]) = (self.core, other.core);
        let numbers = major.cmp(&other_major).then(minor.cmp(&other_minor)).then(patch.cmp(&other_patch));
        // Neither is a pre-release, mostly.
        if numbers.is_ne() || self.pre.is_empty() && other.pre.is_empty() {
            return numbers;
        }
        compare_pre_releases(self.pre, other.pre)
    }
}

/// Splits at the first matching ASCII byte. A plain scan is fastest for short strings.
fn split_at(text: &str, is_mark: impl Fn(u8) -> bool) -> (&str, Option<&str>) {
    match text.bytes().position(is_mark) {
        Some(at) => (&text[..at], Some(&text[at + 1..])),
        None => (text, None),
    }
}

/// Parses the leading dotted numbers and returns the rest. Missing components are 0; any after the third must be 0.
#[inline]
fn numbers(text: &str) -> Option<([u64; 3], &str)> {
    let bytes = text.as_bytes();
    let digit = |at: usize| bytes.get(at).map(|byte| byte.wrapping_sub(b'0')).filter(|digit| *digit <= 9);
    let mut numbers = [0_u64; 3];
    let (mut at, mut place) = (0, 0);
    loop {
        let mut number = u64::from(digit(at)?);
        at += 1;
        while let Some(digit) = digit(at) {
            number = number.checked_mul(10)?.checked_add(u64::from(digit))?;
            at += 1;
        }
        match numbers.get_mut(place) {
            Some(there) => *there = number,
            None if number == 0 => {}
            None => return None,
        }
        if bytes.get(at) != Some(&b'.') {
            return Some((numbers, &text[at..]));
        }
        (at, place) = (at + 1, place + 1);
    }
}

/// True for identifiers joined by dots; numeric ones of a pre-release have no leading zeros.
fn are_identifiers(text: &str, is_pre_release: bool) -> bool {
    text.split('.').all(|part| {
        let is_numeric = part.bytes().all(|b| b.is_ascii_digit());
        !part.is_empty()
            && part.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
            && !(is_pre_release && is_numeric && part.len() > 1 && part.starts_with('0'))
    })
}

/// Precedence of pre-releases; none at all is the greatest.
fn compare_pre_releases(a: &str, b: &str) -> Ordering {
    a.is_empty().cmp(&b.is_empty()).then_with(|| a.split('.').map(identifier_rank).cmp(b.split('.').map(identifier_rank)))
}

/// Numbers by value and before words; words by bytes.
fn identifier_rank(text: &str) -> (usize, &str) {
    (if text.bytes().all(|byte| byte.is_ascii_digit()) { text.len() } else { usize::MAX }, text)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn versions() -> impl Strategy<Value = String> {
        prop_oneof![
            8 => "[0-3]\\.[0-3]\\.[0-3](-(rc|alpha|0|12|a-long-pre-release|01)(\\.(1|x|10)){0,2})?(\\+(b|01|long-build-data))?",
            1 => "[0-9.+-]{0,12}",
            2 => "[0-2](\\.0?[0-2]){0,4}",
            2 => "[ \"]?[vV]?[0-2](\\.[0-2]){0,4}(-(rc|0|01)(\\.1)?)?([+ ](b|01)){0,2}[ \"]?",
            1 => Just("18446744073709551616.0.0".to_owned()),
        ]
    }

    fn requirements() -> impl Strategy<Value = String> {
        let comparator = "(=|>|>=|<|<=|~|\\^|)[0-2](\\.[0-2](\\.[0-2](-(rc|alpha|a-long-pre-release)(\\.1)?)?)?)?";
        proptest::collection::vec(comparator, 1..4).prop_map(|parts| parts.join(", "))
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(4_000))]

        /// Reading, ordering and matching agree with the model's versions, however they are written.
        #[test]
        fn agrees_with_the_model(a in versions(), b in versions(), requirement in requirements()) {
            for scheme in Scheme::ALL {
                let (read_a, read_b) = (scheme.read(&a), scheme.read(&b));
                let (kept_a, kept_b) = (OnceCell::new(), OnceCell::new());
                let (ours_a, ours_b) = (VersionRef::read(scheme, bare(&a), &kept_a), VersionRef::read(scheme, bare(&b), &kept_b));
                prop_assert_eq!(read_a.is_some(), ours_a.is_some(), "{} {:?}", a, scheme);
                if let (Some(a), Some(b), Some(ours_a), Some(ours_b)) = (&read_a, &read_b, ours_a, ours_b) {
                    prop_assert_eq!(a.precedence(b), ours_a.precedence(&ours_b));
                    prop_assert_eq!(a.precedence(b), VersionRef::of(a).precedence(&ours_b));
                }
                if let (Ok(requirement), Some(a), Some(ours)) = (scheme.requirement(&requirement), &read_a, ours_a) {
                    prop_assert_eq!(requirement.accepts(a), ours.satisfies(&requirement), "{:?} {:?}", requirement, a);
                }
            }
        }
    }

    #[test]
    fn the_greater_of_two_is_never_the_unknown() {
        let unused = OnceCell::new();
        let read = |text| VersionRef::read(Scheme::Integer, bare(text), &unused);
        assert!(greater(read("1"), read("2")).unwrap().precedence(&read("2").unwrap()).unwrap().is_eq());
        assert!(greater(None, read("x")).is_none());
        assert!(greater(read("x"), read("1")).is_some());
    }
}
