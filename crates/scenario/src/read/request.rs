//! Parses a check request. Field names are validated here, values when the step runs.

use serde_json::{Map, Value};
use tidegate_manifest::read::Fields;
use tidegate_manifest::tree::{Data, Node, ScalarType};

use crate::script::CheckFields;

/// All fields of a check request.
const FIELDS: [&str; 15] = [
    "product",
    "device",
    "release",
    "bundle",
    "version",
    "attributes",
    "metrics",
    "tags",
    "mode",
    "group",
    "security_epoch",
    "min_config_version",
    "pending",
    "nonce",
    "explain",
];

/// The fields of a check. The map may have others.
pub(super) fn request(fields: &mut Fields<'_, '_, '_>) -> CheckFields {
    let mut written = Map::new();
    for name in FIELDS {
        if let Some(value) = fields.find(name) {
            written.insert(name.to_owned(), json(name, value));
        }
    }
    CheckFields { fields: written }
}

/// A value as a device would send it. Texts are taken as written, with or without quotes.
fn json(name: &str, node: &Node) -> Value {
    let is_text = !matches!(name, "group" | "security_epoch" | "min_config_version" | "explain");
    match &node.data {
        Data::Scalar(scalar) if is_text => Value::String(scalar.text.clone()),
        Data::Scalar(scalar) => match scalar.scalar_type() {
            ScalarType::Null => Value::Null,
            ScalarType::Bool(flag) => Value::Bool(flag),
            ScalarType::Number => serde_json::from_str(&scalar.text).unwrap_or_else(|_| Value::String(scalar.text.clone())),
            ScalarType::Text => Value::String(scalar.text.clone()),
        },
        Data::List(items) => Value::Array(items.iter().map(|item| json(name, item)).collect()),
        Data::Map(fields) => fields.iter().map(|field| (field.name.clone(), json(name, &field.value))).collect(),
    }
}
