//! `pause` and `resume`, for the releases of a product. Repeating them changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_client::{Client, Run};
use tidegate_machine::Code;
use tidegate_machine::limits::BATCH_MAX;
use tidegate_model::{Command, Release, RolloutState, Transition, Verb, board};
use tidegate_planning::plural;
use tidegate_planning::promotion::is_promotable;
use tidegate_planning::rollback::{Pause, boards, cohorts};

use super::backup::abridged;
use super::rollout::{render, rollout};
use super::{apply, which};
use crate::cli::rollback::{Resume, Which};
use crate::cli::rollout::IfNeeded;
use crate::cli::{Acknowledge, Output, Rollout, TransitionArgs};
use crate::exit::{Failure, Outcome};
use crate::output::note;

/// A gate or another operator may stop one of the releases first, which fails the write for all of them.
const ATTEMPTS_MAX: usize = 5;

pub async fn pause(client: &Client, output: Output, which: &Which) -> Outcome {
    let (mut which, mut attempts) = (which.clone(), 1);
    loop {
        match pause_once(client, output, &which).await {
            Err(Failure::Refused(message))
                if message.starts_with(Code::IllegalTransition.as_str()) && attempts < ATTEMPTS_MAX => {}
            outcome => return outcome,
        }
        // The rejection has used up the request ID.
        (which.request.request_id, attempts) = (None, attempts + 1);
    }
}

async fn pause_once(client: &Client, output: Output, which: &Which) -> Outcome {
    let (selection, catalog) = which::read(client, which).await?;
    let Pause { releases: paused, ways_back } = selection.to_pause(&catalog, which.board.as_deref()).map_err(Failure::usage)?;
    let cohort_of = |it: &Release| board::without_board(&catalog, &it.product, &it.cohort).clone();
    match (&paused[..], &boards::to_pause(paused.iter().copied())[..]) {
        ([one], _) | (_, [one]) => {
            let (on, repeat) = (transition_args(which, one), IfNeeded { if_needed: true });
            rollout(client, output, &Rollout::Pause { on, repeat }).await?;
        }
        (_, []) => note_unchanged(&paused),
        (_, live) => {
            transition_all(client, output, which, live, (|_| vec![Verb::Pause], "paused"), Acknowledge::default()).await?
        }
    }
    let (returning, targets): (Vec<_>, Vec<_>) =
        paused.iter().filter_map(|it| Some((&cohorts::returning_to(&catalog, it)?.id, &it.id))).unzip();
    if !returning.is_empty() {
        note(format!("warning: the rollback of {} waits until you resume {}", abridged(&returning), abridged(&targets)));
    }
    let is_meant = |it: &&Release| selection.version.is_none() && selection.cohort.iter().all(|own| *own == cohort_of(it));
    let named = paused.iter().filter_map(|it| Some(&catalog.releases().get(it.rollout.revert_to.as_ref()?)?.body));
    let targets = cohorts::targets(&catalog).filter(is_meant).chain(named).filter(|it| is_promotable(it) && !paused.contains(it));
    let in_effect = BTreeSet::from_iter(targets.map(|it| cohorts::flags(&catalog, it)));
    for flags in &in_effect {
        note(format!("a rollback is still in effect; to interrupt it: tidegate pause {flags}"));
    }
    for flags in BTreeSet::from_iter(ways_back.iter().map(|it| cohorts::flags(&catalog, it))).difference(&in_effect) {
        note(format!("the version that a rollback can lead to stays on offer; to stop that too: tidegate pause {flags}"));
    }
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
