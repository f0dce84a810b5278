//! `pause` and `resume`, for the releases of a product. Repeating them changes nothing.

use std::collections::BTreeMap;

use tidegate_client::admin::v1::{PauseRequest, PauseResponse};
use tidegate_client::{Client, Error, Run, Written};
use tidegate_machine::limits::BATCH_MAX;
use tidegate_model::{Command, Release, RolloutState, Transition, Verb};
use tidegate_planning::plural;
use tidegate_planning::rollback::boards;

use super::backup::abridged;
use super::rollout::{self, render, rollout};
use super::{apply, which};
use crate::cli::rollback::{Resume, Which};
use crate::cli::rollout::IfNeeded;
use crate::cli::{Acknowledge, Output, Rollout, TransitionArgs};
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::output::note;

pub async fn pause(client: &Client, output: Output, which: &Which) -> Outcome {
    let Which { env, cohort, board, number, reason, .. } = which.clone();
    let mut request = PauseRequest::default();
    (request.product, request.environment, request.cohort) = (which.product().to_owned(), env, cohort);
    (request.board, request.version, request.reason) = (board, number, reason);
    let PauseResponse { releases, paused, outcome, notices, .. } =
        client.pause(request, &request_id(client, &which.request)?).await.map_err(|error| match error {
            Error::Refused(refusal) if refusal.code == "INVALID_REQUEST" => Failure::usage(refusal.message),
            error => error.into(),
        })?;
    let written = Written::try_from(outcome.unwrap_or_default())?;
    match (&paused[..], &releases[..]) {
        ([one], _) => rollout::report_paused(output, one, written)?,
        ([], [one]) => rollout::report_stopped(client, output, one).await?,
        ([], all) => note(format!("nothing was changed: {} are stopped already", abridged(all))),
        (all, _) => {
            apply::report(output, &written, false);
            note(format!("paused {}", plural(all.len(), "rollout")));
        }
    }
    notices.iter().for_each(note);
    Ok(())
}

pub async fn resume(client: &Client, output: Output, Resume { which, acknowledge, yes }: &Resume) -> Outcome {
    let (selection, catalog) = which::read(client, which).await?;
    let named = selection.to_resume(&catalog, which.board.as_deref()).map_err(Failure::usage)?;
    // A single release is refused, not skipped, if its failed gate is not acknowledged.
    let resumed = boards::to_resume(named.iter().copied(), *acknowledge || named.len() == 1).0;
    let paused = catalog.releases().values().map(|stored| &stored.body).filter(|it| it.rollout.state == RolloutState::Paused);
    let others = Vec::from_iter(paused.filter(|it| !resumed.contains(it)));
    if !others.is_empty() {
        let ids = abridged(&Vec::from_iter(others.iter().map(|it| &it.id)));
        note(format!("warning: these stay paused: {ids}; see `tidegate status {}`", selection.product));
    }
    let steps = |_: &Release| vec![Verb::Resume { acknowledge: *acknowledge }];
    let release = match named[..] {
        [one] => one,
        [] => {
            note(format!("nothing was changed: no cohort's newest release of {} is paused", which.product()));
            return Ok(());
        }
        _ if resumed.is_empty() => {
            note_unchanged(&named);
            return Ok(());
        }
        _ => return transition_all(client, output, which, &resumed, (steps, "resumed"), Acknowledge::default()).await,
    };
    let (on, repeat) = (transition_args(which, release), IfNeeded { if_needed: true });
    if release.rollout.state == RolloutState::RolledBack {
        let is_rolling_back = release.rollout.revert_to.is_some() && which.number.is_none();
        let (release, product) = (&on.release, which.product());
        if is_rolling_back && others.is_empty() {
            note(format!("nothing was changed: {release} is withdrawn for good, and the target of its rollback is not paused"));
            return Ok(());
        }
        return Err(Failure::Refused(format!(
            "ILLEGAL_TRANSITION: {release} is withdrawn, which is permanent. Deploy a new version, resume another with --version, \
             or follow its rollback with `tidegate rollback {product} --version {release}`"
        )));
    }
    rollout(client, output, &Rollout::Resume { on, yes: yes.clone(), acknowledge: *acknowledge, repeat }).await
}

/// Changes many rollouts, in few writes.
pub async fn transition_all(
    client: &Client,
    output: Output,
    which: &Which,
    releases: &[&Release],
    (steps, done): (impl Fn(&Release) -> Vec<Verb>, &str),
    known_failure: Acknowledge,
) -> Outcome {
    let commands = Vec::from_iter(releases.iter().flat_map(|it| {
        let step =
            |verb| Command::Transition(Transition { reason: which.reason.clone(), ..Transition::new(it.id.clone(), verb) });
        steps(it).into_iter().map(step)
    }));
    // One place is for the acknowledgement.
    for batch in commands.chunks(BATCH_MAX - 1) {
        let batch = known_failure.add_to(Command::Batch(batch.to_vec()));
        apply::report(output, &client.batch(batch.parts(), &client.request_id(), Run::Commit).await?, false);
    }
    note(format!("{done} {}", plural(releases.len(), "rollout")));
    Ok(())
}

/// Says that the command has changed none of these rollouts, and which state each is in.
fn note_unchanged(releases: &[&Release]) {
    let mut states: BTreeMap<_, Vec<_>> = BTreeMap::new();
    releases.iter().for_each(|it| states.entry(render::lifecycle(it.rollout.state)).or_default().push(&it.id));
    let parts =
        states.iter().map(|(state, ids)| format!("{} {} {state}", abridged(ids), if ids.len() == 1 { "is" } else { "are" }));
    note(format!("nothing was changed: {}", Vec::from_iter(parts).join("; ")));
}

/// The same flags for a command of `rollout`.
pub fn transition_args(Which { reason, request, .. }: &Which, release: &Release) -> TransitionArgs {
    TransitionArgs { release: release.id.to_string(), expected_version: None, reason: reason.clone(), request: request.clone() }
}
