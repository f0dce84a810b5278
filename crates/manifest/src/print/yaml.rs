//! Writes YAML in block style, with lists of scalars in flow style. Strings are quoted if any YAML parser could read them as
//! another type.

use super::value::Value;
use crate::tree::{Scalar, ScalarType};
use tidegate_check::json_writer as json;

impl Value {
    /// One YAML document, ending with a line feed.
    #[must_use]
    pub fn to_yaml(&self) -> String {
        let mut out = String::new();
        block(&mut out, self, 0);
        out
    }
}

/// Writes `value` on a line whose indentation is already written.
fn block(out: &mut String, value: &Value, indent: usize) {
    match value {
        Value::Map(fields) if !fields.is_empty() => {
            for (i, (name, value)) in fields.iter().enumerate() {
                if i > 0 {
                    out.extend(std::iter::repeat_n(' ', indent));
                }
                text(out, name);
                out.push(':');
                if is_inline(value) {
                    out.push(' ');
                    inline(out, value);
                    out.push('\n');
                } else {
                    out.push('\n');
                    let deeper = indent + 2;
                    out.extend(std::iter::repeat_n(' ', deeper));
                    block(out, value, deeper);
                }
            }
        }
        Value::List(items) if !is_inline(value) => {
            for (i, item) in items.iter().enumerate() {
                if i > 0 {
                    out.extend(std::iter::repeat_n(' ', indent));
                }
                out.push_str("- ");
                block(out, item, indent + 2);
            }
        }
        _ => {
            inline(out, value);
            out.push('\n');
        }
    }
}

fn is_scalar(value: &Value) -> bool {
    !matches!(value, Value::List(_) | Value::Map(_))
}

fn is_inline(value: &Value) -> bool {
    match value {
        Value::List(items) => items.iter().all(is_scalar),
        Value::Map(fields) => fields.is_empty(),
        _ => true,
    }
}

fn inline(out: &mut String, value: &Value) {
    match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => out.push_str(&value.to_json()),
        Value::Text(content) => text(out, content),
        Value::List(items) => {
            out.push('[');
            for (i, item) in items.iter().enumerate() {
                if i > 0 {
                    out.push_str(", ");
                }
                inline(out, item);
            }
            out.push(']');
        }
        Value::Map(_) => out.push_str("{}"),
    }
}

/// Words that YAML 1.1 parses as booleans.
const YAML_1_1_BOOLEANS: [&str; 8] = ["y", "n", "yes", "no", "on", "off", "true", "false"];

/// True for strings that YAML 1.1 parses as a number or a date: `1_000`, `0b11`, `2026-01-01`.
fn is_yaml_1_1_number(content: &str) -> bool {
    let is_number = |text: String| Scalar { text, quoted: false }.scalar_type() == ScalarType::Number;
    let is_date = || {
        let parts: Vec<&str> = content.split('-').collect();
        matches!(parts.as_slice(), [year, _, _] if year.len() == 4)
            && parts.iter().all(|part| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit()))
    };
    let joined = content.replace('_', "");
    let is_binary = joined.strip_prefix("0b").is_some_and(|digits| digits.bytes().all(|byte| b"01".contains(&byte)));
    content.starts_with(|c: char| c.is_ascii_digit()) && (is_binary || is_date() || is_number(joined))
}

fn text(out: &mut String, content: &str) {
    let is_plain = content.as_bytes().first().is_some_and(u8::is_ascii_alphanumeric)
        && content.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._@+~/-".contains(&byte))
        && !YAML_1_1_BOOLEANS.contains(&content.to_ascii_lowercase().as_str())
        && Scalar { text: content.to_owned(), quoted: false }.scalar_type() == ScalarType::Text
        && !is_yaml_1_1_number(content);
    if is_plain {
        out.push_str(content);
    } else {
        quoted(out, content);
    }
}

/// Double quotes with JSON's escapes, which YAML shares, plus escapes for YAML's non-printable characters.
fn quoted(out: &mut String, content: &str) {
    let mut plain = String::new();

    json::text(&mut plain, content);
    for character in plain.chars() {
        match character {
            '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}' => {
                out.push_str(&format!("\\u{:04x}", u32::from(character)));
            }
            character => out.push(character),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ambiguous_scalars_are_quoted() {
        let written = |content: &str| {
            let mut out = String::new();
            text(&mut out, content);
            out
        };
        for content in
            ["=1+1", "1e3", "no", "Off", "2026-01-01", "1_000", "0b11", "0x1f", "12", "", "~", "a: b", "-1", "a#b", "1:30"]
        {
            assert_eq!(written(content), format!("{content:?}"));
        }
        for content in ["1.0.0", "os-1.0.0", "2026-01-01a", "0bits", "a_1", "31.20200108.3.0"] {
            assert_eq!(written(content), content);
        }
        assert_eq!(written("a\u{1b}[31m\u{85}\n"), r#""a\u001b[31m\u0085\n""#);
    }
}
