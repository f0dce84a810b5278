//! Orders versions as people read them, by mapping each to a semantic version that sorts in the same place.
//!
//! Plain semantic versions map to themselves, so requirements keep their meaning. A build after a version, such as `1.2.0-r9`, maps to
//! one of the lowest pre-releases of the next patch: `1.2.1-0.9`. The keys are replicated state in effect: changing one reorders
//! existing releases.

use super::bare;
use crate::limits::VERSION_BYTES_MAX;

/// Words that may stand before the first number. Longer ones come first.
const PREFIXES: [&str; 7] = ["version", "release", "build", "rev", "r", "b", "v"];
/// Words that mark a build after a version. All others mark a pre-release.
const LATER: [&str; 14] = ["r", "rev", "p", "pl", "patch", "post", "build", "hotfix", "hf", "fix", "sp", "u", "update", "git"];
/// Words that stand before a commit hash.
const BEFORE_HASH: [&str; 4] = ["sha", "commit", "autoinc", "gitautoinc"];
/// A `+` in a URL arrives as a space.
const SEPARATORS: [char; 6] = ['.', '-', '_', '+', ' ', '~'];
/// Git abbreviates a hash to this length, and no common format of a date has it.
const HASH_DIGITS: usize = 7;

/// The place of a version.
pub(super) struct Key {
    pub(super) order: semver::Version,
    /// False if a part has no order and was left out.
    pub(super) is_exact: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Token<'t> {
    Number(u64),
    Word(&'t str),
    /// A commit hash or the mark of a dirty tree.
    Unordered,
    Separator(char),
}

/// `None` if the version does not begin with a number, or has other characters than letters, digits and separators.
pub(super) fn key(text: &str) -> Option<Key> {
    let text = Some(bare(text)).filter(|text| text.len() <= VERSION_BYTES_MAX)?.to_ascii_lowercase();
    let tokens = tokens(&text)?;
    let mut rest = match &tokens[..] {
        [Token::Word(word), Token::Separator(_), rest @ ..] | [Token::Word(word), rest @ ..] if PREFIXES.contains(word) => rest,
        all => all,
    };
    let mut numbers = Vec::new();
    while let [Token::Number(number), after @ ..] = rest {
        numbers.push(*number);
        rest = after;
        let [Token::Separator('.'), Token::Number(_), ..] = after else { break };
        rest = &after[1..];
    }
    numbers.first()?;
    numbers.resize(numbers.iter().rposition(|number| *number > 0).map_or(0, |last| last + 1).max(3), 0);
    let (is_later, mut suffix, is_exact) = suffix(rest);
    let mut extra = numbers.split_off(3);
    if is_later || !extra.is_empty() {
        // 1.2.3.4-rc1 sorts after everything that begins with 1.2.3.3.
        if let Some(last) = extra.last_mut().filter(|_| !is_later && !suffix.is_empty()) {
            *last -= 1;
            suffix.insert(0, "zz".to_owned());
        }
        numbers[2] = numbers[2].checked_add(1)?;
        suffix.splice(0..0, [0].iter().chain(&extra).map(u64::to_string));
    }
    let pre = semver::Prerelease::new(&suffix.join(".")).ok()?;
    Some(Key { order: semver::Version { pre, ..semver::Version::new(numbers[0], numbers[1], numbers[2]) }, is_exact })
}

/// Whether the suffix marks a later build, its identifiers, and whether they are all of it.
fn suffix(tokens: &[Token<'_>]) -> (bool, Vec<String>, bool) {
    let is_metadata = matches!(tokens.first(), Some(Token::Separator('+' | ' ')));
    let mut parts = Vec::from_iter(tokens.iter().copied().filter(|token| !matches!(token, Token::Separator(_))));
    let is_exact = !parts.contains(&Token::Unordered);
    let is_later = match (tokens, &parts[..]) {
        ([Token::Separator('~'), ..], _) => false,
        // As in OpenSSL's 1.1.1a.
        ([Token::Word(letter)], _) if letter.len() == 1 => true,
        // `git describe`
        (_, [Token::Number(_), Token::Unordered, ..]) => true,
        (_, [Token::Word(word), ..]) if LATER.contains(word) => {
            parts.remove(0);
            true
        }
        _ => is_metadata,
    };
    if is_metadata && !parts.iter().any(|part| matches!(part, Token::Number(_))) {
        return (false, Vec::new(), false);
    }
    let identifier = |part: &Token<'_>| match part {
        Token::Number(number) => Some(number.to_string()),
        Token::Word(word) => Some((*word).to_owned()),
        Token::Unordered | Token::Separator(_) => None,
    };
    (is_later, parts.iter().filter_map(identifier).collect(), is_exact)
}

fn tokens(text: &str) -> Option<Vec<Token<'_>>> {
    let (mut tokens, mut is_suffix, mut expects_hash) = (Vec::new(), false, false);
    for piece in text.split_inclusive(SEPARATORS) {
        let mut word = piece.trim_end_matches(SEPARATORS);
        let separator = piece[word.len()..].chars().next();
        let is_hex = |word: &str| word.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_number = word.bytes().all(|byte| byte.is_ascii_digit());
        let is_hash = word.strip_prefix('g').is_some_and(|hash| hash.len() >= 4 && is_hex(hash))
            || is_hex(word) && if is_number { is_suffix && word.len() == HASH_DIGITS } else { word.len() >= HASH_DIGITS };
        if is_hash || word == "dirty" || std::mem::replace(&mut expects_hash, BEFORE_HASH.contains(&word)) || expects_hash {
            tokens.push(Token::Unordered);
            word = "";
        }
        while let Some(first) = word.chars().next() {
            let is_same_class =
                |letter: char| letter.is_ascii_alphanumeric() && letter.is_ascii_digit() == first.is_ascii_digit();
            let run;
            (run, word) = word.split_at(word.find(|letter| !is_same_class(letter)).unwrap_or(word.len()));
            tokens.push(match first {
                '0'..='9' => Token::Number(run.parse().ok()?),
                'a'..='z' => Token::Word(run),
                _ => return None,
            });
        }
        is_suffix |= separator != Some('.') && tokens.iter().any(|token| matches!(token, Token::Number(_)));
        tokens.extend(separator.map(Token::Separator));
    }
    Some(tokens)
}

/// The requirement with keys in place of its versions. Partial versions and wildcards stay, because they stand for ranges.
pub(super) fn requirement(text: &str) -> Option<String> {
    let rewrite = |comparator: &str| {
        let version = comparator.trim().trim_start_matches(['<', '>', '=', '^', '~', ' ']);
        if !version.contains(['-', '+']) && semver::VersionReq::parse(comparator).is_ok() {
            return Some(comparator.to_owned());
        }
        Some(format!("{}{}", comparator.trim().strip_suffix(version)?, key(version)?.order))
    };
    Some(text.split(',').map(rewrite).collect::<Option<Vec<_>>>()?.join(","))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use crate::{Scheme, Version, VersionScheme};

    fn read(text: &str) -> Version {
        Scheme::Natural.read(text).unwrap_or_else(|| panic!("{text} has no place"))
    }

    #[test]
    fn numbers_sort_as_people_read_them() {
        for ascending in [
            "1.2.0-alpha 1.2.0-beta.2 1.2.0-rc.1 1.2.0-rc.1-3-gabc1234 1.2.0-rc9 1.2.0-RC10 1.2.0 1.2.1-rc.1 1.2.1 1.10",
            "v1.2.0 v1.2.0-3-gabc1234 v1.2.0-9-g1234567-dirty v1.2.0-10-gdef5678 v1.2.1-1 v1.2.1",
            "1.0.0 1.0.0-r0 1.0.0-r9 1.0.0-r10 1.0.1-r0",
            "1.4.0 1.4.0+build.9 1.4.0+build.10 1.4.0+11",
            "1.2.3 1.2.3.4-rc1 1.2.3.4-rc2 1.2.3.4 1.2.3.4.1 1.2.3.10 1.2.4",
            "r9 r10 b11 build-12 Release_13 14 release-1234567",
            "2024.01.05 2024.1.10 2024.10",
            "2024-01-05 2024-01-10 2025-01-01",
            "23.2-20260105-nightly 23.2-20260112-nightly 24.0-20260101-nightly",
            "1.0~rc1 1.0 1.0-hotfix 1.0-hotfix2 1.1a1 1.1b2 1.1 1.1.post1",
            "1.1.1 1.1.1a 1.1.1w 3.0.0",
            "5.15+git20240101 5.15+git20240102+abc1234 5.16",
        ] {
            let all = Vec::from_iter(ascending.split(' '));
            for pair in all.windows(2) {
                assert!(read(pair[0]).is_below(&read(pair[1])), "{pair:?}");
            }
        }
    }

    #[test]
    fn plain_semantic_versions_keep_their_place() {
        for text in ["0.0.0", "1.2.3", "1.0.0-alpha.1", "1.0.0-0.3.7", "2.0.0-beta", "1.0.0-nightly.20260105"] {
            assert_eq!(Ok(read(text)), Version::parse(VersionScheme::SemVer, text));
        }
    }

    #[test]
    fn names_and_hashes_have_no_order() {
        for text in ["kirkstone", "3fa9c1d", "b123456f", "AC1A.260105.001", "eng.ci.20260105", "1:2.3", "1.0/2", "ü1", "", "."] {
            assert!(Scheme::Natural.read(text).is_none(), "{text}");
        }
        for text in ["1.2.0-abc1234", "1.2.0-1234567", "1.2.0+sha.12345678", "1.2.0.3fa9c1d", "1.2.0-dirty", "1.2.0+jammy"] {
            assert_eq!(read(text), read("1.2.0"), "{text}");
            assert!(!Scheme::Natural.is_same(text, "1.2.0") && Scheme::Natural.is_same("v1.2", "1.2.0"), "{text}");
        }
    }

    #[test]
    fn requirements_name_versions_as_they_are_written() {
        let accepts = |requirement, version| Scheme::Natural.requirement(requirement).unwrap().accepts(&read(version));
        assert!(accepts("<1.0.0-r10", "1.0.0-r9") && accepts("<1.0.0-r10", "1.0.0") && !accepts("<1.0.0-r10", "1.0.0-r10"));
        assert!(accepts(">= 2024.01.05, <r2025", "2024.2") && accepts("~1.2", "1.2.9-3-gabc1234") && !accepts("1.*", "2"));
        assert!(Scheme::Natural.requirement("<kirkstone").is_err());
    }
}
