//! `pause` and `resume`: the commands of `rollout` for a product's newest release. Repeating them changes nothing.

use tidegate_client::{Client, Consistency};
use tidegate_model::continuous::is_overtaken;
use tidegate_model::{CatalogChange, CohortId, ObjectRef, ProductId, ReleaseId, RolloutState};
use tidegate_planning::graph;
use tidegate_planning::rollback::Selection;

use super::rollout::rollout;
use crate::cli::rollback::{Resume, Which};
use crate::cli::rollout::IfNeeded;
use crate::cli::{Output, Rollout, TransitionArgs};
use crate::exit::{Failure, Outcome};
use crate::lookup;
use crate::output::note;

pub async fn pause(client: &Client, output: Output, which: &Which) -> Outcome {
    let (on, behind) = resolve(client, which).await?;
    rollout(client, output, &Rollout::Pause { on, repeat: IfNeeded { if_needed: true } }).await?;
    for id in behind {
        note(format!("warning: {id} is still rolling out; to stop it too: tidegate pause {} --version {id}", which.product()));
    }
    Ok(())
}

pub async fn resume(client: &Client, output: Output, Resume { which, acknowledge, yes }: &Resume) -> Outcome {
    let (on, repeat) = (resolve(client, which).await?.0, IfNeeded { if_needed: true });
    let name = ObjectRef::Release(ReleaseId::new(&on.release).map_err(Failure::usage)?);
    let stored = client.get(&name, Consistency::Linearizable).await?.value;
    if lookup::downcast::<tidegate_model::Release>(&stored)?.body.rollout.state == RolloutState::RolledBack {
        let (release, product) = (&on.release, which.product());
        return Err(Failure::Refused(format!(
            "ILLEGAL_TRANSITION: {release} is withdrawn, which is permanent. Deploy a new version, resume another with --version, \
             or follow its rollback with `tidegate rollback {product}`"
        )));
    }
    rollout(client, output, &Rollout::Resume { on, yes: yes.clone(), acknowledge: *acknowledge, repeat }).await
}

/// The release, and the other active rollouts that have been overtaken in its cohort.
async fn resolve(client: &Client, which: &Which) -> Outcome<(TransitionArgs, Vec<ReleaseId>)> {
    let selection = Selection {
        product: ProductId::new(which.product()).map_err(Failure::flag("PRODUCT"))?,
        environment: which.env.clone(),
        cohort: which.cohort.as_deref().map(CohortId::new).transpose().map_err(Failure::flag("--cohort"))?,
        version: which.number.clone(),
    };
    let product = client.get(&ObjectRef::Product(selection.product.clone()), Consistency::Linearizable).await?;
    let (mut catalog, _) = lookup::catalog(client, &selection.product).await?;
    catalog.apply(&CatalogChange::Put(product.value));
    let release = selection.resolve(&catalog).map_err(Failure::usage)?;
    let others =
        catalog.releases().values().map(|stored| &stored.body).filter(|it| it.cohort == release.cohort && it.id != release.id);
    let behind =
        others.filter(|it| it.rollout.state == RolloutState::Active && is_overtaken(it, &graph::policy(&catalog, &it.id)));
    let (release, reason, request) = (release.id.to_string(), which.reason.clone(), which.request.clone());
    Ok((TransitionArgs { release, expected_version: None, reason, request }, behind.map(|it| it.id.clone()).collect()))
}
