//! `pause` and `resume`: the commands of `rollout` for a product's newest release. Repeating them changes nothing.

use std::collections::BTreeSet;

use tidegate_client::{Client, Run};
use tidegate_machine::limits::BATCH_MAX;
use tidegate_model::continuous::is_overtaken;
use tidegate_model::{Catalog, Command, Release, RolloutState, Transition, Verb, policy_of, version_of};
use tidegate_planning::plural;
use tidegate_planning::rollback::{boards, cohorts};

use super::backup::abridged;
use super::rollout::rollout;
use super::{apply, which};
use crate::cli::rollback::{Resume, Which};
use crate::cli::rollout::IfNeeded;
use crate::cli::{Output, Rollout, TransitionArgs};
use crate::exit::{Failure, Outcome};
use crate::output::note;

pub async fn pause(client: &Client, output: Output, which: &Which) -> Outcome {
    let which = &match &which::of_boards(client, which, Some(RolloutState::Active)).await?[..] {
        [] => return pause_cohorts(client, output, which).await,
        [one] => which::only(which, one),
        several => {
            let steps = |_: &Release| vec![Verb::Pause];
            transition_all(client, output, which, &boards::to_pause(several), (steps, "paused")).await?;
            warn_of_others(&which::catalog(client, &several[0].product).await?, several);
            return Ok(());
        }
    };
    pause_one(client, output, which).await
}

/// If several cohorts match, it pauses those whose rollout is in progress.
async fn pause_cohorts(client: &Client, output: Output, which: &Which) -> Outcome {
    let (catalog, found) = ambiguous(client, which).await?;
    let open = cohorts::to_pause(&catalog, &found);
    if open.is_empty() {
        return pause_one(client, output, which).await;
    }
    for release in &open {
        let mut only = which::only(which, release);
        only.request.request_id.take_if(|_| open.len() > 1);
        pause_one(client, output, &only).await?;
    }
    for Release { id, product, cohort, .. } in boards::to_pause(&found).into_iter().filter(|it| !open.contains(it)) {
        note(format!("{id} stays on offer; to stop it too: tidegate pause {product} --cohort {cohort}"));
    }
    Ok(())
}

/// The product's objects, and the releases that match if there are several.
async fn ambiguous(client: &Client, which: &Which) -> Outcome<(Catalog, Vec<Release>)> {
    let selection = which::selection(which)?;
    let catalog = which::catalog(client, &selection.product).await?;
    let found = selection.matches(&catalog).map_err(Failure::usage)?;
    let found = if found.len() > 1 { found.into_iter().cloned().collect() } else { Vec::new() };
    Ok((catalog, found))
}

async fn pause_one(client: &Client, output: Output, which: &Which) -> Outcome {
    let (catalog, release) = resolve(client, which).await?;
    let (on, repeat) = (transition_args(which, &release), IfNeeded { if_needed: true });
    rollout(client, output, &Rollout::Pause { on, repeat }).await?;
    warn_of_others(&catalog, &[release]);
    Ok(())
}

/// Names the older versions that a pause does not stop, and the rollbacks that it does.
fn warn_of_others(catalog: &Catalog, paused: &[Release]) {
    let is_beside = |it: &&Release| paused.iter().any(|own| it.cohort == own.cohort && it.id != own.id);
    let is_behind = |it: &&Release| it.rollout.state == RolloutState::Active && is_overtaken(it, &policy_of(catalog, &it.id));
    let behind = catalog.releases().values().map(|stored| &stored.body).filter(is_behind).filter(is_beside);
    // The releases of all boards share one version.
    let name = |it: &Release| version_of(catalog, it).filter(|_| paused.len() > 1).map_or(it.id.to_string(), ToString::to_string);
    for name in BTreeSet::from_iter(behind.map(name)) {
        note(format!(
            "warning: {name} is still rolling out; to stop it too: tidegate pause {} --version {name}",
            paused[0].product
        ));
    }
    if let Some((returning, release)) = paused.iter().find_map(|it| Some((cohorts::returning_to(catalog, it)?, it))) {
        note(format!("warning: the rollback of {} waits until you resume {}", returning.id, release.id));
    }
}

pub async fn resume(client: &Client, output: Output, Resume { which, acknowledge, yes }: &Resume) -> Outcome {
    let found = which::of_boards(client, which, Some(RolloutState::Paused)).await?;
    let resumed = boards::to_resume(&found, *acknowledge).0;
    if let Some(Release { product, .. }) = found.first() {
        let catalog = which::catalog(client, product).await?;
        let paused = catalog.releases().values().map(|stored| &stored.body).filter(|it| it.rollout.state == RolloutState::Paused);
        let ids = Vec::from_iter(paused.map(|it| &it.id).filter(|id| resumed.iter().all(|it| it.id != **id)));
        if !ids.is_empty() {
            note(format!(
                "warning: these stay paused: {}; resume one with --version, and --acknowledge if its gate has failed",
                abridged(&ids)
            ));
        }
    }
    let which = &match &found[..] {
        [] => {
            let (_, found) = ambiguous(client, which).await?;
            match Vec::from_iter(found.iter().filter(|it| it.rollout.state == RolloutState::Paused))[..] {
                [paused] => which::only(which, paused),
                [] if !found.is_empty() => {
                    note(format!("nothing was changed: no cohort's newest release of {} is paused", which.product()));
                    return Ok(());
                }
                _ => which.clone(), // There is one release, or the operator must choose.
            }
        }
        [one] => which::only(which, one),
        _ => {
            let steps = |_: &Release| vec![Verb::Resume { acknowledge: *acknowledge }];
            return transition_all(client, output, which, &resumed, (steps, "resumed")).await;
        }
    };
    let (_, release) = resolve(client, which).await?;
    let (on, repeat) = (transition_args(which, &release), IfNeeded { if_needed: true });
    if release.rollout.state == RolloutState::RolledBack {
        let (release, product) = (&on.release, which.product());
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
        apply::report(output, &client.submit(batch, &client.request_id(), Run::Commit).await?, false);
    }
    note(format!("{done} {}", plural(releases.len(), "rollout")));
    Ok(())
}

/// The product's objects, and the release.
async fn resolve(client: &Client, which: &Which) -> Outcome<(Catalog, Release)> {
    let selection = which::selection(which)?;
    let catalog = which::catalog(client, &selection.product).await?;
    let release = selection.resolve(&catalog).map_err(Failure::usage)?.clone();
    Ok((catalog, release))
}

/// The same flags for a command of `rollout`.
pub fn transition_args(Which { reason, request, .. }: &Which, release: &Release) -> TransitionArgs {
    TransitionArgs { release: release.id.to_string(), expected_version: None, reason: reason.clone(), request: request.clone() }
}
