//! The release operation: plans an intent against this node's state, and previews or applies the plan.

mod fleet;

use tidegate_fleet::FleetState;
use tidegate_machine::{Code, known_failure};
use tidegate_model::{Catalog, Command, ObjectRef, RequestId, Timestamp};
use tidegate_planning::deployment::{self, Context, Intent, Plan, Refusal, wire};
use tidegate_planning::publication::Publications;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::types::v1 as types;
use tidegate_replica::{DryRun, Published, RequestError, Result};

use crate::access::{Action, Admin, Backends};
use crate::caller::Caller;
use crate::limits::{DEPLOY_ATTEMPTS_MAX, VIEW_TIMEOUT};
use crate::view::View;
use crate::warnings;

impl Admin {
    /// Creates, widens, publishes or promotes a release.
    pub async fn deploy(&self, caller: &Caller, request: admin::DeployRequest) -> Result<admin::DeployResponse> {
        let node = self.authorize(caller, Action::WriteCatalog)?;
        let intent = wire::intent(&request)?;
        if let Intent::Release(wanted) = &intent
            && wanted.auto_rollback
            && !wanted.trust_anonymous_reports
        {
            caller.require(Some(wanted.product.as_str()))?;
            crate::rollback::require_authenticated_reports(node, "auto_rollback", &wanted.product, wanted.public).await?;
        }
        // A rejection uses up the caller's request id.
        let attempts = if request.request_id.is_empty() || request.dry_run { DEPLOY_ATTEMPTS_MAX } else { 1 };
        for _ in 1..attempts {
            match self.deploy_once(node, caller, &request, &intent).await {
                Err(error) if error.code() == Code::Conflict.as_str() && matches!(intent, Intent::Release(_)) => {}
                result => return result,
            }
        }
        self.deploy_once(node, caller, &request, &intent).await
    }

    /// The plan that [`Self::deploy`] would apply, for a page that shows it with [`Self::preview`] before it is confirmed.
    pub fn plan_deploy(&self, caller: &Caller, view: &View, intent: &Intent) -> Result<Result<Plan, Refusal>> {
        self.authorize(caller, Action::WriteCatalog)?;
        require_scope(caller, &view.catalog, intent)?;
        let fleet_state = view.fleet_error.is_none().then_some(&view.fleet_state);
        Ok(plan(intent, &view.catalog, fleet_state, view.now))
    }

    async fn deploy_once(
        &self,
        node: &Backends,
        caller: &Caller,
        request: &admin::DeployRequest,
        intent: &Intent,
    ) -> Result<admin::DeployResponse> {
        let published = node.replica.read_linearizable().await?;
        let state = &published.state;
        require_scope(caller, state.catalog(), intent)?;
        let needs_fleet = request.dry_run || matches!(intent, Intent::Release(_));
        let fleet_state = if needs_fleet { current_evidence(node).await } else { None };
        let (has_fleet, catalog, wanted) = (fleet_state.is_some(), node.scoped.of(caller, state.catalog()), intent.clone());
        let now = node.display_time(&published);
        let planned = node.replica.blocking("release plan", move || plan(&wanted, &catalog, fleet_state.as_ref(), now)).await?;
        let mut plan = planned.map_err(refusal_error)?;
        if request.acknowledge {
            plan.command = plan.command.map(known_failure::acknowledged);
        }
        if has_fleet {
            // A failed read of the fleet store looks like a stage without devices.
            node.events.require_loaded()?;
        }
        if let Some(outcome) = first_outcome(node, caller, request).await?
            && let Some(release) = deployment::done_by(intent, &plan, &outcome, state.catalog())
        {
            plan.release = release;
            return Ok(wire::response(request, &plan, outcome));
        }
        let Some(command) = plan.command.clone() else {
            return Ok(wire::response(request, &plan, wire::unchanged(&plan, state.catalog(), state.config_version())));
        };
        let stale = |error: RequestError| if plan.is_stale(error.code()) { conflict(&plan) } else { error };
        if !request.dry_run {
            let outcome = self.execute(caller, &request.request_id, command).await.map_err(stale)?;
            return Ok(wire::response(request, &plan, outcome));
        }
        let run = match self.dry_run(caller, "", command.clone()).await {
            Err(error) if request.assume_signed && error.code() == Code::Unsigned.as_str() => {
                dry_run_unsigned(node, caller, &published, command)
            }
            run => run,
        };
        let run = run.map_err(stale)?;
        let mut response = wire::response(request, &plan, warnings::dry_outcome(&run));
        response.opens_to_all = plan.boards.iter().chain([&plan]).any(|it| run.impact.opens_to_all.contains(&it.release));
        if has_fleet
            && plan.boards.is_empty()
            && let Some(counted) = fleet::preview(node, intent, &plan, &run).await
        {
            wire::add_preview(&mut response, &counted.value, counted.percent.is_some());
        }
        Ok(response)
    }
}

/// The API's form of a refusal.
#[must_use]
pub fn refusal_error(refusal: Refusal) -> RequestError {
    match refusal {
        Refusal::Invalid(invalid) => invalid.into(),
        Refusal::NotFound(object) => RequestError::not_found(&object),
        // The others are about the current state.
        _ => RequestError::rejected(refusal.code(), refusal.to_string()),
    }
}

fn plan(intent: &Intent, catalog: &Catalog, fleet_state: Option<&FleetState>, now: Timestamp) -> Result<Plan, Refusal> {
    let fleet = |product: &_, cohort: &_, selector: &_| {
        fleet_state.map(|fleet_state| fleet::count(catalog, fleet_state, product, cohort, selector)).unwrap_or_default()
    };
    deployment::plan(intent, &Context { catalog, now, fleet: &fleet })
}

fn require_scope(caller: &Caller, catalog: &Catalog, intent: &Intent) -> Result<()> {
    match intent {
        Intent::Release(wanted) => caller.require(Some(wanted.product.as_str())),
        Intent::Transition(wanted) => caller.require_object(catalog, &ObjectRef::Release(wanted.release.clone())),
    }
}

/// The fleet state, unless it is unavailable or may be behind. A release does not wait for it.
async fn current_evidence(node: &Backends) -> Option<FleetState> {
    tokio::time::timeout(VIEW_TIMEOUT, node.read(admin::Consistency::Linearizable.into())).await.ok()?.ok()?;
    node.events.require_loaded().ok().map(|()| node.events.evidence())
}

/// The outcome of an earlier write with the request's id.
async fn first_outcome(node: &Backends, caller: &Caller, request: &admin::DeployRequest) -> Result<Option<types::Outcome>> {
    match RequestId::new(&request.request_id) {
        Ok(id) if !request.dry_run => node.replica.stored_outcome(&caller.principal, &id).await,
        Ok(_) | Err(_) => Ok(None),
    }
}

/// Only for a command that was rejected as UNSIGNED, which the state machine reports after it has checked the caller's scope.
fn dry_run_unsigned(node: &Backends, caller: &Caller, published: &Published, command: Command) -> Result<DryRun> {
    let unguarded = Published { state: published.state.without_trust(), ..published.clone() };
    let publications = Publications::of(&command, published.state.catalog());
    let mut run = node.replica.preview_proposal(&unguarded, caller.principal.clone(), command)?;
    warnings::add(node, &mut run.outcome, &publications, &run.after, &published.state);
    let product = run.changes.iter().find_map(|change| run.after.product_named(&change.reference()));
    Ok(DryRun { needs_review: published.state.trust().reviews(product.as_ref()), ..run })
}

fn conflict(Plan { cohort, release, .. }: &Plan) -> RequestError {
    RequestError::rejected(
        Code::Conflict.as_str(),
        format!("another write changed cohort {cohort} while {release} was planned; repeat the request"),
    )
}
