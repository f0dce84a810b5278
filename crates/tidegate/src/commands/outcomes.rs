//! `rollout outcomes`: installation results of a release.

use tidegate_client::admin::v1::{CodeCount, CountOutcomesResponse, OutcomeCounts};
use tidegate_client::{Client, Consistency};
use tidegate_manifest::print::Value;
use tidegate_model::{Release, ReleaseId};
use tidegate_planning::plural;

use super::rollout::status::{print_crashes, rollback_progress};
use crate::cli::Output;
use crate::exit::Outcome;
use crate::lookup;
use crate::output::{columns, map, note, number, print, print_documents, print_line, text};

/// Runs `rollout outcomes`.
pub async fn outcomes(client: &Client, output: Output, release: &ReleaseId, by: Option<&str>) -> Outcome {
    let CountOutcomesResponse { outcomes, codes } = client.outcomes(release, by, Consistency::Linearizable).await?;
    if output != Output::Table {
        let (outcomes, codes) = (Value::List(outcomes.iter().map(row).collect()), Value::List(codes.iter().map(code).collect()));
        print(output, &map([("outcomes", outcomes), ("codes", codes)]), &[]);
        return Ok(());
    }
    if outcomes.is_empty() {
        note("the release has not been offered to any device yet");
        return Ok(());
    }
    let status = client.rollout_status(release, Consistency::Linearizable).await?.value;
    let stored = &lookup::downcast::<Release>(&status.release)?.body;
    let mut shown = columns("stage");
    shown.extend(by.map(|by| (by, "value")));
    shown.extend(columns("ran before=before, offered, downloading, installing, succeeded, failed, rolled_back, silent"));
    print_documents(output, outcomes.iter().map(row).collect(), &shown);
    let rolled_back: u64 = outcomes.iter().map(|counts| counts.rolled_back).sum();
    if rolled_back > 0 {
        print_line(format!("gates and `rollout status` count the {} that rolled back as failed", plural(rolled_back, "device")));
    }
    codes.iter().map(describe).for_each(print_line);
    print_crashes(client, release, &status).await;
    rollback_progress(client, stored).await.iter().for_each(|rollback| print_line(format!("rollback: {rollback}")));
    Ok(())
}

fn row(counts: &OutcomeCounts) -> Value {
    map([
        ("stage", text(&counts.stage)),
        ("value", text(&counts.value)),
        ("before", text(&counts.before)),
        ("offered", number(counts.offered)),
        ("downloading", number(counts.downloading)),
        ("installing", number(counts.installing)),
        ("succeeded", number(counts.succeeded)),
        ("failed", number(counts.failed)),
        ("rolled_back", number(counts.rolled_back)),
        ("silent", number(counts.silent)),
    ])
}

fn code(counted: &CodeCount) -> Value {
    map([("code", text(&counted.code)), ("count", number(counted.count)), ("is_new", Value::Bool(counted.is_new))])
}

fn describe(counted: &CodeCount) -> String {
    let new = if counted.is_new { ", not seen in any other release" } else { "" };
    format!("failure {}: {}{new}", counted.code, plural(counted.count, "report"))
}
