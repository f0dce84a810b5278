//! Prints objects as manifests. Parsing the output yields the same spec.
//!
//! [`manifest`] prints the spec, [`view`] adds `status`, and [`export`] prints manifests for another cluster. Defaults are
//! omitted.

mod export;
pub(crate) mod map;
mod status;
#[cfg(test)]
mod tests;
pub(crate) mod value;
mod yaml;

use tidegate_model::{Document, Object};

pub use export::export;
pub use value::Value;

use crate::kinds;

/// An object's spec as a manifest.
#[must_use]
pub fn manifest(object: &Object) -> Value {
    kinds::print(&object.wanted()).into_value()
}

/// A spec as a manifest, with its `expected_version` if any.
#[must_use]
pub fn document(document: &Document) -> Value {
    let Document { spec, expected_version } = document;
    kinds::print(spec).optional("expected_version", expected_version.map(Value::number)).into_value()
}

/// An object's manifest with its read-only `status`, which the parser ignores.
#[must_use]
pub fn view(object: &Object) -> Value {
    kinds::print(&object.wanted()).put("status", status::status(object).into_value()).into_value()
}

/// A multi-document YAML stream, one document per value.
#[must_use]
pub fn to_yaml(values: &[Value]) -> String {
    values.iter().map(Value::to_yaml).collect::<Vec<_>>().join("---\n")
}
