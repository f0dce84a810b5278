//! `deploy`: creates and publishes a release, and waits until the targets run it.

mod absent;
mod boards;
mod result;

use std::time::{Duration, Instant};

use tidegate_client::Client;
use tidegate_manifest::print::Value;
use tidegate_model::ProductId;
use tidegate_planning::holds;
use tidegate_planning::wait::was_gate_skipped;

use super::release::targets::NAMES_MAX;
use super::release::{Attempt, Created, create, images, inputs};
use super::rollout::wait;
use super::{change, which};
use crate::cli::Output;
use crate::cli::bundle::Deploy;
use crate::exit::{Failure, Outcome};
use crate::output::{note, text};
use crate::time;

/// Uploads the file, publishes a release, and waits until the last gate for its targets has passed. Repeating it resumes the wait.
pub async fn deploy(client: &Client, output: Output, arguments: &Deploy) -> Outcome {
    let mut timeout = wait::parse_timeout(arguments.max_wait.as_deref())?;
    let inputs = inputs::find(&arguments.file, arguments.number.as_deref())?;
    let version = arguments.number.clone().map_or_else(|| images::version(&inputs), Ok)?;
    let waits = !arguments.no_wait && !arguments.draft;
    let mut attempt = Attempt::First;
    // Many boards take several proposals.
    let created = loop {
        match create(client, output, (arguments, &version, &inputs), attempt).await {
            Err(Failure::AwaitsReview(id, message)) if waits => {
                note(format!("{message}; waiting (it stays open if this command ends)"));
                let started = Instant::now();
                tokio::select! {
                    approved = change::approved(client, id) => approved?,
                    () = tokio::time::sleep(timeout.unwrap_or(Duration::MAX)) => return Err(Failure::AwaitsReview(id, message)),
                }
                note(format!("change {id} was approved and executed; continuing with that release"));
                (timeout, attempt) = (timeout.map(|timeout| timeout.saturating_sub(started.elapsed())), Attempt::AfterApproval);
            }
            created => break created?,
        }
    };
    if arguments.dry_run || !waits {
        return created.require_all_boards();
    }
    if let Ok(product) = ProductId::new(&arguments.product)
        && let Ok(catalog) = which::catalog(client, &product).await
    {
        holds::windows(&catalog, time::now()).take(NAMES_MAX).for_each(note);
    }
    if !created.boards.is_empty() {
        return boards::wait(client, &arguments.product, &created.boards, timeout).await.and(created.require_all_boards());
    }
    let Created { release, until, selector, .. } = created;
    let reached = tokio::select! {
        reached = wait::wait_until(client, &release, &until, timeout) => reached?,
        _ = tokio::signal::ctrl_c() => {
            let next = format!("repeat the command to follow it, or pause it: tidegate pause {} --version {release}", arguments.product);
            return Err(Failure::TimedOut(format!("interrupted, but the rollout of {release} continues; {next}")));
        }
    };
    let summary = result::summarize(client, &reached, &selector, arguments.terms.insert_unphased).await;
    if reached.are_devices_offline {
        note(format!(
            "warning: most devices that installed {release} have stopped checking, and the gate cannot tell whether it is the cause. \
             Before you deploy it further, see `tidegate device list --known --product {}`",
            reached.release.product
        ));
    }
    let absent = summary.as_ref().map_or(Value::Null, |summary| Value::List(summary.absent.iter().map(text).collect()));
    wait::report(output, &reached, Some(("absent", absent)));
    let stuck = || reached.slots_advice().map(|advice| format!("cannot reach its other targets\n  {advice}"));
    let Some(problem) = summary.and_then(|summary| summary.problem).or_else(stuck) else { return Ok(()) };
    wait::note_failures(client, release.as_str()).await;
    let ended = if was_gate_skipped(&reached.release, &reached.policy) { "has no stage left" } else { "has passed its gates" };
    Err(Failure::Refused(format!("{release} {ended}, but {problem}")))
}
