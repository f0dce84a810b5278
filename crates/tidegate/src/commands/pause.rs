//! `pause` and `resume`: the commands of `rollout` for a product's newest release. Repeating them changes nothing.

use tidegate_client::{Client, Consistency};
use tidegate_model::{CatalogChange, CohortId, ObjectRef, ProductId};
use tidegate_planning::rollback::Selection;

use super::rollout::rollout;
use crate::cli::rollback::{Resume, Which};
use crate::cli::rollout::IfNeeded;
use crate::cli::{Output, Rollout, TransitionArgs};
use crate::exit::{Failure, Outcome};
use crate::lookup;

pub async fn pause(client: &Client, output: Output, which: &Which) -> Outcome {
    rollout(client, output, &Rollout::Pause { on: resolve(client, which).await?, repeat: IfNeeded { if_needed: true } }).await
}

pub async fn resume(client: &Client, output: Output, Resume { which, acknowledge, yes }: &Resume) -> Outcome {
    let (on, repeat) = (resolve(client, which).await?, IfNeeded { if_needed: true });
    rollout(client, output, &Rollout::Resume { on, yes: yes.clone(), acknowledge: *acknowledge, repeat }).await
}

async fn resolve(client: &Client, which: &Which) -> Outcome<TransitionArgs> {
    let selection = Selection {
        product: ProductId::new(which.product()).map_err(Failure::flag("PRODUCT"))?,
        environment: which.env.clone(),
        cohort: which.cohort.as_deref().map(CohortId::new).transpose().map_err(Failure::flag("--cohort"))?,
        version: which.number.clone(),
    };
    let product = client.get(&ObjectRef::Product(selection.product.clone()), Consistency::Linearizable).await?;
    let (mut catalog, _) = lookup::catalog(client, &selection.product).await?;
    catalog.apply(&CatalogChange::Put(product.value));
    let release = selection.resolve(&catalog).map_err(Failure::usage)?.id.to_string();
    Ok(TransitionArgs { release, expected_version: None, reason: which.reason.clone(), request: which.request.clone() })
}
