//! `import fcos|appcast`: makes cohorts match a stream or feed.

use tidegate_client::{Client, Consistency, Run};
use tidegate_manifest::stream::{Known, Plan};
use tidegate_manifest::{Source, appcast, fcos};
use tidegate_model::{CohortId, Command, Object, Product, ProductId, Protocol, Spec, StoredBody as _, VersionScheme};
use tidegate_planning::release::Target;

use super::{comparison, entries, product};
use crate::cli::Output;
use crate::cli::import::ImportStream;
use crate::commands::apply::report;
use crate::commands::release::target;
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::{files, lookup, time};

const NO_INDEX: &str = "the stream names no commits or images, so Zincati is offered none of its new releases, and they cannot be \
                        added later: pass the stream's releases.json with --releases";

/// The format, with its own options.
pub enum Format {
    Fcos { index: Option<Source> },
    Appcast { channels: Vec<(String, CohortId)>, feed_url: Option<String>, insert_unphased: bool },
}

/// Runs one of these imports.
pub async fn import(client: &Client, output: Output, arguments: &ImportStream, format: Format) -> Outcome {
    let source = files::read(&arguments.file)?;
    let product = ProductId::new(&arguments.product).map_err(Failure::flag("product"))?;
    let cohort = CohortId::new(&arguments.cohort).map_err(Failure::flag("cohort"))?;
    let target = target(client, Some(product.as_str()), Some(cohort.as_str())).await?;
    let state = client.export(None, Consistency::Linearizable).await?;
    let (protocol, mut plan) = plan(format, &source, &target, &state.value)?;
    let scheme = enable(&mut plan, &target, protocol, &state.value);
    for line in &plan.summary {
        note(line);
    }
    for warning in &plan.warnings {
        note(format!("warning: {warning}"));
    }
    if plan.has_no_items && !arguments.allow_empty {
        let name = &source.name;
        return Err(Failure::usage(format!(
            "INVALID_OBJECT: nothing was applied\n{name}: must have an item for cohort {cohort}: an empty import stops all its \
             releases (confirm with --allow-empty)"
        )));
    }
    if plan.commands.is_empty() {
        note(format!("nothing to change at config version {}", state.config_version));
    } else {
        write(client, output, arguments, &entries::of_stream(plan.commands, &state.value)?).await?;
    }
    // The import has succeeded, even if the result cannot be read back.
    if !arguments.dry_run
        && let Ok((catalog, _)) = lookup::catalog(client, &product).await
    {
        comparison::lines(comparison::of_stream(protocol, &plan.served, &catalog, scheme)).iter().for_each(note);
    }
    Ok(())
}

fn plan(format: Format, source: &Source, target: &Target, objects: &[Object]) -> Outcome<(Protocol, Plan)> {
    let Target { product, cohort, .. } = target;
    let known = || Known::from_objects(objects, product, cohort);
    Ok(match format {
        Format::Fcos { index: Some(index) } => {
            (Protocol::Cincinnati, fcos::import_with_index(source, &index, product, cohort, &known())?)
        }
        Format::Fcos { index: None } => {
            let mut plan = fcos::import(&source.name, &source.text, product, cohort, &known())?;
            plan.warnings.push(NO_INDEX.to_owned());
            (Protocol::Cincinnati, plan)
        }
        Format::Appcast { channels, feed_url, insert_unphased } => {
            let target =
                appcast::Target { product: product.clone(), cohort: cohort.clone(), channels, feed_url, insert_unphased };
            (Protocol::Sparkle, appcast::import(source, &target, objects, time::now())?)
        }
    })
}

/// Makes the plan enable `protocol`. Returns the version scheme of the product.
fn enable(plan: &mut Plan, target: &Target, protocol: Protocol, objects: &[Object]) -> VersionScheme {
    let applied = plan.commands.iter_mut().find_map(|command| match command {
        Command::Apply(documents) => Some(documents),
        _ => None, // A plan has at most one apply, between its transitions.
    });
    let Some(stored) = objects.iter().filter_map(Product::of).find(|stored| stored.body.id == target.product) else {
        let first = applied.and_then(|documents| documents.first_mut());
        let Some(Spec::Product(new)) = first.map(|document| &mut document.spec) else { return target.scheme.released() };
        plan.summary.extend(product::enable(new, target, protocol));
        return new.version_scheme;
    };
    let mut wanted = stored.body.clone();
    plan.summary.extend(product::enable(&mut wanted, target, protocol));
    match (product::document(wanted, Some(stored)), applied) {
        (Some(document), Some(documents)) => documents.insert(0, document),
        (Some(document), None) => plan.commands.push(Command::Apply(vec![document])),
        (None, _) => {}
    }
    stored.body.version_scheme
}

async fn write(client: &Client, output: Output, arguments: &ImportStream, entries: &[Vec<Command>]) -> Outcome {
    let id = request_id(client, &arguments.request)?;
    if arguments.dry_run {
        let written = client.batch(&entries[0], &id, Run::Dry).await?;
        report(output, &written, true);
        if entries.len() > 1 {
            note(format!("validated only the first of {} log entries, because the others depend on it", entries.len()));
        }
        return Ok(());
    }
    report(output, &entries::commit_all(client, entries, &id).await?, false);
    Ok(())
}
