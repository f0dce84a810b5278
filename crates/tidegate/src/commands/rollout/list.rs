//! `rollout list`.

use tidegate_client::admin::v1::RolloutSummary;
use tidegate_client::{Client, Consistency};
use tidegate_controller::status::State;
use tidegate_manifest::print::Value;
use tidegate_model::{ProductId, RolloutState};

use super::{fetch, render};
use crate::cli::Output;
use crate::commands::rollback::review::awaiting_review;
use crate::exit::Outcome;
use crate::flags;
use crate::output::{columns, map, note, number, percentage, print_documents, text};
use crate::time::instant;

/// Bounds the explanations below the table.
const NOTES_MAX: usize = 20;

/// Prints the rollouts that are active or paused, or those of every state.
pub async fn list(client: &Client, output: Output, product: Option<&str>, include_all: bool) -> Outcome {
    let product = flags::optional("--product", product, ProductId::new)?;
    let rollouts = fetch::many(client, product.as_ref(), include_all, Consistency::Linearizable).await?;
    let columns = columns(
        "release, product, cohort, state, sub-status=sub_status, stage, share, tried, failed, next change=next_change_at",
    );
    print_documents(output, rollouts.iter().map(|rollout| row(output, rollout)).collect(), &columns);
    if output != Output::Table {
        return Ok(());
    }
    let is_open = |rollout: &RolloutSummary| {
        is_in_progress(rollout) || matches!(State::parse(&rollout.state), Some(State::Withdrawn | State::Held))
    };
    let stopped: Vec<_> = rollouts.iter().filter(|rollout| is_open(rollout) && render::obstacle(rollout).is_some()).collect();
    for rollout in stopped.iter().take(NOTES_MAX) {
        note(match rollout.held.as_ref().filter(|held| held.cause == rollout.cause) {
            Some(held) => format!("{} is {}", rollout.release, render::held_line(held)),
            None => format!("{}: {}", rollout.release, render::advice(rollout)),
        });
    }
    if stopped.len() > NOTES_MAX {
        note(format!("{} more do not progress; see `tidegate rollout status RELEASE`", stopped.len() - NOTES_MAX));
    }
    for finding in awaiting_review(client, product.as_ref()).await.iter().take(NOTES_MAX).map(|awaited| awaited.finding()) {
        note(format!("{}; see `{}`", finding.found, finding.advice));
    }
    if rollouts.is_empty() {
        note(if include_all {
            "no releases exist"
        } else {
            "no rollout is in progress; --all includes drafts and finished rollouts"
        });
    }
    Ok(())
}

fn is_in_progress(rollout: &RolloutSummary) -> bool {
    matches!(RolloutState::parse(&rollout.lifecycle), Some(RolloutState::Active | RolloutState::Paused))
}

fn row(output: Output, rollout: &RolloutSummary) -> Value {
    let live = Some(rollout).filter(|rollout| is_in_progress(rollout));
    let awaited = || (State::parse(&rollout.state) == Some(State::Waiting)).then(|| rollout.cause.clone());
    // ROLLED_BACK is also the state of a superseded release, whose devices keep it.
    let withdrawn = || (State::parse(&rollout.state) == Some(State::Withdrawn)).then(|| rollout.cause.clone());
    let label = render::obstacle(rollout).or_else(awaited).or_else(withdrawn).filter(|_| output == Output::Table);
    let sub_status = live.map(|live| if live.sub_status.is_empty() { live.reason.clone() } else { live.sub_status.clone() });
    let stage = live.map(|live| format!("{}/{} {}", live.stage_number, live.stage_count, live.stage));
    let counts = live.and_then(|live| live.stage_counts);
    let mut row = map([
        ("release", text(&rollout.release)),
        ("product", text(&rollout.product)),
        ("cohort", text(&rollout.cohort)),
        ("state", text(&rollout.lifecycle)),
        ("sub_status", text(label.or(sub_status).unwrap_or_default())),
        ("stage", text(stage.unwrap_or_default())),
        ("share", percentage(rollout.share_ppm)),
        ("tried", number(counts.map(|counts| counts.attempted))),
        ("failed", number(counts.map(|counts| counts.failed))),
        ("status", render::status(rollout)),
    ]);
    if let Value::Map(fields) = &mut row {
        fields.extend(rollout.next_change_at_ms.map(|at| ("next_change_at".to_owned(), instant(at))));
        fields.extend(rollout.held.as_ref().map(|held| ("held".to_owned(), render::held(held))));
    }
    row
}
