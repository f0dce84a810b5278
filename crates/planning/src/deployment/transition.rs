//! Plans the publication of a draft, and promotion. The state machine checks the lifecycle, so a retry gets its first result.

use tidegate_machine::promotion;
use tidegate_model::{
    Artifact, CohortId, Command, Document, GraphPlacement, Invalid, ObjectRef, Release, ReleaseId, ReleaseSpec, Scheme, Spec,
    Stored, Transition, Verb, VersionText, environment, policy_of,
};

use super::order::{self, Allowed};
use super::{Action, Context, Notice, Plan, Refusal};
use crate::graph;
use crate::release::Target;

pub(super) fn plan(wanted: &Transition, cx: &Context<'_>) -> Result<Plan, Refusal> {
    let stored = cx.catalog.releases().get(&wanted.release);
    let stored = stored.ok_or_else(|| Refusal::NotFound(ObjectRef::Release(wanted.release.clone())))?;
    let source = &stored.body;
    let (mut plan, mut step) = (Plan::keep(source), wanted.clone());
    match &wanted.verb {
        &Verb::Publish { supersede, insert_unphased } => {
            prepare_draft(cx, stored, Allowed { supersede, insert_unphased }, &mut plan)?;
            // Placing the draft raises its revision, so that step takes over the caller's condition.
            if let Some(Command::Apply(documents)) = &mut plan.command {
                documents[0].expected_version = step.expected_version.take().or(Some(stored.version));
            }
            plan.push(Command::Transition(step));
        }
        Verb::Promote { to, new_id, keep_version } => {
            let target = target(cx, source, to)?;
            // Only whole numbers have a next one.
            let keep_version = *keep_version || target.scheme != Scheme::Integer;
            let releases = cx.catalog.releases().values().map(|stored| &stored.body);
            let taken = releases.filter(|other| other.product == source.product && other.cohort == *to);
            let taken = taken.filter_map(|other| other.version.clone());
            let version = if keep_version { source.version.clone() } else { promotion::next_number(taken) };
            let spelled = version.as_ref().and_then(|version| VersionText::new(&target.scheme.id_part(version)).ok());
            let usual = promotion::default_id(source, to, spelled.as_ref().or(version.as_ref()));
            let is_taken = cx.catalog.releases().get(usual.as_str()).is_some_and(|other| other.body.product != source.product);
            let derived = || ReleaseId::new(&if is_taken { format!("{}-{usual}", source.product) } else { usual });
            plan.release = new_id.clone().map_or_else(derived, Ok).map_err(|invalid| invalid.at("as"))?;
            (plan.action, plan.cohort) = (Action::Draft, to.clone());
            let allowed = Allowed { supersede: false, insert_unphased: false };
            order::place(cx, &target, (version.as_ref(), files_of(cx, source)), allowed, &mut plan)?;
            let new_id = (new_id.is_some() || is_taken || spelled != version).then(|| plan.release.clone());
            step.verb = Verb::Promote { to: to.clone(), new_id, keep_version };
            plan.push(Command::Transition(step));
            plan.notices.extend(kept_precautions(cx, source, to));
        }
        // The other verbs need no plan.
        _ => return Err(Invalid::new("transition", "", "must publish or promote; use TransitionRolloutState").into()),
    }
    Ok(plan)
}

/// Checks the version of a draft that is about to be published, and makes it an insertion if it must be one.
pub(super) fn prepare_draft(
    cx: &Context<'_>,
    Stored { body: draft, version: revision, .. }: &Stored<Release>,
    allowed: Allowed,
    plan: &mut Plan,
) -> Result<(), Refusal> {
    plan.action = Action::Publish;
    let is_placed = draft.place != GraphPlacement::Latest;
    if draft.linked || (is_placed && allowed.insert_unphased) {
        return Ok(());
    }
    let version = draft.version.as_ref().filter(|_| !is_placed);
    if let Some(next) = order::place(cx, &target(cx, draft, &draft.cohort)?, (version, files_of(cx, draft)), allowed, plan)? {
        let mut spec = ReleaseSpec::of(draft);
        graph::insert_before(cx.catalog, &next, &mut spec);
        plan.write(Document { spec: Spec::Release(Box::new(spec)), expected_version: Some(*revision) });
    }
    Ok(())
}

/// What the state machine carries over to the copy.
fn kept_precautions(cx: &Context<'_>, source: &Release, to: &CohortId) -> Option<Notice> {
    let cohort = cx.catalog.cohorts().get(&(source.product.clone(), to.clone()))?;
    let default = environment::default_policy(cx.catalog, cohort);
    let kept = promotion::policy(cx.catalog, source, &policy_of(cx.catalog, &source.id), default)?;
    Some(if promotion::first_gate(&kept.stages).is_some() { Notice::GatesKept } else { Notice::RampKept }(source.id.clone()))
}

fn files_of<'c>(cx: &Context<'c>, release: &Release) -> &'c [Artifact] {
    cx.catalog.bundles().get(&release.bundle).map_or(&[], |bundle| &bundle.body.artifacts)
}

fn target(cx: &Context<'_>, release: &Release, cohort: &CohortId) -> Result<Target, Refusal> {
    let product = cx.catalog.products().get(&release.product);
    let target = product.and_then(|stored| Target::existing(&stored.body, Some(cohort.clone())));
    target.ok_or_else(|| Refusal::NotFound(ObjectRef::Product(release.product.clone())))
}
