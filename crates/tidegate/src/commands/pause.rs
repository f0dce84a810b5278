//! `pause` and `resume`: the commands of `rollout` for a product's newest release. Repeating them changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_client::{Client, Run};
use tidegate_machine::limits::BATCH_MAX;
use tidegate_model::continuous::is_overtaken;
use tidegate_model::{Catalog, Command, Release, RolloutState, Transition, Verb, board, policy_of, version_of};
use tidegate_planning::plural;
use tidegate_planning::promotion::is_promotable;
use tidegate_planning::rollback::{boards, cohorts};

use super::backup::abridged;
use super::rollout::{render, rollout};
use super::{apply, which};
use crate::cli::rollback::{Resume, Which};
use crate::cli::rollout::IfNeeded;
use crate::cli::{Output, Rollout, TransitionArgs};
use crate::exit::{Failure, Outcome};
use crate::output::note;

pub async fn pause(client: &Client, output: Output, which: &Which) -> Outcome {
    let (selection, catalog) = which::read(client, which).await?;
    let (paused, others) = selection.to_pause(&catalog, which.board.as_deref()).map_err(Failure::usage)?;
    let cohort_of = |it: &Release| board::without_board(&catalog, &it.product, &it.cohort).clone();
    if paused.len() > 1 && paused.iter().any(|it| cohort_of(it) != it.cohort) {
        match &boards::to_pause(paused.iter().copied())[..] {
            [] => note_unchanged(&paused),
            live => transition_all(client, output, which, live, (|_| vec![Verb::Pause], "paused")).await?,
        }
    } else {
        for release in &paused {
            let mut on = transition_args(which, release);
            on.request.request_id.take_if(|_| paused.len() > 1);
            rollout(client, output, &Rollout::Pause { on, repeat: IfNeeded { if_needed: true } }).await?;
        }
    }
    warn_of_others(&catalog, &paused);
    let is_meant = |it: &&Release| selection.version.is_none() && selection.cohort.iter().all(|own| *own == cohort_of(it));
    let named = paused.iter().filter_map(|it| Some(&catalog.releases().get(it.rollout.revert_to.as_ref()?)?.body));
    let targets = cohorts::targets(&catalog).filter(is_meant).chain(named).filter(|it| is_promotable(it) && !paused.contains(it));
    for flags in BTreeSet::from_iter(targets.map(|it| cohorts::flags(&catalog, it))) {
        note(format!("a rollback is still in effect; to interrupt it: tidegate pause {flags}"));
    }
    let flags = [("version", &which.number), ("board", &which.board)];
    let scope = String::from_iter(flags.iter().filter_map(|(flag, value)| Some(format!(" --{flag} {}", value.as_ref()?))));
    for cohort in BTreeSet::from_iter(others.iter().map(|it| cohort_of(it))) {
        let ids = abridged(&Vec::from_iter(others.iter().filter(|it| cohort_of(it) == cohort).map(|it| &it.id)));
        note(format!("still on offer: {ids}; to stop that too: tidegate pause {} --cohort {cohort}{scope}", selection.product));
    }
    Ok(())
}

/// Names the older versions that a pause does not stop, and the rollbacks that it does.
fn warn_of_others(catalog: &Catalog, paused: &[&Release]) {
    let is_beside = |it: &&Release| !paused.contains(it) && paused.iter().any(|own| it.cohort == own.cohort);
    let is_behind = |it: &&Release| it.rollout.state == RolloutState::Active && is_overtaken(it, &policy_of(catalog, &it.id));
    let behind = catalog.releases().values().map(|stored| &stored.body).filter(is_behind).filter(is_beside);
    // The releases of all boards share one version.
    let has_boards = paused.len() > 1 && paused.iter().any(|it| board::split(catalog, &it.product, &it.cohort).is_some());
    let name = |it: &Release| version_of(catalog, it).filter(|_| has_boards).map_or(it.id.to_string(), ToString::to_string);
    for name in BTreeSet::from_iter(behind.map(name)) {
        note(format!(
            "warning: {name} is still rolling out; to stop it too: tidegate pause {} --version {name}",
            paused[0].product
        ));
    }
    let (returning, targets): (Vec<_>, Vec<_>) =
        paused.iter().filter_map(|it| Some((&cohorts::returning_to(catalog, it)?.id, &it.id))).unzip();
    if !returning.is_empty() {
        note(format!("warning: the rollback of {} waits until you resume {}", abridged(&returning), abridged(&targets)));
    }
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
        _ => return transition_all(client, output, which, &resumed, (steps, "resumed")).await,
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

/// Changes the rollouts of many boards, in few writes.
pub async fn transition_all(
    client: &Client,
    output: Output,
    which: &Which,
    releases: &[&Release],
    (steps, done): (impl Fn(&Release) -> Vec<Verb>, &str),
) -> Outcome {
    let commands = Vec::from_iter(releases.iter().flat_map(|it| {
        let step =
            |verb| Command::Transition(Transition { reason: which.reason.clone(), ..Transition::new(it.id.clone(), verb) });
        steps(it).into_iter().map(step)
    }));
    for batch in commands.chunks(BATCH_MAX) {
        apply::report(output, &client.batch(batch, &client.request_id(), Run::Commit).await?, false);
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
