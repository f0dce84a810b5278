//! `rollback`: prints the plan, applies it, and follows the devices until they are back.

mod printer;
pub mod progress;
pub mod review;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures_util::{StreamExt as _, stream};
use tidegate_client::Client;
use tidegate_client::admin::v1::{RollbackRequest, RollbackResponse};
use tidegate_model::continuous::successors;
use tidegate_model::{Release, ReleaseId, RolloutState, Span};
use tidegate_planning::plural;

use self::printer::Printer;
use self::progress::Progress;
use super::release::operation::failure;
use super::rollout::wait;
use super::{change, which};
use crate::cli::Output;
use crate::cli::rollback::Rollback;
use crate::confirm;
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::{lookup, time};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const POLL_INTERVAL_PER_BOARD: Duration = Duration::from_millis(100);
/// Boards that are followed at once. Each takes one of the scans that a node caches.
const FOLLOWED_MAX: usize = 200;

/// Runs the command. Repeating it follows the same rollback.
pub async fn rollback(client: &Client, output: Output, arguments: &Rollback) -> Outcome {
    let only = |release| Rollback { which: which::only(&arguments.which, release), ..arguments.clone() };
    let single = &Printer::new(output, 1);
    // Without boards, the server resolves the release, so a stop does not wait for a read of the catalog.
    if !which::has_boards(client, &arguments.which).await? {
        return one(client, single, arguments).await;
    }
    let (selection, catalog) = which::read(client, &arguments.which).await?;
    let boards = selection.to_roll_back(&catalog, arguments.which.board.as_deref(), arguments.to.as_deref());
    match boards.map_err(Failure::usage)?[..] {
        [] => one(client, single, arguments).await,
        [release] => one(client, single, &only(release)).await,
        ref several => {
            let printer = Printer::new(output, several.len());
            let outcome = of_boards(client, &printer, arguments, several.iter().copied().map(only).collect()).await;
            printer.finish();
            outcome
        }
    }
}

/// Starts the rollbacks of all boards before it waits for any. One that is refused does not hold up the others.
async fn of_boards(client: &Client, printer: &Printer, arguments: &Rollback, mut boards: Vec<Rollback>) -> Outcome {
    let question = format!("Withdrawing is permanent. Roll back {} boards?", boards.len());
    confirm::unless(arguments.yes || arguments.dry_run, &question)?;
    let (mut outcome, mut changes) = (Ok(()), Vec::new());
    for board in &mut boards {
        (board.yes, board.no_wait, board.which.request.request_id) = (true, true, None);
        match one(client, printer, board).await {
            Err(Failure::AwaitsReview(id, _)) => changes.push(id),
            result => keep_refusal(&mut outcome, result)?,
        }
    }
    let waits = !arguments.no_wait && !arguments.dry_run && outcome.is_ok();
    if let Some(first) = changes.first() {
        let ids = Vec::from_iter(changes.iter().map(u64::to_string)).join(" ");
        let message = format!(
            "REVIEW_REQUIRED: {} stopped, and their devices go back after `tidegate change approve {ids}`",
            plural(changes.len(), "board")
        );
        if !waits && outcome.is_ok() {
            return Err(Failure::AwaitsReview(*first, message));
        }
        note(message);
    }
    boards.retain(|_| waits);
    boards.iter_mut().for_each(|board| board.no_wait = false);
    let results = stream::iter(&boards).map(|board| one(client, printer, board)).buffered(FOLLOWED_MAX).collect::<Vec<_>>().await;
    let (unfinished, others): (Vec<_>, Vec<_>) = results.into_iter().partition(|it| matches!(it, Err(Failure::TimedOut(_))));
    others.into_iter().try_for_each(|result| keep_refusal(&mut outcome, result))?;
    outcome?;
    if unfinished.is_empty() {
        return Ok(());
    }
    let count = format!("{} of {}", unfinished.len(), plural(boards.len(), "board"));
    Err(Failure::TimedOut(format!("the rollback continues for {count}; repeat the command to follow it")))
}

/// Adds the refusal of one board to the `outcome`. Other failures end the command.
fn keep_refusal(outcome: &mut Outcome, result: Outcome) -> Outcome {
    *outcome = match (&*outcome, result) {
        (Ok(()), result @ Err(Failure::Refused(_) | Failure::AwaitsReview(..))) => result,
        (Err(earlier), Err(Failure::Refused(message))) => Err(Failure::Refused(merged(earlier, &message))),
        (Err(earlier), Err(Failure::AwaitsReview(id, message))) => Err(Failure::AwaitsReview(id, merged(earlier, &message))),
        (_, result) => return result,
    };
    Ok(())
}

/// The causes of two failures, followed by their indented remedies. Each line appears once.
fn merged(earlier: &Failure, later: &str) -> String {
    let (earlier, mut seen) = (earlier.to_string(), BTreeSet::new());
    let mut lines = Vec::from_iter(earlier.lines().chain(later.lines()).filter(|line| seen.insert(*line)));
    lines.sort_by_key(|line| line.starts_with(' '));
    lines.join("\n")
}

async fn one(client: &Client, printer: &Printer, arguments: &Rollback) -> Outcome {
    let timeout = wait::parse_timeout(arguments.max_wait.as_deref())?;
    let bake = arguments.bake.as_deref().map(|text| time::duration("--bake", text)).transpose()?;
    let mut request = request(arguments);
    let is_asked = !arguments.yes && confirm::is_interactive();
    // Counting a large fleet takes a moment, which only a person who is asked has.
    let plan = dry_run(client, &request, arguments.dry_run || is_asked).await?;
    printer.plan(&plan, arguments.dry_run || is_asked);
    let target = plan.target.clone().unwrap_or_default();
    if plan.is_in_effect && request.version.is_none() {
        require_no_failing(client, &plan.release, &target).await?;
    }
    if arguments.dry_run {
        let progress = Progress::of(&plan);
        if let Some(progress) = &progress {
            progress.name_devices(client, &target, false).await;
        }
        printer.result(&plan, progress.as_ref());
        return plan.refusal.as_ref().map_or(Ok(()), |refusal| Err(refused(refusal, &plan)));
    }
    if is_asked && !plan.is_in_effect && plan.refusal.is_none() {
        confirm::ask("Withdrawing is permanent. Roll back?")?;
        let current = dry_run(client, &request, false).await?;
        if (&current.releases, &current.target) != (&plan.releases, &plan.target) {
            return Err(Failure::usage("the plan has changed meanwhile, so nothing was done; repeat the command"));
        }
    }
    // A release that is published meanwhile is not the one that the plan showed.
    request.version = Some(plan.release.clone());
    let done = client.rollback(request.clone(), &request_id(client, &arguments.which.request)?).await.map_err(failure);
    request.acknowledge = false;
    if let Err(Failure::AwaitsReview(own, _)) = &done {
        let others = review::awaiting_review(client, None).await.into_iter();
        for review::Awaited { change, action, .. } in others.filter(|it| it.release.as_str() == plan.release && it.change != *own)
        {
            note(format!("warning: change {change} ({action}) is open too; approving one makes the other lapse"));
        }
    }
    let proposal = match done {
        Ok(RollbackResponse { refusal: Some(refusal), release, .. }) => {
            printer.refused(client, &plan).await;
            if let Some(review::Awaited { release: target, change, .. }) = review::of_target(client, &release).await {
                let message = format!("{release} went back to {target}, whose own rollback awaits review as change {change}");
                return Err(Failure::AwaitsReview(change, message));
            }
            return Err(refused(&format!("{release} is stopped, but no device is sent back now: {refusal}"), &plan));
        }
        Err(Failure::AwaitsReview(id, message)) if !arguments.no_wait => Some((id, message)),
        done => done.map(|_| None)?,
    };
    if arguments.no_wait {
        printer.result(&plan, None);
        return Ok(());
    }
    let (mut awaited, mut last, mut named) = (proposal.clone(), None, String::new());
    let finished = async {
        if let Some((id, message)) = proposal {
            note(format!("{message}; waiting (it stays open if this command ends)"));
            change::approved(client, id).await?;
            awaited = None;
        }
        follow(client, &request, (&plan, printer), (timeout.is_some(), bake.unwrap_or_default()), (&mut last, &mut named)).await
    };
    let ending = tokio::select! {
        result = finished => Ok(result?),
        () = tokio::time::sleep(timeout.unwrap_or(Duration::MAX)) => Err("--for has passed"),
        _ = tokio::signal::ctrl_c() => Err("interrupted"),
    };
    if let Some(progress) = &last {
        if named != progress.to_string() {
            progress.name_devices(client, &target, false).await;
        }
        printer.result(&plan, Some(progress));
    }
    match (ending, awaited) {
        (Ok(()), _) => last.as_ref().map_or(Ok(()), |progress| progress.outcome(&plan.release)).inspect(|()| {
            if bake.is_none() && last.as_ref().is_some_and(|progress| !progress.0.devices.is_empty()) {
                printer.once("the cluster keeps watching them; to wait for that too, repeat the command with --bake DURATION");
            }
        }),
        (Err(_), Some((id, message))) => Err(Failure::AwaitsReview(id, message)),
        (Err(why), None) => Err(Failure::TimedOut(format!(
            "{why}, but the rollback of {} continues; repeat the command to follow it",
            plan.release
        ))),
    }
}

/// The notices of a refused plan are its remedies, so they come last.
fn refused(cause: &str, plan: &RollbackResponse) -> Failure {
    let remedies = plan.notices.iter().filter(|_| plan.refusal.is_some()).map(|notice| format!("\n  {notice}"));
    Failure::Refused(format!("NO_ROLLBACK: {cause}{}", String::from_iter(remedies)))
}

/// Fails if the gate of a release between the two has failed. An operator who names no version probably means that one.
async fn require_no_failing(client: &Client, release: &str, target: &str) -> Outcome {
    let Ok(target) = ReleaseId::new(target) else { return Ok(()) };
    let target = &lookup::release(client, &target).await?;
    let (catalog, _) = lookup::catalog(client, &target.product).await?;
    let mut between = successors(&catalog, target).take_while(|it| it.id.as_str() != release);
    match between.find(|it| it.rollout.gate_failed && it.rollout.state == RolloutState::Paused) {
        Some(Release { id, product, .. }) => Err(Failure::Refused(format!(
            "the gate of {id} has failed, and its devices keep it\n  to send them back: tidegate rollback {product} --version {id}\n  \
             to follow the earlier rollback: tidegate rollback {product} --version {release}"
        ))),
        None => Ok(()),
    }
}

fn request(Rollback { which, to, acknowledge, .. }: &Rollback) -> RollbackRequest {
    let mut request = RollbackRequest::default();
    (request.product, request.environment, request.cohort) =
        (which.product().to_owned(), which.env.clone(), which.cohort.clone());
    (request.version, request.to) = (which.number.clone(), to.clone());
    (request.acknowledge, request.reason) = (*acknowledge, which.reason.clone());
    request
}

async fn dry_run(client: &Client, request: &RollbackRequest, count_devices: bool) -> Outcome<RollbackResponse> {
    let mut request = request.clone();
    (request.dry_run, request.count_devices) = (true, count_devices);
    client.rollback(request, &client.request_id()).await.map_err(failure)
}

/// Waits until no device is expected to go back any more, also through an outage of the cluster. `last` gets each count, and
/// `named` the one whose devices it has printed.
async fn follow(
    client: &Client,
    request: &RollbackRequest,
    (plan, printer): (&RollbackResponse, &Printer),
    (has_deadline, bake): (bool, Span),
    (last, named): (&mut Option<Progress>, &mut String),
) -> Outcome {
    let target = plan.target.as_deref().unwrap_or_default();
    let (mut shown, mut retries_end, mut baking_since) = (String::new(), None, None);
    loop {
        let line = match dry_run(client, request, true).await {
            Ok(RollbackResponse { refusal: Some(refusal), release, .. }) => {
                wait::note_failures(client, target).await;
                return Err(Failure::Refused(format!("the rollback of {release} has stopped: {refusal}")));
            }
            Ok(response) if !response.is_in_effect => {
                let release = response.release;
                return Err(Failure::Refused(format!(
                    "the rollback of {release} was changed; see `tidegate rollout status {release}`"
                )));
            }
            Ok(response) => match Progress::of(&response) {
                Some(progress) => {
                    if last.is_none()
                        && let Some(revoked) = progress.revoked(client, &request.product).await
                    {
                        note(format!("warning: {revoked}"));
                    }
                    last.insert(progress).to_string()
                }
                None => "waiting for the fleet state".to_owned(),
            },
            Err(Failure::Unreachable(_)) => "waiting for the cluster".to_owned(),
            Err(failure) => return Err(failure),
        };
        if line != shown {
            printer.count(plan, &line, last.as_ref());
            shown = line;
        }
        if let Some(progress) = last.as_ref().filter(|progress| progress.is_finished(has_deadline)) {
            let within = progress.retry_within();
            if retries_end.is_none() && !within.is_zero() {
                progress.name_devices(client, target, false).await;
                *named = progress.to_string();
                note(format!("waiting up to {} for these devices to retry", Span::from_secs(within.as_secs().max(1))));
            }
            if progress.is_on_track() && bake > Span::ZERO {
                let since = baking_since.get_or_insert_with(|| {
                    printer.once(&format!("watching them for {bake}"));
                    Instant::now()
                });
                if since.elapsed() >= Duration::from(bake) {
                    return Ok(());
                }
            } else if within.is_zero() || *retries_end.get_or_insert(Instant::now() + within) <= Instant::now() {
                return Ok(());
            }
        }
        tokio::time::sleep(POLL_INTERVAL.max(POLL_INTERVAL_PER_BOARD * printer.boards.min(FOLLOWED_MAX) as u32)).await;
    }
}

#[cfg(test)]
mod tests {
    use tidegate_client::admin::v1::{RollbackDevices, RollbackProgress};

    use super::*;

    #[test]
    fn boards_with_equally_many_stuck_devices_are_all_reported() {
        let (mut silent, mut progress) = (RollbackDevices::default(), Progress(RollbackProgress::default()));
        (silent.state, silent.count) = ("SILENT".to_owned(), 10);
        progress.0.devices.push(silent);
        let mut outcome = Ok(());
        for release in ["fw-a-2.0.0", "fw-b-2.0.0"] {
            assert!(keep_refusal(&mut outcome, progress.outcome(release)).is_ok());
        }
        let message = outcome.expect_err("devices are stuck").to_string();
        let counts = Vec::from_iter(message.lines().filter_map(|line| Some(line.split_once(',')?.0)));
        assert_eq!(counts, ["10 devices did not go back from fw-a-2.0.0", "10 devices did not go back from fw-b-2.0.0"]);
    }
}
