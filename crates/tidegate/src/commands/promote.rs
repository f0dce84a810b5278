//! `promote`: publishes a version in another cohort or environment, or offers it to all of its own. Repeating it changes nothing.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use tidegate_client::admin::v1::DeployAction;
use tidegate_client::{Client, Effect};
use tidegate_model::{
    Catalog, CatalogChange, CohortId, Feature, Invalid, Object, Release, ReleaseId, RolloutState, Transition, Verb, board,
};
use tidegate_planning::deployment::{Intent, NewRelease};
use tidegate_planning::rollback::{Found, Selection};
use tidegate_planning::{plural, promotion};

use super::backup::abridged;
use super::release::{boards, operation};
use super::rollout::{ramp, reach_summary, rollout};
use super::{apply, pause, which};
use crate::cli::everyday::Promote;
use crate::cli::rollout::IfNeeded;
use crate::cli::{Output, RequestId, Rollout};
use crate::confirm;
use crate::exit::{Failure, Outcome};
use crate::output::note;

pub async fn promote(client: &Client, output: Output, arguments: &Promote) -> Outcome {
    match &arguments.to {
        Some(to) => publish_in(client, output, to, arguments).await,
        None => complete(client, output, arguments).await,
    }
}

/// `--full`. Boards that are stopped stay so.
async fn complete(client: &Client, output: Output, Promote { which, yes, known_failure, .. }: &Promote) -> Outcome {
    let (selection, catalog) = which::read(client, which).await?;
    let releases = selection.find(&catalog, which.board.as_deref(), None).and_then(Found::unambiguous).map_err(Failure::usage)?;
    let planned = releases.iter().map(|it| Ok((&it.id, promotion::to_all(&catalog, it, which.env.as_deref())?)));
    let planned = planned.collect::<Result<BTreeMap<_, _>, Invalid>>().map_err(Failure::usage)?;
    let steps = |release: &Release| planned[&release.id].clone();
    if let [one] = releases[..]
        && steps(one) == [Verb::Complete]
    {
        let (on, repeat) = (pause::transition_args(which, one), IfNeeded { if_needed: true });
        return rollout(client, output, &Rollout::Complete { on, yes: yes.clone(), repeat, known_failure: *known_failure }).await;
    }
    check_stopped(&releases)?;
    let live = releases.iter().copied().filter(|it| promotion::is_promotable(it));
    let active = Vec::from_iter(live.filter(|it| it.rollout.state == RolloutState::Active && !steps(it).is_empty()));
    let devices = which.env.iter().fold("all devices".to_owned(), |all, name| format!("{all} with env={name}"));
    if active.is_empty() {
        let names = Vec::from_iter(releases.iter().map(|it| &it.id));
        note(format!("nothing was changed: no stage of {} is left to open", abridged(&names)));
        return Ok(());
    } else if !yes.yes {
        confirm::ask(&format!("Skip the remaining stages of {}, and offer it to {devices}?", plural(active.len(), "rollout")))?;
    }
    let done = if active.iter().all(|it| steps(it) == [Verb::Complete]) { "completed" } else { "opened the last stage of" };
    pause::transition_all(client, output, which, &active, (steps, done), *known_failure).await
}

/// Fails if all releases are stopped, and otherwise warns of those that are.
fn check_stopped(releases: &[&Release]) -> Outcome {
    let stopped = Vec::from_iter(releases.iter().filter(|it| !promotion::is_promotable(it)).map(|it| &it.id));
    if stopped.len() == releases.len() {
        let (ids, verb) = (abridged(&stopped), if stopped.len() == 1 { "is" } else { "are" });
        return Err(Failure::Refused(format!(
            "ILLEGAL_TRANSITION: {ids} {verb} stopped; resume the version, or choose another with --version"
        )));
    }
    stopped.iter().for_each(|id| note(format!("warning: {id} is stopped, and is not promoted")));
    Ok(())
}

async fn publish_in(client: &Client, output: Output, to: &str, arguments: &Promote) -> Outcome {
    let Promote { which, supersede, insert_unphased, .. } = arguments;
    let (selection, catalog) = which::read(client, which).await?;
    let sources = without_target(&catalog, promotion::target(&catalog, &selection.product, to));
    let of_boards = selection.resolve_boards(&sources, which.board.as_deref()).map_err(Failure::usage)?;
    let releases = of_boards.map_or_else(|| source(&selection, &sources, to).map(|one| vec![one]), Ok).map_err(Failure::usage)?;
    check_stopped(&releases)?;
    let has_boards = catalog.products().get(&selection.product).is_some_and(|product| product.body.has(Feature::Boards));
    if has_boards || to.contains('=') || *insert_unphased {
        let request = if *insert_unphased { promotion::insertion } else { promotion::deployment };
        let wanted = request(&catalog, &releases, to).map_err(crate::flags::invalid_release)?;
        for request in boards::requests(&NewRelease { supersede: *supersede, ..wanted }) {
            run(client, output, &request.into(), &releases, arguments).await?;
        }
    } else if let Some(draft) = draft(client, &catalog, releases[0], to, arguments).await? {
        let publish = Transition::new(draft, Verb::Publish { supersede: *supersede, insert_unphased: false });
        run(client, output, &Intent::Transition(Transition { reason: which.reason.clone(), ..publish }), &releases, arguments)
            .await?;
    }
    note(format!("follow it with `tidegate status {}`", selection.product));
    Ok(())
}

/// An environment can share its cohort with others. So of several candidates, the first release of the newest version is its source.
fn source<'c>(selection: &Selection, catalog: &'c Catalog, to: &str) -> Result<&'c Release, Invalid> {
    let found = selection.matches(catalog)?;
    let created = |it: &Release| {
        let bundle = catalog.bundles().get(&it.bundle).map(|stored| stored.created);
        (bundle, Reverse(catalog.releases().get(&it.id).map(|stored| stored.created)))
    };
    let newest = found.iter().copied().max_by_key(|it| created(it)).filter(|_| found.len() > 1 && to.contains('='));
    newest.map_or_else(|| selection.resolve(catalog), Ok)
}

/// The catalog without the releases of the target cohort, which cannot be the source.
fn without_target(catalog: &Catalog, to: Option<&CohortId>) -> Catalog {
    let mut sources = catalog.clone();
    for stored in catalog.releases().values() {
        let Release { product, cohort, .. } = &stored.body;
        if Some(board::without_board(catalog, product, cohort)) == to {
            sources.apply(&CatalogChange::Remove(Object::Release(stored.clone()).reference()));
        }
    }
    sources
}

/// Finds or creates the copy in the target cohort; `None` if that is published already.
async fn draft(
    client: &Client,
    catalog: &Catalog,
    source: &Release,
    to: &str,
    arguments: &Promote,
) -> Outcome<Option<ReleaseId>> {
    let to = CohortId::new(to).map_err(Failure::flag("--to"))?;
    match catalog.releases().values().map(|stored| &stored.body).find(|it| it.cohort == to && it.bundle == source.bundle) {
        Some(copy) if !copy.linked => return Ok(Some(copy.id.clone())),
        Some(copy) if promotion::is_promotable(copy) => {
            note(format!("cohort {to} already has it as {}; nothing was changed", copy.id));
            return Ok(None);
        }
        Some(copy) => {
            return Err(Failure::Refused(format!("ALREADY_EXISTS: cohort {to} has it as {}, which is stopped", copy.id)));
        }
        None => {}
    }
    let copy = Transition::new(
        source.id.clone(),
        Verb::Promote { new_id: promotion::release_id(catalog, source, &to), to, keep_version: true },
    );
    let intent = Intent::Transition(Transition { reason: arguments.which.reason.clone(), ..copy });
    let done = operation::commit(client, &intent, &RequestId { request_id: None }, arguments.known_failure)
        .await?
        .map_err(operation::failure)?;
    done.print_notices(&[]);
    Ok(Some(ReleaseId::new(&done.plan.release).map_err(anyhow::Error::new)?))
}

async fn run(client: &Client, output: Output, intent: &Intent, sources: &[&Release], arguments: &Promote) -> Outcome {
    let preview = operation::preview(client, intent, false, arguments.known_failure).await?;
    // A promotion that has widened its own source can be repeated.
    if preview.plan.action() != DeployAction::Keep {
        promotion::require_finished(sources).map_err(|refusal| Failure::Refused(format!("{}: {refusal}", refusal.code())))?;
    }
    preview.print_notices(&[]);
    let is_one_new = preview.plan.boards.is_empty() && preview.plan.action() != DeployAction::Keep;
    if is_one_new {
        preview.print_preview();
    }
    // `--insert-unphased` is itself a confirmation.
    if !arguments.yes.yes && !arguments.insert_unphased {
        preview.confirm()?;
    }
    // Each step is found again when the command is repeated, so it needs no request ID.
    let done = operation::commit(client, intent, &RequestId { request_id: None }, arguments.known_failure)
        .await?
        .map_err(operation::failure)?;
    done.print_notices(&preview.plan.notices);
    if output == Output::Table && done.written.objects.iter().all(|it| it.effect == Effect::Unchanged) {
        note("it is promoted already; nothing was changed");
    } else {
        apply::report(output, &done.written, false);
    }
    if is_one_new {
        let release = ReleaseId::new(&done.plan.release).map_err(anyhow::Error::new)?;
        note(reach_summary(client, &release).await);
        ramp::warn_without_evidence(client, &release).await;
    }
    Ok(())
}
