//! Readers of single values. Each reports at most one error and then returns `None`.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{DottedVersion, Invalid, Ppm, Span, Timestamp, VersionText};

use super::context::Context;
use super::fields::{Fields, suggestion};
use crate::scalar;
use crate::tree::{Data, Node, Scalar, ScalarType};

/// A string. An integer is accepted verbatim, with or without quotes; a fraction or a boolean must be quoted.
pub fn text(context: &mut Context<'_>, node: &Node, path: &str) -> Option<String> {
    match &node.data {
        Data::Scalar(scalar)
            if scalar.scalar_type() == ScalarType::Number && scalar.text.bytes().all(|byte| byte.is_ascii_digit()) =>
        {
            Some(scalar.text.clone())
        }
        Data::Scalar(_) | Data::List(_) | Data::Map(_) => quoted(context, node, path),
    }
}

/// Text that must be quoted if it looks like a number: `15.04` and `15.040` are different versions.
fn quoted(context: &mut Context<'_>, node: &Node, path: &str) -> Option<String> {
    let needs_quotes = |kind| format!("is a {kind} but must be text: write \"{}\" in quotes", node.quote());
    let rule = match node.scalar().map(Scalar::scalar_type) {
        Some(ScalarType::Text) => return Some(node.quote().to_owned()),
        Some(ScalarType::Number) => needs_quotes("number"),
        Some(ScalarType::Bool(_)) => needs_quotes("boolean"),
        Some(ScalarType::Null) | None => "must be text".to_owned(),
    };
    context.refuse(node, path, rule);
    None
}

/// Parses a scalar, quoted or not, and reports `rule` if that fails.
pub fn parsed<T>(
    context: &mut Context<'_>,
    node: &Node,
    path: &str,
    rule: &str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Option<T> {
    let value = node.scalar().and_then(|scalar| parse(&scalar.text));
    if value.is_none() {
        context.refuse(node, path, rule);
    }
    value
}

/// Any scalar, verbatim, with or without quotes.
pub fn verbatim(context: &mut Context<'_>, node: &Node, path: &str) -> Option<String> {
    parsed(context, node, path, "must be text", |text| Some(text.to_owned()))
}

/// Text validated by `parse`.
pub fn checked<T>(parse: impl Fn(&str) -> Result<T, Invalid>) -> impl Fn(&mut Context<'_>, &Node, &str) -> Option<T> {
    move |context, node, path| {
        if is_misquoted(context, node, path) {
            return None;
        }
        let text = text(context, node, path)?;
        parse(&text).map_err(|invalid| context.report(node, invalid.at(path))).ok()
    }
}

/// Any scalar, with or without quotes, validated by `parse`.
pub fn checked_verbatim<T>(parse: impl Fn(&str) -> Result<T, Invalid>) -> impl Fn(&mut Context<'_>, &Node, &str) -> Option<T> {
    move |context, node, path| {
        parse(&verbatim(context, node, path)?).map_err(|invalid| context.report(node, invalid.at(path))).ok()
    }
}

/// Rejects typographic quotes, which would become part of the value so that it never matches.
fn is_misquoted(context: &mut Context<'_>, node: &Node, path: &str) -> bool {
    let is_misquoted = node.in_typographic_quotes().is_some();
    if is_misquoted {
        context.refuse(node, path, "must be in plain quotes, or in none");
    }
    is_misquoted
}

/// A version.
pub fn version(context: &mut Context<'_>, node: &Node, path: &str) -> Option<VersionText> {
    if is_misquoted(context, node, path) {
        return None;
    }
    let text = quoted(context, node, path)?;
    VersionText::new(&text).map_err(|invalid| context.report(node, invalid.at(path))).ok()
}

/// A version of dotted numbers, whatever the product's scheme: operating systems and frameworks.
pub fn dotted(context: &mut Context<'_>, node: &Node, path: &str) -> Option<DottedVersion> {
    let text = quoted(context, node, path)?;
    DottedVersion::parse(&text).map_err(|invalid| context.report(node, invalid.at(path))).ok()
}

/// A hex digest, lowercased and without a `sha256:` prefix.
pub fn hash(context: &mut Context<'_>, node: &Node, path: &str) -> Option<String> {
    let text = verbatim(context, node, path)?.to_ascii_lowercase();
    Some(text.strip_prefix("sha256:").unwrap_or(&text).trim().to_owned())
}

/// A number, with or without quotes.
fn parsed_number<T>(
    context: &mut Context<'_>,
    node: &Node,
    path: &str,
    rule: &str,
    read: impl FnOnce(&str) -> Option<T>,
) -> Option<T> {
    let hint = if node.quote().contains(',') { "; use a decimal point and no thousands separators" } else { "" };
    parsed(context, node, path, &format!("{rule}{hint}"), read)
}

/// `true` or `false`, also in quotes and as YAML 1.1 has them: `yes`, `no`, `on`, `off`.
pub fn flag(context: &mut Context<'_>, node: &Node, path: &str) -> Option<bool> {
    parsed(context, node, path, "must be true or false", |text| match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" => Some(true),
        "false" | "no" | "off" => Some(false),
        _ => None,
    })
}

/// An unsigned 64-bit integer.
pub fn number(context: &mut Context<'_>, node: &Node, path: &str) -> Option<u64> {
    parsed_number(context, node, path, "must be a whole number from 0 to 18446744073709551615", scalar::integer)
}

/// An unsigned 32-bit integer.
pub fn small_number(context: &mut Context<'_>, node: &Node, path: &str) -> Option<u32> {
    let read = |text: &str| u32::try_from(scalar::integer(text)?).ok();
    parsed_number(context, node, path, "must be a whole number from 0 to 4294967295", read)
}

/// A percentage.
pub fn percent(context: &mut Context<'_>, node: &Node, path: &str) -> Option<Ppm> {
    parsed_number(context, node, path, "must be 0 to 100 with at most four decimals, such as 10 or 0.5%", scalar::percent)
}

/// A number that `read` parses.
pub fn numeric<T>(
    rule: &'static str,
    read: impl FnOnce(&str) -> Option<T>,
) -> impl FnOnce(&mut Context<'_>, &Node, &str) -> Option<T> {
    move |context, node, path| parsed_number(context, node, path, rule, read)
}

/// A duration.
pub fn span(context: &mut Context<'_>, node: &Node, path: &str) -> Option<Span> {
    parsed(context, node, path, "must be a duration such as 90s, 15m or 2d12h, at most 100 years", scalar::span)
}

/// An RFC 3339 timestamp.
pub fn instant(context: &mut Context<'_>, node: &Node, path: &str) -> Option<Timestamp> {
    parsed(context, node, path, "must be a timestamp such as 2026-01-01T00:00:00Z", scalar::instant)
}

/// A keyword, case-insensitive.
pub fn word<T: Clone>(words: &'static [(&'static str, T)]) -> impl Fn(&mut Context<'_>, &Node, &str) -> Option<T> {
    word_or(words, &[])
}

/// A keyword in a field that also accepts `other_forms`. The caller parses those; the error lists them too.
pub fn word_or<T: Clone>(
    words: &'static [(&'static str, T)],
    other_forms: &'static [&'static str],
) -> impl Fn(&mut Context<'_>, &Node, &str) -> Option<T> {
    move |context, node, path| {
        if let Some((_, value)) = words.iter().find(|(name, _)| name.eq_ignore_ascii_case(node.quote())) {
            return Some(value.clone());
        }
        let names: Vec<_> = words.iter().map(|(name, _)| *name).collect();
        let forms = match [&names, other_forms].concat().as_slice() {
            few @ ([_] | [_, _]) => few.join(" or "),
            many => format!("one of {}", many.join(", ")),
        };
        let hint = suggestion(node.quote(), &names).map(|nearest| format!("; did you mean {nearest}?")).unwrap_or_default();
        context.refuse(node, path, format!("must be {forms}{hint}"));
        None
    }
}

/// A list, each item read by `read`. Items with errors are left out.
pub fn list<T>(
    read: impl Fn(&mut Context<'_>, &Node, &str) -> Option<T>,
) -> impl Fn(&mut Context<'_>, &Node, &str) -> Option<Vec<T>> {
    move |context, node, path| {
        let items = items(context, node, path)?.iter().enumerate();
        Some(items.filter_map(|(i, item)| read(context, item, &format!("{path}[{i}]"))).collect())
    }
}

fn items<'n>(context: &mut Context<'_>, node: &'n Node, path: &str) -> Option<&'n [Node]> {
    let Data::List(items) = &node.data else {
        context.refuse(node, path, "must be a list");
        return None;
    };
    Some(items)
}

/// A map with fixed fields, which `read` decodes. Other fields are errors.
pub fn nested<T>(read: impl Fn(&mut Fields<'_, '_, '_>) -> Option<T>) -> impl Fn(&mut Context<'_>, &Node, &str) -> Option<T> {
    move |context, node, path| {
        let mut fields = Fields::open(context, node, path)?;
        let value = read(&mut fields);
        fields.finish();
        value
    }
}

/// An unordered list; duplicates are errors.
pub fn set<T: Ord>(
    read: impl Fn(&mut Context<'_>, &Node, &str) -> Option<T>,
) -> impl Fn(&mut Context<'_>, &Node, &str) -> Option<BTreeSet<T>> {
    move |context, node, path| {
        let mut set = BTreeSet::new();
        for (i, item) in items(context, node, path)?.iter().enumerate() {
            let path = format!("{path}[{i}]");
            if let Some(value) = read(context, item, &path)
                && !set.insert(value)
            {
                context.refuse(item, &path, "occurs twice");
            }
        }
        Some(set)
    }
}

/// A map with arbitrary keys.
pub fn map<T>(
    read: impl Fn(&mut Context<'_>, &Node, &str) -> Option<T>,
) -> impl Fn(&mut Context<'_>, &Node, &str) -> Option<BTreeMap<String, T>> {
    move |context, node, path| match &node.data {
        Data::Map(fields) => {
            let read_field = |field: &crate::tree::Field| {
                let path = format!("{path}.{}", field.name);
                if is_misquoted(context, &field.value, &path) {
                    return None;
                }
                read(context, &field.value, &path).map(|value| (field.name.clone(), value))
            };
            Some(fields.iter().filter_map(read_field).collect())
        }
        Data::Scalar(_) | Data::List(_) => {
            context.refuse(node, path, "must be a map");
            None
        }
    }
}

/// Tags, attribute values and the like.
pub fn texts(context: &mut Context<'_>, node: &Node, path: &str) -> Option<BTreeSet<String>> {
    let unquoted = |context: &mut Context<'_>, node: &Node, path: &str| {
        if is_misquoted(context, node, path) { None } else { text(context, node, path) }
    };
    set(unquoted)(context, node, path)
}
