//! Lenient version parsing. Only unambiguous forms are accepted, because a wrong guess could downgrade a device.

use super::{Version, VersionScheme, VersionText};

/// Strips surrounding whitespace, control characters and quotes, and a `v` before the first digit.
#[must_use]
#[inline]
pub fn bare(text: &str) -> &str {
    let bytes = text.as_bytes();
    // Fast path: every decision calls this, and most versions need no stripping.
    let is_bare = bytes.first().is_some_and(u8::is_ascii_digit) && bytes.last().is_some_and(u8::is_ascii_alphanumeric);
    if is_bare { text } else { strip_decoration(text) }
}

fn strip_decoration(text: &str) -> &str {
    let is_blank = |c: char| c.is_whitespace() || c.is_control() || c == '\u{feff}';
    let text = text.trim_matches(is_blank);
    let within = |quote: char| text.strip_prefix(quote)?.strip_suffix(quote);
    let text = within('"').or_else(|| within('\'')).map_or(text, |text| text.trim_matches(is_blank));
    text.strip_prefix(['v', 'V']).filter(|rest| rest.starts_with(|c: char| c.is_ascii_digit())).unwrap_or(text)
}

impl Version {
    /// As [`Version::parse`], but accepts every unambiguous form: `v2.0.0`, ` 2.0 `, `2` and `2.0.0.0` are all 2.0.0. A space
    /// before build metadata is a URL-decoded `+`. `None` if the text is invalid or ambiguous.
    #[must_use]
    pub fn read(scheme: VersionScheme, text: &str) -> Option<Self> {
        Self::parse(scheme, text).ok().or_else(|| Self::parse(scheme, &normalize(scheme, text)?).ok())
    }
}

impl VersionText {
    /// Normalizes the version for `scheme`, leaving valid text unchanged. `None` if it cannot be parsed.
    #[must_use]
    pub fn normalized(&self, scheme: VersionScheme) -> Option<Self> {
        if Version::parse(scheme, self.as_str()).is_ok() {
            return Some(self.clone());
        }
        let text = normalize(scheme, self.as_str())?;
        Version::parse(scheme, &text).ok()?;
        Self::new(&text).ok()
    }
}

/// Rewrites the text in the scheme's form. [`Version::parse`] still has to validate it.
fn normalize(scheme: VersionScheme, text: &str) -> Option<String> {
    let text = bare(text);
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (numbers, rest) = text.split_at(end);
    let places = match scheme {
        VersionScheme::Dotted => return Some(text.to_owned()),
        VersionScheme::SemVer => 3,
        VersionScheme::Integer => 1,
    };
    let mut parts: Vec<&str> = numbers.split('.').collect();
    if parts.contains(&"") || parts.iter().skip(places).any(|part| part.bytes().any(|digit| digit != b'0')) {
        return None;
    }
    parts.resize(places, "0");
    let without_zeros = |part: &str| {
        if part.bytes().all(|digit| digit == b'0') { "0".to_owned() } else { part.trim_start_matches('0').to_owned() }
    };
    let numbers = parts.into_iter().map(without_zeros).collect::<Vec<_>>().join(".");
    Some(numbers + &rest.replacen(' ', "+", 1))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[track_caller]
    fn reads(scheme: VersionScheme, text: &str, normalize: &str) {
        let read = Version::read(scheme, text);
        assert!(read.is_some() && read == Version::parse(scheme, normalize).ok(), "{text:?} is {read:?}, not {normalize}");
    }

    #[test]
    fn forms_with_one_meaning_are_read_under_every_scheme() {
        for around in ["", " ", "\t", "\u{a0}", "\r\n", "\u{feff}", "\0", "\"", "'"] {
            for v in ["", "v", "V"] {
                reads(VersionScheme::SemVer, &format!("{around}{v}2.1.0-rc.1{around}"), "2.1.0-rc.1");
                reads(VersionScheme::Dotted, &format!("{around}{v}15.04{around}"), "15.4");
                reads(VersionScheme::Integer, &format!("{around}{v}42{around}"), "42");
            }
        }
        for (text, normalize) in [
            ("2", "2.0.0"),
            ("2.1", "2.1.0"),
            ("2.0.0.0", "2.0.0"),
            ("2024.01.05", "2024.1.5"),
            ("2.1-beta.2", "2.1.0-beta.2"),
            ("2.1+5", "2.1.0"),
            ("1.0.0 build5", "1.0.0"),
            ("1.0.0-rc.1 build5", "1.0.0-rc.1"),
        ] {
            reads(VersionScheme::SemVer, text, normalize);
        }
        reads(VersionScheme::Integer, "7.0", "7");
        reads(VersionScheme::Integer, "007", "7");
    }

    #[test]
    fn invalid_and_ambiguous_versions_are_rejected() {
        let semantic =
            ["", " ", "v", "banana", "vv1", "v 1", "1.", ".1", "1..2", "1.2.3.4", "1,2", "1.2.x", "1.0.0 build 5", "1.0.0 a+b"];
        let whole = ["7.1", "7-rc.1", "7 build5", "-7", "+7", "18446744073709551616"];
        let dotted = ["1.2-rc.1", "1.2 build5", "1.2+5", "1..2"];
        for (scheme, texts) in
            [(VersionScheme::SemVer, &semantic[..]), (VersionScheme::Integer, &whole[..]), (VersionScheme::Dotted, &dotted[..])]
        {
            for text in texts {
                assert!(Version::read(scheme, text).is_none(), "{text:?} {scheme:?}");
            }
        }
    }

    #[test]
    fn a_version_that_has_its_form_keeps_its_text() {
        let form = |scheme, text: &str| VersionText::new(text).unwrap().normalized(scheme).map(|text| text.to_string());
        assert_eq!(form(VersionScheme::SemVer, "1.0.0+007").as_deref(), Some("1.0.0+007"));
        assert_eq!(form(VersionScheme::Dotted, "15.04").as_deref(), Some("15.04"));
        assert_eq!(form(VersionScheme::SemVer, "v1.2").as_deref(), Some("1.2.0"));
        assert_eq!(form(VersionScheme::Integer, "v7").as_deref(), Some("7"));
        assert_eq!(form(VersionScheme::SemVer, "one"), None);
    }
}
