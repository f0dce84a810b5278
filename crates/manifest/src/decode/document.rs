//! One document of any kind.

use std::collections::BTreeSet;

use tidegate_model::{Document, Field, Manager, Manifest, ObjectKind, OnCreate};

use super::context::{Context, Errors};
use super::fields::{Fields, suggestion};
use super::values;
use crate::tree::{Data, Node, ScalarType, typos};
use crate::{kinds, on_create};

/// Decodes a document; `None` after reporting its errors.
pub fn document(context: &mut Context<'_>, node: &Node) -> Option<Manifest> {
    let errors_before = context.error_count();
    let Data::Map(_) = &node.data else {
        let typo = typos::colon(node.quote()).map(|typo| format!(", and {typo}")).unwrap_or_default();
        context.refuse(node, "", format!("must be a map with a kind{typo}"));
        return None;
    };
    let kind = kind(context, node)?;
    context.document = name(kind, node);
    let mut fields = Fields::open(context, node, "")?;
    fields.find("kind");
    // Output only; ignored on input.
    fields.find("status");
    let expected_version = fields.optional("expected_version", values::number);
    let spec = kinds::read(kind, &mut fields);
    let on_create = on_create::read(kind, &mut fields);
    fields.finish();
    // Validating after a parse error would blame default values.
    if context.error_count() > errors_before {
        return None;
    }
    let spec = spec?;
    let mut errors = spec.validate();
    if errors.is_empty() && on_create != OnCreate::default() {
        let mut created = spec.clone();
        on_create.apply_to(&mut created);
        errors = created.validate();
    }
    for invalid in errors {
        context.report(node.locate(&invalid.field), invalid);
    }
    let manifest =
        Manifest { document: Document { spec, expected_version }, fields: named(node), on_create, manager: Manager::Apply };
    (context.error_count() == errors_before).then_some(manifest)
}

/// The optional fields that a document names, also with `null`.
fn named(node: &Node) -> BTreeSet<Field> {
    let named = node.fields().iter().filter_map(|field| match field.name.as_str() {
        "previous" | "next" => Some(Field::Placement),
        // A map names only its own entries.
        "attributes" if !field.value.is_null() => None,
        name => Field::parse(name),
    });
    named.collect()
}

/// The fields that manifests of a kind have, without `kind` and `expected_version`.
#[must_use]
pub fn field_names(kind: ObjectKind) -> Vec<&'static str> {
    let (mut errors, nothing) = (Errors::default(), Node::unmarked(Data::Map(Vec::new())));
    let mut context = Context::new("", &mut errors);
    let Some(mut fields) = Fields::open(&mut context, &nothing, "") else { return Vec::new() };
    let _nothing_there = kinds::read(kind, &mut fields);
    fields.known().to_vec()
}

fn kind(context: &mut Context<'_>, node: &Node) -> Option<ObjectKind> {
    let Some(written) = node.given("kind") else {
        let joined = node.fields().iter().find_map(|field| typos::colon(&field.name).map(|typo| (field.name.as_str(), typo)));
        let (value, rule) = joined.unwrap_or(("", "must be given"));
        context.report(node, tidegate_model::Invalid::new("kind", value, rule));
        return None;
    };
    let found = ObjectKind::parse(&written.quote().to_ascii_lowercase());
    if found.is_none() {
        let names = ObjectKind::ALL.map(ObjectKind::as_str);
        let rule = match suggestion(written.quote(), &names) {
            Some(nearest) => format!("is not a known kind; did you mean {nearest}?"),
            None => format!("is not a known kind; there are {}", names.join(", ")),
        };
        context.refuse(written, "kind", rule);
    }
    found
}

/// The document's name in errors: its kind and, if available, its id.
fn name(kind: ObjectKind, node: &Node) -> String {
    let id = match kind {
        ObjectKind::Policy => node.get("release"),
        ObjectKind::Attestation | ObjectKind::Failure => node.get("bundle"),
        _ => node.get("id"), // Every other kind.
    };
    match id.map(|id| &id.data) {
        Some(Data::Scalar(id)) if id.scalar_type() != ScalarType::Null && id.text.len() <= 256 => {
            format!("{} {}", kind.as_str(), id.text)
        }
        _ => kind.as_str().to_owned(),
    }
}
