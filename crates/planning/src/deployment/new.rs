//! Plans a release that does not exist yet.

use tidegate_machine::stages::can_continue_behind;
use tidegate_model::{Command, Document, HeldCause, Release, RolloutState, Spec, StageState, Transition, Verb};

use super::order::{self, Allowed};
use super::{Action, Notice, Plan, Refusal, Request, bundle, policy};
use crate::targeting::Environment;
use crate::{graph, release};

pub(super) fn plan(request: &Request<'_>) -> Result<Plan, Refusal> {
    let Request { wanted, cx, environment: Environment { target, selector, new_objects }, version, release: id, .. } = request;
    if wanted.new_product && !target.is_new {
        return Err(Refusal::ProductExists(target.product.clone()));
    }
    let bundle = bundle::resolve(request)?;
    let mut plan = Plan {
        action: if wanted.draft { Action::Draft } else { Action::Publish },
        selector: selector.clone(),
        notices: bundle::reused_files(request),
        ..Plan::new(id.clone(), target.cohort.clone(), bundle.id.clone())
    };
    let allowed = Allowed { supersede: wanted.supersede, insert_unphased: wanted.insert_unphased };
    let next = order::place(cx, target, Some(version), allowed, &mut plan)?;
    let mut policy = if next.is_some() { None } else { policy::choose(request, &mut plan.notices)? };
    let becomes_latest = !wanted.draft && next.is_none();
    if let Some(latest) = graph::constrained_latest(cx.catalog, target, cx.now).filter(|_| becomes_latest && !wanted.supersede) {
        if !can_continue_behind(latest, &graph::policy(cx.catalog, &latest.id), cx.now) {
            let is_paused = latest.rollout.state == RolloutState::Paused;
            return Err(Refusal::LatestConstrained { latest: latest.id.clone(), cohort: latest.cohort.clone(), is_paused });
        }
        let notice = if latest.rollout.stage_state == StageState::Passed { Notice::StaysBehind } else { Notice::ContinuesBehind };
        plan.notices.push(notice(latest.id.clone()));
        plan.notices.extend(policy::keep_limit(cx.catalog, latest, policy.as_mut()));
    }
    if becomes_latest && !wanted.supersede {
        let are_silent = |it: &&Release| it.rollout.held().is_some_and(|held| held.cause == HeldCause::NoReports);
        let held = graph::published(cx.catalog, target).into_iter().filter(are_silent);
        plan.notices.extend(held.map(|held| Notice::OvertakesHeld(held.id.clone())));
    }
    plan.notices.extend((!new_objects.is_empty()).then(|| Notice::CohortCreated(target.cohort.clone())));

    let mut spec = release::release_spec(target, id.clone(), bundle.id.clone(), version);
    next.iter().for_each(|next| graph::insert_before(cx.catalog, next, &mut spec));
    let mark = request.no_rollback_mark(&bundle.id);
    let own = [Spec::Bundle(bundle), Spec::Release(Box::new(spec))];
    plan.documents =
        documents(request, own.into_iter().chain(mark).chain(policy.map(|policy| Spec::Policy(policy.of(id.clone())))));
    plan.push(Command::Apply(plan.documents.iter().map(|document| guarded(request, document, becomes_latest)).collect()));
    if !wanted.draft {
        let verb = Verb::Publish { supersede: wanted.supersede, insert_unphased: next.is_some() };
        plan.push(Command::Transition(Transition::new(id.clone(), verb)));
    }
    Ok(plan)
}

/// The product and cohort, if they change, followed by the release's `own` objects.
fn documents(request: &Request<'_>, own: impl Iterator<Item = Spec>) -> Vec<Document> {
    let (Environment { target, new_objects, .. }, product) = (&request.environment, request.product_update());
    let mut containers = release::containers(target);
    containers.retain(|spec| product.is_none() || !matches!(spec, Spec::Product(_)));
    let specs = containers.into_iter().chain(new_objects.iter().cloned()).chain(own);
    product.into_iter().chain(specs.map(|spec| Document { spec, expected_version: None })).collect()
}

/// The document, on condition that what the plan read is unchanged.
fn guarded(request: &Request<'_>, document: &Document, becomes_latest: bool) -> Document {
    let (catalog, mut spec, mut revision) = (request.cx.catalog, document.spec.clone(), document.expected_version);
    match &mut spec {
        // Otherwise this write could undo a concurrent recall.
        Spec::Bundle(bundle) => revision = catalog.bundles().get(&bundle.id).map(|stored| stored.version),
        // If another release is published first, this one becomes an unconfirmed insertion and fails, instead of replacing it.
        Spec::Release(release) if becomes_latest && release.id == request.release => {
            release.previous.extend(graph::latest(catalog, &request.environment.target).map(|latest| latest.id.clone()));
        }
        _ => {} // The other objects are new, or have their condition.
    }
    Document { spec, expected_version: Some(revision.unwrap_or(0)) }
}
