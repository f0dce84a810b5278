//! Editing objects as manifests.

use tidegate_manifest::print::{self, Value};
use tidegate_manifest::{Located, ManifestError, Source};
use tidegate_model::{Command, Manager, Manifest, ObjectKind, ObjectRef};
use tidegate_proto::types::v1::FieldViolation;
use tidegate_replica::{RequestError, Result};

use super::plan::{Dialog, Plan, pinned, usage};
use crate::context::Context;
use crate::limits::MANIFEST_BYTES_MAX;
use crate::params::invalid;

const FIELD: &str = "manifest";

pub fn edit(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    (dialog.title, dialog.back) = ("Edit manifests".to_owned(), "/".to_owned());
    dialog.form.hidden("kind");
    dialog.form.hidden("id");
    let stored = stored(cx);
    let text = dialog.form.area(
        FIELD,
        "Manifests",
        stored.as_deref().unwrap_or_default(),
        "YAML or JSON. Separate objects with ---. They are applied together.",
    );
    stored?;
    if !dialog.is_submitted {
        return Ok(None);
    }
    let prepare = |Located { value: manifest, .. }: Located<Manifest>| {
        let is_loaded = loaded(cx).ok().flatten() == Some(manifest.document.spec.reference(cx.caller.principal()));
        let manager = if is_loaded { Manager::Editor } else { Manager::Apply };
        Manifest { document: pinned(cx, manifest.document), manager, ..manifest }
    };
    let command = Some(Command::Merge(parse(&text)?.into_iter().map(prepare).collect()));
    Ok(Some(Plan {
        command,
        verb: "Apply",
        command_line: usage("edit").to_owned(),
        next: Some("/audit?manual=on".to_owned()),
        ..Plan::default()
    }))
}

/// Adds the line of its object to each error of the state machine.
pub fn locate(cx: &Context<'_>, fields: &[FieldViolation]) -> Vec<FieldViolation> {
    let documents = parse(cx.params.all(FIELD).next().unwrap_or_default()).unwrap_or_default();
    let locate = |FieldViolation { document, field, value, rule, .. }: &FieldViolation| {
        let line = documents.get(document.unwrap_or_default() as usize).map_or(1, |located| located.line);
        violation(format!("line {line}: in the object that begins here, {field}: {value:?} {rule}"))
    };
    fields.iter().map(locate).collect()
}

/// The object that the editor was opened with.
fn loaded(cx: &Context<'_>) -> Result<Option<ObjectRef>> {
    let name = ObjectKind::parse(cx.params.get("kind")).zip(cx.params.optional("id"));
    name.map(|(kind, id)| ObjectRef::parse(kind, id)).transpose().map_err(invalid("id"))
}

/// The manifest of the requested object. It includes the revision, so that an edit cannot overwrite a later change.
fn stored(cx: &Context<'_>) -> Result<String> {
    let Some(name) = loaded(cx)? else { return Ok(String::new()) };
    let object = cx.view.catalog.get(&name).ok_or_else(|| RequestError::not_found(&name))?;
    let mut manifest = print::manifest(&object);
    if let Value::Map(fields) = &mut manifest {
        fields.push(("expected_version".to_owned(), Value::number(object.version())));
    }
    Ok(manifest.to_yaml())
}

fn parse(text: &str) -> Result<Vec<Located<Manifest>>> {
    let refuse = |rule: String| RequestError::Invalid(vec![violation(rule)]);
    if text.len() > MANIFEST_BYTES_MAX {
        return Err(refuse(format!("must have at most {} KiB. Use `tidegate apply` for more.", MANIFEST_BYTES_MAX >> 10)));
    }
    let text = tidegate_manifest::text::read(text.as_bytes()).map_err(|error| refuse(error.to_string()))?;
    let describe = |error: ManifestError| {
        let (line, source) = (error.line, text.lines().nth(error.line.saturating_sub(1)).unwrap_or_default());
        let message = ManifestError { source_name: format!("line {}", line.max(1)), line: 0, ..error };
        violation(format!("{message}\n{}", source.chars().take(160).collect::<String>()))
    };
    let documents = tidegate_manifest::parse_manifests(&[Source { name: FIELD.to_owned(), text: text.clone() }]);
    let documents = documents.map_err(|errors| RequestError::Invalid(errors.into_iter().map(describe).collect()))?;
    if documents.is_empty() { Err(refuse("enter at least one manifest.".to_owned())) } else { Ok(documents) }
}

fn violation(rule: String) -> FieldViolation {
    FieldViolation { field: FIELD.to_owned(), rule, ..FieldViolation::default() }
}
