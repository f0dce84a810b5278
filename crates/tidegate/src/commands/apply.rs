//! `apply` and `diff`.

use tidegate_client::{Client, Consistency, Effect, Warning, Written};
use tidegate_manifest::print::{self as manifest_print, Value};
use tidegate_model::ObjectRef;
use tidegate_planning::{diff, plural};

use crate::cli::{Apply, Diff, Output};
use crate::commands::backup::abridged;
use crate::commands::compare;
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::lookup;
use crate::manifests::Manifests;
use crate::output::{columns, map, note, number, print, text};

/// Applies all documents as one log entry, or previews that.
pub async fn apply(client: &Client, output: Output, arguments: &Apply) -> Outcome {
    let mut manifests = Manifests::read(client, &arguments.files, arguments.known_failure).await?;
    if let Some(expected) = arguments.expected_version {
        let [manifest] = manifests.documents.as_mut_slice() else {
            return Err(Failure::usage("--expected-version requires exactly one document"));
        };
        manifest.document.expected_version = Some(expected);
    }
    if compare::is_requested(&arguments.fleet) && !arguments.dry_run {
        return Err(Failure::usage("--devices requires --dry-run"));
    }
    let id = request_id(client, &arguments.request)?;
    if !arguments.dry_run {
        report(output, &manifests.commit(client, &id).await?, false);
        return Ok(());
    }
    let (written, merged) = manifests.preview(client, &id).await?;
    if output == Output::Table || !compare::is_requested(&arguments.fleet) {
        report(output, &written, true);
    }
    compare::compare(client, output, &manifests, &merged, &arguments.fleet).await
}

/// Prints the field diff and the fleet comparison. With `--devices`, JSON and YAML output contain only the comparison.
pub async fn diff(client: &Client, output: Output, arguments: &Diff) -> Outcome {
    match show_changes(client, output, arguments).await {
        Ok(count) if arguments.exit_code && count > 0 => {
            Err(Failure::Refused(format!("{} would change", plural(count, "object"))))
        }
        // Exit code 1 is taken.
        Err(failure @ (Failure::Refused(_) | Failure::Local(_))) if arguments.exit_code => Err(Failure::usage(failure)),
        result => result.map(drop),
    }
}

/// Returns the number of objects that would change. The cluster merges them in a dry run, so the diff is what `apply` would do.
async fn show_changes(client: &Client, output: Output, arguments: &Diff) -> Outcome<usize> {
    let manifests = Manifests::read(client, &arguments.files, arguments.known_failure).await?;
    if arguments.exit_code && manifests.documents.is_empty() {
        return Err(Failure::usage("the manifests have no document, so there is nothing to compare"));
    }
    let (written, merged) = manifests.preview(client, &client.request_id()).await?;
    let mut changes = Vec::new();
    for outcome in written.objects.iter().filter(|outcome| outcome.effect != Effect::Unchanged) {
        let mut fields = Vec::new();
        if let Some(wanted) = merged.get(&outcome.object).map(manifest_print::document) {
            let read = if outcome.effect == Effect::Created {
                None
            } else {
                lookup::optional(client.get(&outcome.object, Consistency::Linearizable).await)?
            };
            fields = diff::fields(read.map(|read| manifest_print::manifest(&read.value)).as_ref(), &wanted);
        }
        changes.push((outcome, fields));
    }
    if output == Output::Table {
        changes.iter().for_each(|(outcome, fields)| show_diff(&outcome.object, outcome.effect, fields));
    } else if !compare::is_requested(&arguments.fleet) {
        let list = changes.iter().map(|(outcome, fields)| {
            let (object, fields) = (&outcome.object, Value::List(fields.iter().map(diff::Field::to_value).collect()));
            map([
                ("kind", text(object.kind().as_str())),
                ("id", text(object.id())),
                ("effect", text(name(outcome.effect))),
                ("fields", fields),
            ])
        });
        print(output, &map([("changes", Value::List(list.collect())), ("config_version", number(written.config_version))]), &[]);
    }
    warn(&written);
    compare::compare(client, output, &manifests, &merged, &arguments.fleet).await?;
    Ok(changes.len())
}

/// Prints the result and warnings of a write.
pub fn report(output: Output, written: &Written, is_dry: bool) {
    print_effects(output, written, is_dry);
    if output == Output::Table {
        let verb = if is_dry { "nothing was changed; validated at" } else { "committed at" };
        note(format!("{verb} config version {}", written.config_version));
    }
    warn(written);
}

/// Prints what a write did to each object.
pub fn print_effects(output: Output, written: &Written, is_dry: bool) {
    let objects = written.objects.iter().map(|outcome| row(&outcome.object, outcome.effect, outcome.version)).collect();
    let value = Value::List(objects);
    if output == Output::Table {
        print(output, &value, &columns("object=kind, id, effect, version"));
    } else {
        let result = map([
            ("objects", value),
            ("config_version", number(written.config_version)),
            ("dry_run", Value::Bool(is_dry)),
            ("warnings", Value::List(written.warnings.iter().map(|warning| text(&warning.message)).collect())),
        ]);
        print(output, &result, &[]);
    }
}

/// Prints the warnings of a write.
pub fn warn(written: &Written) {
    // The releases of many boards can all have the same one, except for their IDs.
    let mut alike: Vec<(String, &Warning, Vec<String>)> = Vec::new();
    for warning in &written.warnings {
        let id = warning.object.as_ref().map(ObjectRef::id).unwrap_or_default();
        let pattern = warning.message.replace(&id, "");
        match alike.iter_mut().find(|(own, first, _)| *own == pattern || first.message == warning.message) {
            Some((_, first, others)) => others.extend((first.message != warning.message).then_some(id)),
            None => alike.push((pattern, warning, Vec::new())),
        }
    }
    for (_, first, others) in alike {
        let likewise = if others.is_empty() { String::new() } else { format!("; likewise {}", abridged(&others)) };
        note(format!("warning: {}: {}{likewise}", first.code, first.message));
    }
}

fn name(effect: Effect) -> &'static str {
    match effect {
        Effect::Created => "created",
        Effect::Changed => "changed",
        Effect::Unchanged => "unchanged",
        Effect::Deleted => "deleted",
    }
}

fn row(object: &ObjectRef, effect: Effect, version: u64) -> Value {
    map([
        ("kind", text(object.kind().as_str())),
        ("id", text(object.id())),
        ("effect", text(name(effect))),
        ("version", number(version)),
    ])
}

/// Prints an object with its added (`+`), removed (`-`) and changed (`~`) fields.
fn show_diff(reference: &ObjectRef, effect: Effect, fields: &[diff::Field]) {
    let suffix = match effect {
        Effect::Created => " (new)",
        Effect::Deleted => " (deleted)",
        Effect::Changed | Effect::Unchanged => "",
    };
    println!("{reference}{suffix}");
    fields.iter().for_each(|field| println!("  {field}"));
}
