//! Errors that name flags instead of API fields. The server does not know that its caller is the CLI.

use std::collections::BTreeSet;

use tidegate_client::{Error, FieldViolation};
use tidegate_model::{Invalid, Ppm, ProductId};
use tidegate_planning::release::Error as PlanError;

use crate::exit::{Failure, Outcome};

/// Transition fields that have a `tidegate rollout` flag or argument.
const FIELDS: &str = "release expected_version request_id reason insert_unphased revert_to revert_percent domain by device";
/// Fields of a new release, each with its nested fields, and their flags.
const RELEASE_FLAGS: [(&str, &str); 10] = [
    ("replaces", "--replaces"),
    ("max_unavailable", "--max-unavailable"),
    ("metrics", "--metric"),
    ("version", "--version"),
    ("artifacts[0].url", "--url"),
    ("artifacts[0].name", "FILE"),
    ("stages", "--stages"),
    ("bake_ms", "--bake"),
    ("selector", "--to"),
    ("cohort", "--cohort"),
];

/// Phrases that refer to a flag.
const PHRASES: [(&str, &str); 5] = [
    ("or supersede", "or publish with --supersede"),
    ("with acknowledge and a reason", "with --acknowledge"),
    ("with a reason", "with --reason"),
    ("give a reason", "give --reason"),
    ("with insert_unphased", "with --insert-unphased"),
];

/// Parses the value of a flag, if it is set.
pub fn optional<T>(flag: &str, text: Option<&str>, parse: fn(&str) -> Result<T, Invalid>) -> Outcome<Option<T>> {
    text.map(parse).transpose().map_err(Failure::flag(flag))
}

/// Parses a list of products.
pub fn products(flag: &str, names: &[String]) -> Outcome<BTreeSet<ProductId>> {
    names.iter().map(|name| ProductId::new(name.trim()).map_err(Failure::flag(flag))).collect()
}

/// Parses a percentage from a flag.
pub fn percent(flag: &str, text: &str) -> Outcome<Ppm> {
    tidegate_manifest::percent(text)
        .ok_or_else(|| Failure::usage(format!("{flag}: {text:?} must be 0 to 100 with at most four decimals")))
}

/// Reports an invalid field of a new release under the name of its flag.
pub fn invalid_release(invalid: Invalid) -> Failure {
    match RELEASE_FLAGS.iter().find(|(field, _)| invalid.field.starts_with(field)) {
        Some((_, flag)) => Failure::usage(invalid.at(*flag)),
        None => Failure::usage(invalid),
    }
}

impl From<PlanError> for Failure {
    /// Names the flag that supplied the invalid value.
    fn from(error: PlanError) -> Self {
        invalid_release(error.into())
    }
}

/// Rewrites the rejection of a rollout transition in terms of flags.
pub fn with_flag_names(error: Error) -> Error {
    match error {
        Error::Refused(mut refusal) => {
            refusal.message = rewrite(&refusal.message, &mut refusal.fields);
            Error::Refused(refusal)
        }
        other => other,
    }
}

/// Renames `fields` and returns the rewritten message.
fn rewrite(message: &str, fields: &mut Vec<FieldViolation>) -> String {
    let mut message = message.to_owned();
    for field in &mut *fields {
        let Some((name, flag)) = flags().find(|(name, _)| *name == field.field) else { continue };
        message = message.replace(&format!("{name}: {:?}", field.value), &format!("{flag}: {:?}", field.value));
        (field.field, field.rule) = (flag, replace_phrases(&field.rule));
    }
    let message = replace_phrases(&message);
    if fields.len() == 1 && message.ends_with(&fields[0].rule) {
        fields.clear(); // Already part of the message.
    }
    message
}

fn replace_phrases(text: &str) -> String {
    let text = PHRASES.iter().fold(text.to_owned(), |text, (phrase, replacement)| text.replace(phrase, replacement));
    // Names with an underscore cannot be mistaken for ordinary words.
    flags().filter(|(name, _)| name.contains('_')).fold(text, |text, (name, flag)| text.replace(name, &flag))
}

/// Each of [`FIELDS`] with its flag.
fn flags() -> impl Iterator<Item = (&'static str, String)> {
    let flag = |name: &str| if name == "release" { "RELEASE".to_owned() } else { format!("--{}", name.replace('_', "-")) };
    FIELDS.split(' ').map(move |name| (name, flag(name)))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    /// Rewrites a message in the state machine's format.
    fn phrase(field: &str, value: &str, rule: &str) -> String {
        let message = format!("release r1: {field}: {value:?} {rule}");
        let (field, value, rule) = (field.to_owned(), value.to_owned(), rule.to_owned());
        let mut fields = vec![FieldViolation { document: None, field, value, rule }];
        let message = rewrite(&message, &mut fields);
        assert_eq!(fields, [], "the field is not repeated");
        message
    }

    #[test]
    fn a_field_that_was_given_as_a_flag_is_named_by_the_flag() {
        assert_eq!(phrase("domain", "eu", "must be listed"), "release r1: --domain: \"eu\" must be listed");
        assert_eq!(
            phrase("revert_percent", "5", "must only be given together with revert_to"),
            "release r1: --revert-percent: \"5\" must only be given together with --revert-to"
        );
    }

    #[test]
    fn a_message_that_refers_to_a_flag_names_it() {
        for (message, expected) in [
            ("confirm with insert_unphased", "confirm with --insert-unphased"),
            ("complete it, withdraw it, or supersede", "complete it, withdraw it, or publish with --supersede"),
            ("resume with acknowledge and a reason", "resume with --acknowledge"),
            ("it is baking: give a reason to skip the bake", "it is baking: give --reason to skip the bake"),
            ("release by-device-to-as has version 2", "release by-device-to-as has version 2"),
        ] {
            assert_eq!(rewrite(message, &mut Vec::new()), expected);
        }
    }
}
