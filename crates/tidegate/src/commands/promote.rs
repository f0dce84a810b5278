//! `promote`: publishes a version in another cohort or environment. Repeating it changes nothing.

use tidegate_client::Client;
use tidegate_model::{
    Catalog, CatalogChange, CohortId, Feature, Object, Release, ReleaseId, StageState, Transition, Verb, board,
};
use tidegate_planning::deployment::{Intent, NewRelease};
use tidegate_planning::promotion;

use super::release::{boards, operation};
use super::{apply, which};
use crate::cli::everyday::Promote;
use crate::cli::{Output, RequestId};
use crate::exit::{Failure, Outcome};
use crate::output::note;

pub async fn promote(client: &Client, output: Output, arguments: &Promote) -> Outcome {
    let Promote { which, to, supersede, .. } = arguments;
    let selection = which::selection(which)?;
    let catalog = which::catalog(client, &selection.product).await?;
    let sources = without_target(&catalog, to);
    let of_boards = selection.resolve_boards(&sources, which.board.as_deref(), None).map_err(Failure::usage)?;
    let releases = of_boards.map_or_else(|| selection.resolve(&sources).map(|one| vec![one]), Ok).map_err(Failure::usage)?;
    if let [stopped] = releases[..]
        && !promotion::is_promotable(stopped)
    {
        return Err(Failure::Refused(format!(
            "ILLEGAL_TRANSITION: {} is stopped; resume it, or choose another with --version",
            stopped.id
        )));
    }
    releases
        .iter()
        .filter(|it| !promotion::is_promotable(it))
        .for_each(|it| note(format!("warning: {} is stopped, and is not promoted", it.id)));
    if let Some(unproven) = releases.iter().find(|it| !it.rollout.was_completed && it.rollout.stage_state != StageState::Passed) {
        note(format!("warning: {} has not passed its gates yet", unproven.id));
    }
    let has_boards = catalog.products().get(&selection.product).is_some_and(|product| product.body.has(Feature::Boards));
    if has_boards || to.contains('=') {
        let wanted = promotion::deployment(&catalog, &releases, to).map_err(crate::flags::invalid_release)?;
        for request in boards::requests(&NewRelease { supersede: *supersede, ..wanted }) {
            run(client, output, &request.into(), arguments).await?;
        }
    } else if let Some(draft) = draft(client, &catalog, releases[0], arguments).await? {
        let publish = Transition::new(draft, Verb::Publish { supersede: *supersede, insert_unphased: false });
        run(client, output, &Intent::Transition(Transition { reason: which.reason.clone(), ..publish }), arguments).await?;
    }
    note(format!("follow it with `tidegate status {}`", selection.product));
    Ok(())
}

/// The catalog without the releases of the target cohort, which cannot be the source.
fn without_target(catalog: &Catalog, to: &str) -> Catalog {
    let mut sources = catalog.clone();
    for stored in catalog.releases().values() {
        let Release { product, cohort, .. } = &stored.body;
        if board::split(catalog, product, cohort).map_or(cohort, |(parent, _)| parent).as_str() == to {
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
    Promote { which, to, .. }: &Promote,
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
    let copy = Transition::new(source.id.clone(), Verb::Promote { to, new_id: None, keep_version: true });
    let intent = Intent::Transition(Transition { reason: which.reason.clone(), ..copy });
    let done = operation::commit(client, &intent, &RequestId { request_id: None }).await?.map_err(operation::failure)?;
    done.print_notices(&[]);
    Ok(Some(ReleaseId::new(&done.plan.release).map_err(anyhow::Error::new)?))
}

async fn run(client: &Client, output: Output, intent: &Intent, arguments: &Promote) -> Outcome {
    if !arguments.yes.yes {
        operation::preview(client, intent, false).await?.confirm()?;
    }
    // Each step is found again when the command is repeated, so it needs no request ID.
    let done = operation::commit(client, intent, &RequestId { request_id: None }).await?.map_err(operation::failure)?;
    done.print_notices(&[]);
    apply::report(output, &done.written, false);
    Ok(())
}
