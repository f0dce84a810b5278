//! Plans a release that does not exist yet.

use tidegate_machine::stages::can_continue_behind;
use tidegate_model::withdrawal::rollback_since;
use tidegate_model::{
    Command, Document, Release, RolloutState, Scheme, Spec, StageState, Transition, Verb, Version, continuous, policy_of,
};

use super::order::{self, Allowed};
use super::{Action, Notice, Plan, Refusal, Request, bundle, policy};
use crate::targeting::Environment;
use crate::{graph, promotion, release};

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
    let next = order::place(cx, target, (Some(version), &bundle.artifacts), allowed, &mut plan)?;
    let mut policy = if next.is_some() { None } else { Some(policy::choose(request, &mut plan.notices)?) };
    let becomes_latest = !wanted.draft && next.is_none();
    let constrained = graph::constrained_latest(cx.catalog, target, cx.now).filter(|_| !wanted.supersede);
    let can_continue = |it: &&Release| can_continue_behind(it, &policy_of(cx.catalog, &it.id), cx.now);
    if let Some(latest) = constrained.filter(|latest| becomes_latest && !can_continue(latest)) {
        let is_paused = latest.rollout.state == RolloutState::Paused;
        return Err(Refusal::LatestConstrained { latest: latest.id.clone(), cohort: latest.cohort.clone(), is_paused });
    }
    // A rollout also continues behind a latest release that was withdrawn.
    let is_overtaken = |it: &&Release| continuous::is_overtaken(it, &policy_of(cx.catalog, &it.id));
    let overtaken = graph::published(cx.catalog, target).into_iter().filter(is_overtaken);
    let behind = constrained.filter(can_continue).or_else(|| overtaken.max_by_key(|it| it.rollout.activated_at));
    if let Some(behind) = behind.filter(|_| next.is_none() && !wanted.supersede) {
        let notice = if behind.rollout.stage_state == StageState::Passed { Notice::StaysBehind } else { Notice::ContinuesBehind };
        plan.notices.extend((becomes_latest && behind.rollout.state != RolloutState::Paused).then(|| notice(behind.id.clone())));
        plan.notices.extend(policy::keep_limit(cx.catalog, behind, policy.as_mut()));
    } else if let Some(latest) =
        graph::latest(cx.catalog, target).filter(|it| next.is_none() && rollback_since(&it.rollout).is_some())
    {
        plan.notices.extend(policy::keep_limit(cx.catalog, latest, policy.as_mut()));
    }
    if becomes_latest && !wanted.supersede {
        let are_silent = |it: &&Release| it.rollout.is_held_for_silence();
        let held = graph::published(cx.catalog, target).into_iter().filter(are_silent);
        plan.notices.extend(held.map(|held| Notice::OvertakesHeld(held.id.clone())));
    }
    let created = if target.board.is_some() { Notice::BoardCohortCreated } else { Notice::CohortCreated };
    plan.notices.extend((!new_objects.is_empty()).then(|| created(target.cohort.clone())));

    let mut spec = request.described(release::release_spec(target, id.clone(), bundle.id.clone(), version));
    let published = graph::published(cx.catalog, target);
    if becomes_latest {
        plan.notices.extend(no_way_back(request, &published));
    }
    let order = |it: &Release| target.scheme.version(it.version.as_ref()?.as_str());
    match target.scheme.version(version.as_str()) {
        // It follows builds that differ from it only in a commit hash.
        Some(Version::SemVer(own))
            if target.scheme == Scheme::Natural && published.iter().any(|it| order(it) == Some(Version::SemVer(own.clone()))) =>
        {
            spec.version_requirement = Some(format!("<={own}"));
        }
        None if published.is_empty() && new_objects.len() < 2 && bundle::needs_known_versions(request) => {
            plan.notices.push(Notice::Unordered(version.clone()));
        }
        _ => {}
    }
    next.iter().for_each(|next| graph::insert_before(cx.catalog, next, &mut spec));
    let mark = request.marks(&bundle.id);
    let own = request.replaced_versions()?.into_iter().chain([Spec::Bundle(bundle), Spec::Release(Box::new(spec))]);
    plan.documents = documents(request, own.chain(mark).chain(policy.map(|policy| Spec::Policy(policy.of(id.clone())))));
    plan.push(Command::Apply(plan.documents.iter().map(|document| guarded(request, document, becomes_latest)).collect()));
    if !wanted.draft {
        let verb = Verb::Publish { supersede: wanted.supersede, insert_unphased: next.is_some() };
        plan.push(Command::Transition(Transition::new(id.clone(), verb)));
    }
    Ok(plan)
}

/// Devices that have moved from the default cohort run one of its releases, which a rollback here cannot offer.
fn no_way_back(Request { cx, environment, wanted, version, .. }: &Request<'_>, published: &[&Release]) -> Option<Notice> {
    let Environment { target, new_objects, .. } = environment;
    let is_first =
        wanted.cohort.is_some() && published.is_empty() && new_objects.iter().all(|it| !matches!(it, Spec::Release(_)));
    let command =
        is_first.then(|| promotion::rollback_target_command(cx.catalog, &target.product, &target.cohort, version.as_str()))??;
    Some(Notice::FirstInCohort { cohort: wanted.cohort.clone()?, command })
}

/// The product and cohort, if they change, followed by the release's `own` objects.
fn documents(request: &Request<'_>, own: impl Iterator<Item = Spec>) -> Vec<Document> {
    let (Environment { target, new_objects, .. }, product) = (&request.environment, request.product_update(None));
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
