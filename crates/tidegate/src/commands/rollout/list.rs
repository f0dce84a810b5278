//! `rollout list`.

use tidegate_client::{Client, Consistency};
use tidegate_manifest::print::Value;
use tidegate_model::{ObjectKind, ProductId, Release, RolloutState};

use super::held;
use crate::cli::Output;
use crate::exit::{Failure, Outcome};
use crate::lookup;
use crate::output::{map, note, number, percentage, print_documents, text};
use crate::time::instant;

/// Bounds the rows, since each may need a status request.
const ROLLOUTS_MAX: usize = 1_000;

/// Prints the rollouts that are active or paused, or those of every state.
pub async fn list(client: &Client, output: Output, product: Option<&str>, include_all: bool) -> Outcome {
    let product = product.map(ProductId::new).transpose().map_err(Failure::flag("--product"))?;
    let mut releases = lookup::list::<Release>(client, ObjectKind::Release, product.as_ref()).await?;
    releases.retain(|release| include_all || is_in_progress(release));
    if releases.len() > ROLLOUTS_MAX {
        // The omitted ones must not be those that need an operator.
        releases.sort_by_key(|release| release.rollout.state != RolloutState::Paused && release.rollout.held().is_none());
    }
    let (mut rows, mut notes, mut omitted) = (Vec::new(), Vec::new(), 0_usize);
    for release in &releases {
        if rows.len() == ROLLOUTS_MAX {
            omitted += 1;
        } else if is_in_progress(release) {
            rows.push(progress(client, output, release, &mut notes).await?);
        } else {
            rows.push(row(release, ["", ""], None, None));
        }
    }
    let is_empty = rows.is_empty();
    let columns = [
        ("release", "release"),
        ("product", "product"),
        ("cohort", "cohort"),
        ("state", "state"),
        ("sub-status", "sub_status"),
        ("stage", "stage"),
        ("share", "share"),
        ("tried", "tried"),
        ("failed", "failed"),
        ("next change", "next_change_at"),
    ];
    print_documents(output, rows, &columns);
    notes.iter().for_each(note);
    if omitted > 0 {
        note(format!("{omitted} more not shown; filter with --product"));
    }
    if is_empty && output == Output::Table {
        note(if include_all {
            "no releases exist"
        } else {
            "no rollout is in progress; --all includes drafts and finished rollouts"
        });
    }
    Ok(())
}

fn is_in_progress(release: &Release) -> bool {
    matches!(release.rollout.state, RolloutState::Active | RolloutState::Paused)
}

async fn progress(client: &Client, output: Output, release: &Release, notes: &mut Vec<String>) -> Outcome<Value> {
    let status = client.rollout_status(&release.id, Consistency::Linearizable).await?.value;
    let counts = status.progress.as_ref().and_then(|progress| progress.counts);
    let stage = format!("{}/{} {}", release.rollout.stage_index + 1, status.stage_count, status.stage);
    let held = held::of(&status);
    let sub_status = match &held {
        Some(held) if output == Output::Table => held::label(held),
        Some(_) | None => status.sub_status.clone().unwrap_or_else(|| release.rollout.reason.clone()),
    };
    if let Some(held) = held.as_ref().filter(|_| output == Output::Table) {
        notes.push(format!("{} is {}", release.id, held::line(held)));
    }
    let mut row = row(release, [&stage, &sub_status], counts.map(|counts| (counts.attempted, counts.failed)), status.share_ppm);
    if let Value::Map(fields) = &mut row {
        fields.extend(status.next_change_at.map(|at| ("next_change_at".to_owned(), instant(at.as_millis()))));
        fields.extend(held.as_ref().map(|held| ("held".to_owned(), held::value(Some(held)))));
    }
    Ok(row)
}

fn row(release: &Release, [stage, sub_status]: [&str; 2], counts: Option<(u64, u64)>, share: Option<u32>) -> Value {
    map([
        ("release", text(release.id.as_str())),
        ("product", text(release.product.as_str())),
        ("cohort", text(release.cohort.as_str())),
        ("state", text(release.rollout.state.as_str())),
        ("sub_status", text(sub_status)),
        ("stage", text(stage)),
        ("share", percentage(share)),
        ("tried", number(counts.map(|(tried, _)| tried))),
        ("failed", number(counts.map(|(_, failed)| failed))),
    ])
}
