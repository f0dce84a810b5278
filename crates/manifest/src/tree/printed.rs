//! Converts output values to trees without positions, so that the same decoder reads them.

use super::{Data, Field, Node, Scalar};
use crate::print;

impl From<&print::Value> for Node {
    /// The tree that parsing the printed value would give.
    fn from(value: &print::Value) -> Self {
        let scalar = |text: &str, quoted| Data::Scalar(Scalar { text: text.to_owned(), quoted });
        Self::unmarked(match value {
            print::Value::Null => scalar("null", false),
            print::Value::Bool(flag) => scalar(if *flag { "true" } else { "false" }, false),
            print::Value::Number(digits) => scalar(digits, false),
            print::Value::Text(text) => scalar(text, true),
            print::Value::List(items) => Data::List(items.iter().map(Self::from).collect()),
            print::Value::Map(fields) => Data::Map(
                fields
                    .iter()
                    .map(|(name, value)| Field { mark: super::Mark::default(), name: name.clone(), value: value.into() })
                    .collect(),
            ),
        })
    }
}
