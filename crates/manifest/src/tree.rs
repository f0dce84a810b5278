//! A YAML or JSON syntax tree with source positions. Scalars keep their text, so `15.04` is never rounded through a float.
//!
//! This module knows nothing of kinds or fields. [`read`] is bounded in nodes, depth and documents, also when aliases
//! are expanded.

mod mark;
mod printed;
mod reader;
mod surrogates;
pub(crate) mod typos;

use tidegate_model::Invalid;

pub use mark::Mark;
pub use reader::{Budget, read};

/// One value of a tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Where it begins.
    pub mark: Mark,
    /// Its content.
    pub data: Data,
}

/// The content of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Data {
    /// A text, number, boolean or null.
    Scalar(Scalar),
    /// A list.
    List(Vec<Node>),
    /// A map in the order written; keys are unique.
    Map(Vec<Field>),
}

/// A scalar as written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scalar {
    /// The text, without quotes and with escapes resolved.
    pub text: String,
    /// True if it was quoted (or tagged `!!str`): then it is text, whatever it looks like.
    pub quoted: bool,
}

/// One entry of a map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// Where the key begins.
    pub mark: Mark,
    /// The key.
    pub name: String,
    /// The value.
    pub value: Node,
}

/// A scalar's type under YAML's core schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScalarType {
    /// `null`, `~` or nothing.
    Null,
    /// `true`, `false`.
    Bool(bool),
    /// An integer or decimal, also `.nan` and `.inf`.
    Number,
    /// Anything else, and everything quoted.
    Text,
}

impl Scalar {
    /// The inferred type. Quoted scalars are always text.
    #[must_use]
    pub fn scalar_type(&self) -> ScalarType {
        if self.quoted {
            return ScalarType::Text;
        }
        match self.text.as_str() {
            "" | "~" | "null" | "Null" | "NULL" => ScalarType::Null,
            "true" | "True" | "TRUE" => ScalarType::Bool(true),
            "false" | "False" | "FALSE" => ScalarType::Bool(false),
            text if is_number(text) => ScalarType::Number,
            _ => ScalarType::Text,
        }
    }
}

/// The numbers of YAML's core schema: `12`, `-1.5`, `.5`, `1e3`, `0x1f`, `0o17`, `.inf`, `.nan`.
fn is_number(text: &str) -> bool {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let all = |text: &str, radix: u32| !text.is_empty() && text.chars().all(|c| c.is_digit(radix));
    if let Some(digits) = text.strip_prefix("0x") {
        return all(digits, 16);
    }
    if let Some(digits) = text.strip_prefix("0o") {
        return all(digits, 8);
    }
    if [".inf", ".Inf", ".INF"].contains(&unsigned) || [".nan", ".NaN", ".NAN"].contains(&text) {
        return true;
    }
    let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, Some(exponent)),
        None => (unsigned, None),
    };
    let exponent_fits = exponent.is_none_or(|exponent| all(exponent.strip_prefix(['+', '-']).unwrap_or(exponent), 10));
    let mantissa_fits = match mantissa.split_once('.') {
        Some((whole, part)) => (all(whole, 10) || whole.is_empty()) && (all(part, 10) || (part.is_empty() && !whole.is_empty())),
        None => all(mantissa, 10),
    };
    exponent_fits && mantissa_fits
}

impl Node {
    /// A node without a source position.
    #[must_use]
    pub fn unmarked(data: Data) -> Self {
        Self { mark: Mark::default(), data }
    }

    /// The scalar, unless this is a list or a map.
    #[must_use]
    pub fn scalar(&self) -> Option<&Scalar> {
        if let Data::Scalar(scalar) = &self.data { Some(scalar) } else { None }
    }

    /// The value of a field, if this is a map that has it.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Self> {
        self.fields().iter().find(|field| field.name == name).map(|field| &field.value)
    }

    /// Like [`Node::get`], but a null counts as absent.
    #[must_use]
    pub fn given(&self, name: &str) -> Option<&Self> {
        self.get(name).filter(|value| !value.is_null())
    }

    /// The fields of a map; none for other nodes.
    #[must_use]
    pub fn fields(&self) -> &[Field] {
        if let Data::Map(fields) = &self.data { fields } else { &[] }
    }

    /// True for an unquoted `null`, `~` or empty value, which is equivalent to an omitted field.
    #[must_use]
    pub fn is_null(&self) -> bool {
        matches!(&self.data, Data::Scalar(scalar) if scalar.scalar_type() == ScalarType::Null)
    }

    /// The node at a path such as `stages[1].exposure`, or its deepest existing ancestor.
    #[must_use]
    pub fn locate(&self, path: &str) -> &Self {
        let mut node = self;
        for part in path.split(['.', '[']).filter(|part| !part.is_empty()) {
            let next = match (&node.data, part.strip_suffix(']').map(str::parse::<usize>)) {
                (Data::List(items), Some(Ok(index))) => items.get(index),
                _ => node.get(part),
            };
            match next {
                Some(next) => node = next,
                None => break,
            }
        }
        node
    }

    /// The content of an unquoted scalar that is enclosed in typographic quotes.
    #[must_use]
    pub fn in_typographic_quotes(&self) -> Option<&str> {
        typos::unquoted(&self.scalar().filter(|scalar| !scalar.quoted)?.text)
    }

    /// The node as error messages quote it: the text of a scalar; lists and maps by their kind.
    #[must_use]
    pub fn quote(&self) -> &str {
        match &self.data {
            Data::Scalar(scalar) => &scalar.text,
            Data::List(_) => "[...]",
            Data::Map(_) => "{...}",
        }
    }

    /// An error for `field`, with this node as its value.
    #[must_use]
    pub fn refuse(&self, field: &str, rule: impl Into<String>) -> Invalid {
        Invalid::new(field, self.quote(), rule)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_scalars_are_what_they_look_like() {
        let scalar_type = |text: &str| Scalar { text: text.to_owned(), quoted: false }.scalar_type();
        for number in ["0", "12", "-1", "+1", "15.04", "1.", ".5", "1e3", "1.5E-7", "0x1F", "0o17", ".inf", "-.INF", ".nan"] {
            assert_eq!(scalar_type(number), ScalarType::Number, "{number}");
        }
        for text in ["1.0.0", "1_000", "on", "no", ".", "-", "e3", "1e", "0x", "nan", "inf", "--1", "31.20200108.3.0", "1h"] {
            assert_eq!(scalar_type(text), ScalarType::Text, "{text}");
        }
        assert_eq!([scalar_type(""), scalar_type("~"), scalar_type("null")], [ScalarType::Null; 3]);
        assert_eq!(scalar_type("true"), ScalarType::Bool(true));
        assert_eq!(Scalar { text: "1".to_owned(), quoted: true }.scalar_type(), ScalarType::Text);
    }
}
