//! `apply` and `diff`.

use tidegate_client::{Client, Consistency, Effect, Run, Written};
use tidegate_manifest::print::{self as manifest_print, Value};
use tidegate_model::ObjectRef;

use crate::cli::{Apply, Diff, Output};
use crate::commands::compare;
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::manifests::Manifests;
use crate::output::{map, note, number, print, text};
use crate::{diff, lookup, names};

/// Applies all documents as one log entry, or previews that.
pub async fn apply(client: &Client, output: Output, arguments: &Apply) -> Outcome {
    let mut manifests = Manifests::read(&arguments.files)?;
    if let Some(expected) = arguments.expected_version {
        let [document] = manifests.documents.as_mut_slice() else {
            return Err(Failure::usage("--expected-version requires exactly one document"));
        };
        document.expected_version = Some(expected);
    }
    if compare::is_requested(&arguments.fleet) && !arguments.dry_run {
        return Err(Failure::usage("--devices requires --dry-run"));
    }
    let id = request_id(client, &arguments.request)?;
    let run = if arguments.dry_run { Run::Dry } else { Run::Commit };
    let written = client.apply(&manifests.documents, &id, run).await.map_err(|error| manifests.locate_error(error))?;
    if output == Output::Table || !compare::is_requested(&arguments.fleet) {
        report(output, &written, arguments.dry_run);
    }
    if arguments.dry_run { compare::compare(client, output, &manifests, &arguments.fleet).await } else { Ok(()) }
}

/// Prints the field diff and the fleet comparison. With `--devices`, JSON and YAML output contain only the comparison.
pub async fn diff(client: &Client, output: Output, arguments: &Diff) -> Outcome {
    let manifests = Manifests::read(&arguments.files)?;
    let id = client.request_id();
    let written = client.apply(&manifests.documents, &id, Run::Dry).await.map_err(|error| manifests.locate_error(error))?;
    let are_fields_shown = output == Output::Table || !compare::is_requested(&arguments.fleet);
    for document in manifests.documents.iter().filter(|_| are_fields_shown) {
        let reference = names::of_document(document);
        let current = lookup::optional(client.get(&reference, Consistency::Linearizable).await)?
            .map(|read| manifest_print::manifest(&read.value));
        diff::show(&reference, current.as_ref(), &manifest_print::document(document));
    }
    warn(&written);
    compare::compare(client, output, &manifests, &arguments.fleet).await
}

/// Prints the result and warnings of a write.
pub fn report(output: Output, written: &Written, is_dry: bool) {
    let objects = written.objects.iter().map(|outcome| row(&outcome.object, outcome.effect, outcome.version)).collect();
    let value = Value::List(objects);
    if output == Output::Table {
        print(output, &value, &[("object", "kind"), ("id", "id"), ("effect", "effect"), ("version", "version")]);
        let verb = if is_dry { "nothing was changed; validated at" } else { "committed at" };
        note(format!("{verb} config version {}", written.config_version));
    } else {
        let result = map([
            ("objects", value),
            ("config_version", number(written.config_version)),
            ("dry_run", Value::Bool(is_dry)),
            ("warnings", Value::List(written.warnings.iter().map(|warning| text(&warning.message)).collect())),
        ]);
        print(output, &result, &[]);
    }
    warn(written);
}

/// Prints the warnings of a write.
pub fn warn(written: &Written) {
    for warning in &written.warnings {
        note(format!("warning: {}: {}", warning.code, warning.message));
    }
}

fn row(object: &ObjectRef, effect: Effect, version: u64) -> Value {
    let effect = match effect {
        Effect::Created => "created",
        Effect::Changed => "changed",
        Effect::Unchanged => "unchanged",
        Effect::Deleted => "deleted",
    };
    map([
        ("kind", text(object.kind().as_str())),
        ("id", text(object.id())),
        ("effect", text(effect)),
        ("version", number(version)),
    ])
}
