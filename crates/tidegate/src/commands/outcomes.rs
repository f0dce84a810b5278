//! `rollout outcomes`: what became of the devices that were offered a release.

use tidegate_client::admin::v1::{CodeCount, CountOutcomesResponse, OutcomeCounts};
use tidegate_client::{Client, Consistency};
use tidegate_manifest::print::Value;
use tidegate_model::ReleaseId;

use crate::cli::Output;
use crate::exit::Outcome;
use crate::output::{map, note, number, print, print_documents, print_line, text};

/// Runs `rollout outcomes`.
pub async fn outcomes(client: &Client, output: Output, release: &ReleaseId, by: Option<&str>) -> Outcome {
    let CountOutcomesResponse { outcomes, codes } = client.outcomes(release, by, Consistency::Linearizable).await?;
    if output != Output::Table {
        let list = |rows: Vec<Value>| Value::List(rows);
        let codes = codes.iter().map(code).collect();
        print(output, &map([("outcomes", list(outcomes.iter().map(row).collect())), ("codes", list(codes))]), &[]);
        return Ok(());
    }
    if outcomes.is_empty() {
        note("no device was offered it yet");
        return Ok(());
    }
    let mut columns = vec![("stage", "stage")];
    columns.extend(by.map(|by| (by, "value")));
    columns.extend([
        ("ran before", "before"),
        ("offered", "offered"),
        ("downloading", "downloading"),
        ("installing", "installing"),
        ("healthy", "succeeded"),
        ("failed", "failed"),
        ("went back", "rolled_back"),
        ("silent", "silent"),
    ]);
    print_documents(output, outcomes.iter().map(row).collect(), &columns);
    codes.iter().map(sentence).for_each(print_line);
    Ok(())
}

fn row(counts: &OutcomeCounts) -> Value {
    map([
        ("stage", text(&counts.stage)),
        ("value", text(&counts.value)),
        ("before", text(&counts.before)),
        ("offered", number(Some(counts.offered))),
        ("downloading", number(Some(counts.downloading))),
        ("installing", number(Some(counts.installing))),
        ("succeeded", number(Some(counts.succeeded))),
        ("failed", number(Some(counts.failed))),
        ("rolled_back", number(Some(counts.rolled_back))),
        ("silent", number(Some(counts.silent))),
    ])
}

fn code(counted: &CodeCount) -> Value {
    map([("code", text(&counted.code)), ("count", number(Some(counted.count))), ("is_new", Value::Bool(counted.is_new))])
}

fn sentence(counted: &CodeCount) -> String {
    let new = if counted.is_new { ", which no other release has shown before" } else { "" };
    format!("failure {}: {}{new}", counted.code, counted.count)
}
