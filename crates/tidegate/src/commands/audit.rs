//! `audit`.

mod export;

use tidegate_client::Client;
use tidegate_machine::limits::AUDIT_NAMES_MAX;
use tidegate_manifest::print::Value;
use tidegate_model::ObjectRef;
use tidegate_proto::storage::v1::audit_row;

use crate::cli::{Audit, Output};
use crate::exit::Outcome;
use crate::output::{columns, map, number, print_documents, text};
use crate::time::instant;

/// Runs an audit command.
pub async fn audit(client: impl Fn() -> Outcome<Client>, output: Output, command: &Audit) -> Outcome {
    match command {
        Audit::Tail { lines } => tail(&client()?, output, *lines).await,
        Audit::Head => export::head(&client()?).await,
        Audit::Export { file } => export::export(&client()?, file).await,
        Audit::Verify { file, head } => export::verify(output, file, head),
    }
}

/// Prints the latest records in chronological order.
async fn tail(client: &Client, output: Output, lines: u32) -> Outcome {
    let mut rows = client.audit(None, usize::try_from(lines).unwrap_or(usize::MAX)).await?;
    rows.reverse();
    let values = rows.into_iter().map(|row| {
        let objects = row.objects.into_iter().filter_map(|object| ObjectRef::try_from(object).ok());
        let objects: Vec<String> = objects.map(|object| object.to_string()).collect();
        let action = if output == Output::Table { with_objects(row.action, &objects) } else { row.action };
        map([
            ("index", number(row.index)),
            ("at", instant(row.at_ms)),
            ("by", text(row.principal)),
            ("action", text(action)),
            ("reason", text(row.reason.unwrap_or_default())),
            ("result", text(verdict(row.result))),
            ("request_id", text(row.request_id)),
            ("replayed", Value::Bool(row.replayed)),
            ("objects", Value::List(objects.iter().map(text).collect())),
        ])
    });
    print_documents(output, values.collect(), &columns("index, at, by, action, reason, result"));
    Ok(())
}

/// Adds the changed objects to an action that only counts them, as those written below cluster version 6 do.
fn with_objects(action: String, objects: &[String]) -> String {
    let is_count = matches!(action.split_once(' '), Some(("apply" | "batch", count)) if count.parse::<u32>().is_ok());
    if !is_count || objects.is_empty() {
        return action;
    }
    let (named, rest) = objects.split_at(objects.len().min(AUDIT_NAMES_MAX));
    format!("{action}: {}{}", named.join(", "), if rest.is_empty() { "" } else { ", ..." })
}

fn verdict(result: Option<audit_row::Result>) -> String {
    match result {
        Some(audit_row::Result::ConfigVersion(config_version)) => format!("done at {config_version}"),
        Some(audit_row::Result::Refused(code)) => code,
        None => "started".to_owned(),
    }
}
