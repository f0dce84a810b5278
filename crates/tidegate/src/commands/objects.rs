//! `get`, `delete`, `history` and `export`.

use std::collections::BTreeMap;

use tidegate_client::{Client, Consistency, Run};
use tidegate_manifest::appcast;
use tidegate_manifest::print::{self as manifest_print, Value, view};
use tidegate_model::{CascadeDelete, CohortId, Command, Object, ObjectKind, ObjectRef, ProductId, environment};
use tidegate_planning::comparison::catalog_of;
use tidegate_proto::types::v1 as types;

use super::apply::{report, warn};
use super::rollout::status::{deadline, describe_deadline};
use crate::cli::{self, Delete, Export, Get, ObjectName, Output};
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, note, number, print, print_documents, print_text, text};
use crate::time::instant;
use crate::{confirm, flags, names, time};

/// Covers every revision that the cluster can retain.
const HISTORY_ROWS_MAX: usize = 1_000;

/// Prints one object, or all of a kind.
pub async fn get(client: &Client, output: Output, arguments: &Get) -> Outcome {
    let kind = names::kind(&arguments.kind)?;
    let product = arguments.product.as_deref();
    let consistency = match arguments.consistency {
        cli::Consistency::Linearizable => Consistency::Linearizable,
        cli::Consistency::Local => Consistency::Local,
    };
    match &arguments.id {
        Some(id) => {
            let reference = names::resolve(client, kind, id, product, consistency).await?;
            let object = client.get(&reference, consistency).await?.value;
            show(output, kind, vec![view(&object)], true);
            if let Object::Release(stored) = &object {
                deadline(client, &stored.body, consistency).await.map(describe_deadline).into_iter().for_each(note);
            }
        }
        None => {
            let product = flags::optional("--product", product, ProductId::new)?;
            let objects = client.list(kind, product.as_ref(), consistency).await?.value;
            show(output, kind, objects.iter().map(view).collect(), false);
        }
    }
    Ok(())
}

/// Removes an object.
pub async fn delete(client: &Client, output: Output, arguments: &Delete) -> Outcome {
    let ObjectName { kind, id, product } = &arguments.object;
    let kind = names::kind(kind)?;
    let reference = names::resolve(client, kind, id, product.as_deref(), Consistency::Linearizable).await?;
    if arguments.cascade {
        return delete_cascading(client, output, arguments, reference).await;
    }
    let id = request_id(client, &arguments.request)?;
    let written = match client.delete(&reference, arguments.expected_version, &id).await {
        Err(error) if error.code() == "IN_USE" && kind == ObjectKind::Product => {
            let hint = format!(
                "to delete it with all of its objects, complete or roll back its rollouts, and run: tidegate delete product {} --cascade",
                reference.id()
            );
            return Err(Failure::Refused(format!("{}\n  {hint}", Failure::from(error))));
        }
        result => result?,
    };
    let gone = map([("kind", text(kind.as_str())), ("id", text(reference.id())), ("effect", text("deleted"))]);
    if output == Output::Table {
        print(output, &gone, &columns("object=kind, id, effect"));
        note(format!("committed at config version {}", written.config_version));
        if let ObjectRef::Device(product, _) = &reference {
            note(format!("what the device reported is kept; to erase it: tidegate device forget KEY --product {product}"));
        }
    } else {
        let config_version = number(written.config_version);
        print(output, &map([("objects", Value::List(vec![gone])), ("config_version", config_version)]), &[]);
    }
    warn(&written);
    Ok(())
}

/// Prints the revisions of an object, newest first.
pub async fn history(client: &Client, output: Output, arguments: &ObjectName) -> Outcome {
    let ObjectName { kind, id, product } = arguments;
    let (kind, product) = (names::kind(kind)?, product.as_deref());
    let reference = match names::resolve(client, kind, id, product, Consistency::Linearizable).await {
        Err(Failure::Refused(_)) => deleted(client, kind, id, product).await?,
        other => other?,
    };
    let rows = client.history(&reference, HISTORY_ROWS_MAX).await?;
    let values = rows.into_iter().map(|row| {
        let change = row.change.and_then(|change| change.kind);
        let is_deleted = matches!(change, Some(types::change::Kind::Remove(_)));
        let content = match change {
            // This build may be unable to decode an object from a newer one.
            Some(types::change::Kind::Put(object)) => Object::try_from(object).map(|object| view(&object)).ok(),
            Some(types::change::Kind::Remove(_)) | None => None,
        };
        map([
            ("version", number(row.version)),
            ("config_version", number(row.config_version)),
            ("at", instant(row.at_ms)),
            ("by", text(row.principal)),
            ("deleted", Value::Bool(is_deleted)),
            ("object", content.unwrap_or(Value::Null)),
        ])
    });
    print_documents(output, values.collect(), &columns("version, config_version, at, by, deleted"));
    Ok(())
}

/// Removes a product with all of its objects, after confirmation.
async fn delete_cascading(client: &Client, output: Output, arguments: &Delete, reference: ObjectRef) -> Outcome {
    let ObjectRef::Product(product) = reference else { return Err(Failure::usage("--cascade applies only to a product")) };
    let batch = [Command::from(CascadeDelete { product: product.clone(), expected_version: arguments.expected_version })];
    if !arguments.yes {
        match client.batch(&batch, &client.request_id(), Run::Dry).await {
            Ok(plan) => {
                note(format!(
                    "this deletes product {product}, its fleet state and its events; objects: {}",
                    counts(plan.objects.iter().map(|it| &it.object))
                ));
                confirm::ask("This cannot be undone. Continue?")?;
            }
            Err(error) if confirm::is_interactive() => return Err(error.into()),
            // The write reports the same error, unless it is a retry of a deletion that succeeded.
            Err(_) => {}
        }
    }
    let id = request_id(client, &arguments.request)?;
    report(output, &client.batch(&batch, &id, Run::Commit).await?, false);
    Ok(())
}

/// The number of objects of each kind, such as `bundle 2, product 1`.
pub fn counts<'o>(objects: impl Iterator<Item = &'o ObjectRef>) -> String {
    let mut counts = BTreeMap::<_, usize>::new();
    for object in objects {
        *counts.entry(object.kind().as_str()).or_default() += 1;
    }
    counts.iter().map(|(kind, count)| format!("{kind} {count}")).collect::<Vec<_>>().join(", ")
}

/// Resolves a deleted object through its history.
async fn deleted(client: &Client, kind: ObjectKind, id: &str, product: Option<&str>) -> Outcome<ObjectRef> {
    let mut found = Vec::new();
    for candidate in names::candidates(client, kind, id, product, Consistency::Linearizable).await? {
        if !client.history(&candidate, 1).await?.is_empty() {
            found.push(candidate);
        }
    }
    names::one_of(kind, id, found)
}

/// Prints manifests that recreate everything in an empty cluster, or a cohort as a feed.
pub async fn export(client: &Client, output: Output, arguments: &Export) -> Outcome {
    let product = flags::optional("--product", arguments.product.as_deref(), ProductId::new)?;
    let objects = client.export(product.as_ref().filter(|_| !arguments.appcast), Consistency::Linearizable).await?.value;
    if let Some(product) = product.as_ref().filter(|_| !arguments.appcast) {
        // Fails if it does not exist.
        client.get(&ObjectRef::Product(product.clone()), Consistency::Linearizable).await?;
    }
    if let (true, Some(product), Some(cohort)) = (arguments.appcast, product, &arguments.cohort) {
        let cohort = CohortId::new(cohort).map_err(Failure::flag("--cohort"))?;
        let now = time::now();
        let feed = appcast::export(&objects, &product, &cohort, arguments.channels, now);
        let feed = feed.map_err(|rule| Failure::Refused(format!("NOT_FOUND: {rule}")))?;
        feed.warnings.iter().for_each(|warning| note(format!("warning: {warning}")));
        print_text(&feed.xml);
        return Ok(());
    }
    let output = if output == Output::Table { Output::Yaml } else { output };
    print_documents(output, manifest_print::export(&objects), &[]);
    warn_about_environments(objects);
    Ok(())
}

/// A manifest cannot say that a cohort was split off another.
fn warn_about_environments(objects: Vec<Object>) {
    let catalog = catalog_of(objects.into_iter().filter(|object| !matches!(object, Object::Device(_))));
    for (product, cohort) in catalog.cohorts().keys() {
        if let Some(parent) = environment::parent(&catalog, product, cohort) {
            note(format!("warning: in another cluster, holds on cohort {parent} of {product} will not apply to cohort {cohort}"));
        }
    }
}

fn show(output: Output, kind: ObjectKind, mut values: Vec<Value>, is_one: bool) {
    let columns = &columns(columns_of(kind));
    if is_one && output != Output::Table {
        return print(output, &values.remove(0), columns);
    }
    print_documents(output, values, columns);
}

fn columns_of(kind: ObjectKind) -> &'static str {
    match kind {
        ObjectKind::Product => "id, scheme=version_scheme, default_cohort, rev=status.version",
        ObjectKind::Bundle => "id, product, version, state=status.state, rev=status.version",
        ObjectKind::Release => {
            "id, cohort, version, state=status.state, stage=status.stage_index, required, disabled, \
             next=status.next, rev=status.version"
        }
        ObjectKind::Policy => "release, stages, rev=status.version",
        ObjectKind::Device => "id, product, cohort, state, tags, rev=status.version",
        ObjectKind::Hold => "id, product, hold, scope, release, bundle, until, rev=status.version",
        ObjectKind::Override => "id, product, bundle, ends=ends_at, rev=status.version",
        ObjectKind::Exclusion => "id, key, groups, rev=status.version",
        ObjectKind::Attestation => "bundle, type, by, evidence",
        ObjectKind::Failure => "product, bundle, device, cause, until",
        // Cohorts have no further columns.
        _ => "id, product, rev=status.version",
    }
}
