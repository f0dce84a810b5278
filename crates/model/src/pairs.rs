//! Parses attributes as people type them in a flag: `env=prod,region=eu`.
//!
//! Operators of other selector languages are errors, because taking them literally would silently match no device. A value in double
//! quotes is always literal.

use crate::invalid::Invalid;

/// One `NAME=VALUE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pair {
    /// Name of the attribute.
    pub name: String,
    /// Its value, without quotes; may be empty.
    pub value: String,
    /// Whether the value was in double quotes.
    pub is_quoted: bool,
}

/// Parses pairs that are separated by commas, semicolons or spaces. `==` means `=`. A separator that is not followed by `NAME=` is
/// part of the value, as in `model=iPhone14,2`.
///
/// # Errors
/// The text is not a list of pairs, or uses a negation, a comparison, a wildcard or `and`/`or`.
pub fn parse(text: &str) -> Result<Vec<Pair>, Invalid> {
    let invalid = |rule: &str| Invalid::new("attributes", text, rule);
    let (mut pairs, mut rest) = (Vec::new(), text.trim());
    loop {
        let (name, tail) = rest.split_once('=').ok_or_else(|| invalid(FORM))?;
        let (name, tail) = (name.trim(), tail.strip_prefix('=').unwrap_or(tail).trim_start());
        if name.is_empty() || name.contains([',', ';']) {
            return Err(invalid(FORM));
        }
        if name.starts_with('!') || name.ends_with(OPERATORS) || tail.starts_with('~') {
            return Err(invalid("uses an operator other than =: list the values that match, e.g. env=test,env=dev"));
        }
        let quoted = tail.strip_prefix('"').and_then(|inner| inner.split_once('"'));
        let quoted = quoted.filter(|(_, after)| after.is_empty() || after.starts_with(is_separator));
        let (value, after) = quoted.unwrap_or_else(|| split_value(tail));
        if quoted.is_none() && value.contains('*') {
            return Err(invalid("uses a wildcard: list the values that match, or put a literal value in double quotes"));
        }
        let last_word = value.rsplit_once(' ').filter(|_| quoted.is_none() && !after.is_empty()).map(|(_, word)| word);
        if last_word.is_some_and(|word| ["and", "or", "&&", "||"].iter().any(|known| word.eq_ignore_ascii_case(known))) {
            return Err(invalid("joins conditions with a word: separate them with commas"));
        }
        pairs.push(Pair { name: name.to_owned(), value: value.to_owned(), is_quoted: quoted.is_some() });
        rest = after.trim_start_matches(is_separator);
        if rest.is_empty() {
            return Ok(pairs);
        }
    }
}

const FORM: &str = "must be NAME=VALUE pairs, e.g. env=prod,region=eu";
/// The first half of `!=`, `<=`, `>=` and `~=`.
const OPERATORS: [char; 4] = ['!', '<', '>', '~'];

fn is_separator(character: char) -> bool {
    matches!(character, ',' | ';') || character.is_whitespace()
}

/// Splits an unquoted value from the pairs that follow it.
fn split_value(text: &str) -> (&str, &str) {
    let starts_pair = |at: &usize| {
        let name = text[*at..].trim_start_matches(is_separator).split_once('=').map(|(name, _)| name);
        let name = name.map(|name| name.trim_end_matches(OPERATORS).trim_end());
        name.is_some_and(|name| !name.is_empty() && !name.contains(is_separator))
    };
    let end = text.match_indices(is_separator).map(|(at, _)| at).find(starts_pair).unwrap_or(text.len());
    (text[..end].trim_end(), &text[end..])
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn check(text: &str) -> String {
        match parse(text) {
            Ok(pairs) => pairs.iter().map(|pair| format!("[{}|{}]", pair.name, pair.value)).collect(),
            Err(error) => error.rule,
        }
    }

    #[test]
    fn common_spellings_mean_the_same() {
        for text in ["env=prod,mf=web", "env==prod, mf==web", "env=prod mf=web", " env = prod ; mf = web ", "env=\"prod\",mf=web"]
        {
            assert_eq!(check(text), "[env|prod][mf|web]", "{text}");
        }
    }

    #[test]
    fn a_value_may_contain_separators() {
        for (text, expected) in [
            ("model=iPhone14,2", "[model|iPhone14,2]"),
            ("site=Ulm, Nord,env=prod", "[site|Ulm, Nord][env|prod]"),
            ("env=", "[env|]"),
            ("key=YQ==", "[key|YQ==]"),
            ("team=R and D", "[team|R and D]"),
            ("cmdline=\"ro root=/dev/sda*\" env=prod", "[cmdline|ro root=/dev/sda*][env|prod]"),
        ] {
            assert_eq!(check(text), expected, "{text}");
        }
    }

    #[test]
    fn operators_are_never_taken_literally() {
        for (texts, expected) in [
            (
                &["env!=prod", "mf=web env != prod", "mf=web,env!=prod", "os>=14", "env=~prod", "!env=prod"][..],
                "uses an operator",
            ),
            (&["region=eu-*", "env=prod,region=*"], "uses a wildcard"),
            (&["env=prod and mf=web", "env=prod || env=test"], "joins conditions"),
            (&["", "prod", "=prod", "env in (a,b)", "prod,mf=web"], "must be NAME=VALUE"),
        ] {
            texts.iter().for_each(|text| assert!(check(text).starts_with(expected), "{text}: {}", check(text)));
        }
    }

    proptest! {
        #[test]
        fn quoted_values_are_literal(values in proptest::collection::vec("[a-c =,;*!~é]{0,8}", 1..4)) {
            let text: Vec<String> = values.iter().map(|value| format!("k=\"{value}\"")).collect();
            let parsed = parse(&text.join(",")).map(|pairs| pairs.into_iter().map(|pair| pair.value).collect::<Vec<_>>());
            prop_assert_eq!(parsed, Ok(values));
        }
    }
}
