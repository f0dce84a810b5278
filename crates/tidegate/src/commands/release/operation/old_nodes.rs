//! Runs the release planner in this process, for nodes that predate `DeployService`. There is no preview of the devices.

use tidegate_client::admin::v1::DeployRequest;
use tidegate_client::{Client, Consistency, Error, Run};
use tidegate_machine::Impact;
use tidegate_model::{Catalog, CatalogChange, CohortId, Command, ObjectRef, ProductId, RequestId, Selector};
use tidegate_planning::deployment::{self, Context, Count, Intent, Plan, Refusal, wire};

use super::{Called, Planned};
use crate::commands::release::targets;
use crate::exit::{Failure, Outcome};
use crate::{flags, lookup, time};

/// Does what the node would do, with low-level calls.
pub async fn deploy(client: &Client, intent: &Intent, request: &DeployRequest, id: &RequestId) -> Called {
    let product = match intent {
        Intent::Release(wanted) => wanted.product.clone(),
        Intent::Transition(wanted) => lookup::release(client, &wanted.release).await?.product,
    };
    let (mut catalog, config_version) = lookup::catalog(client, &product).await?;
    if let Some(read) = lookup::optional(client.get(&ObjectRef::Product(product), Consistency::Linearizable).await)? {
        catalog.apply(&CatalogChange::Put(read.value));
    }
    let plan = plan(client, intent, &catalog).await?;
    let mut planned = Planned::of(wire::response(request, &plan, wire::unchanged(&plan, &catalog, config_version)))?;
    let impact = plan.command.clone().map(|command| Impact::of_command(&catalog, command, time::now()));
    planned.plan.opens_to_all = impact.is_some_and(|impact| impact.opens_to_all.contains(&plan.release));
    let run = if request.dry_run { Run::Dry } else { Run::Commit };
    let written = match &plan.command {
        None => return Ok(Ok(planned)),
        Some(Command::Transition(step)) if run == Run::Commit => client.transition(step, id).await.map(|moved| moved.written),
        Some(command) => client.batch(command.parts(), id, run).await,
    };
    Ok(match written {
        Err(error) if request.assume_signed && error.code() == "UNSIGNED" => Ok(planned),
        Err(Error::Refused(mut refusal)) if plan.is_stale(&refusal.code) => {
            "CONFLICT".clone_into(&mut refusal.code);
            Err(Error::Refused(refusal))
        }
        written => written.map(|written| Planned { written, ..planned }),
    })
}

/// The planner cannot await a count. So this fetches each one that it asks for, at most one per stage, and plans again.
async fn plan(client: &Client, intent: &Intent, catalog: &Catalog) -> Outcome<Plan> {
    let cluster_version = lookup::cluster_version(client).await?;
    let mut counts: Vec<((ProductId, CohortId, Selector), Count)> = Vec::new();
    loop {
        let missing = std::sync::OnceLock::new();
        let fleet = |product: &ProductId, cohort: &CohortId, selector: &Selector| {
            let group = (product.clone(), cohort.clone(), selector.clone());
            counts.iter().find(|(known, _)| *known == group).map(|(_, count)| *count).unwrap_or_else(|| {
                missing.get_or_init(|| group);
                Count::default()
            })
        };
        let planned = deployment::plan(intent, &Context { catalog, cluster_version, now: time::now(), fleet: &fleet });
        let Some(group) = missing.into_inner() else { return planned.map_err(failure) };
        let found = targets::matching(client, &group.0, &group.1, &group.2).await?;
        counts.push((group, Count { devices: found.devices.len() as u64, is_complete: !found.is_partial }));
    }
}

fn failure(refusal: Refusal) -> Failure {
    if let Refusal::Invalid(invalid) = refusal {
        return flags::invalid_release(invalid);
    }
    Failure::Refused(format!("{}: {refusal}", refusal.code()))
}
