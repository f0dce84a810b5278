//! `freeze` and `unfreeze`.

use tidegate_client::{Client, Run};
use tidegate_model::{
    CohortId, Command, Delete, Document, Hold, HoldSpec, ObjectBody as _, ObjectKind, ObjectRef, Product, ProductId, Spec,
};
use tidegate_planning::holds;
use tidegate_planning::local_time::Zone;
use tidegate_planning::unfreeze::{self, Unfreeze};

use super::apply;
use crate::cli::Output;
use crate::cli::everyday::{Freeze, Scope};
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::{flags, lookup, time};

/// Attempts to write a freeze while others are written. After the last, the command fails with the conflict.
const ATTEMPTS_MAX: u32 = 5;

pub async fn freeze(client: &Client, output: Output, Freeze { scope, until, reason }: &Freeze) -> Outcome {
    let ((product, cohort), now) = (resolve(client, scope).await?, time::now());
    let until =
        until.as_ref().map(|text| Zone::default().parse("until", text, now)).transpose().map_err(Failure::flag("--until"))?;
    let (mut id, mut attempt) = (request_id(client, &scope.request)?, 1);
    loop {
        let (catalog, _) = lookup::catalog(client, &product).await?;
        let spec = holds::freeze(&catalog, &product, cohort.clone(), until, now).map_err(Failure::flag("--until"))?;
        let spec = HoldSpec { reason: reason.clone().unwrap_or_default(), ..spec };
        // A repeated command writes nothing.
        let is_same =
            |hold: &Hold| hold.is_in_force(now) && HoldSpec { id: spec.id.clone(), from: None, ..hold.wanted() } == spec;
        let same = catalog.all_holds().find(|hold| is_same(hold)).map(Hold::wanted);
        let (spec, run, own_id) = same.map_or((spec, Run::Commit, id), |same| (same, Run::Dry, client.request_id()));
        let expected_version = Some(catalog.holds().get(&spec.id).map_or(0, |stored| stored.version));
        match client.apply(&[Document { spec: Spec::Hold(spec), expected_version }], &own_id, run).await {
            // Another freeze has taken the ID.
            Err(error) if attempt < ATTEMPTS_MAX && matches!(error.code(), "CONFLICT" | "ALREADY_EXISTS") => {
                (id, attempt) = (client.request_id(), attempt + 1);
            }
            result => break apply::report(output, &result?, run == Run::Dry),
        }
    }
    let what = scope.cohort.iter().fold(product.to_string(), |product, cohort| format!("cohort {cohort} of {product}"));
    note(format!(
        "{what} is frozen until {}",
        until.map_or_else(|| format!("`tidegate unfreeze {product}`"), |at| at.to_string())
    ));
    Ok(())
}

pub async fn unfreeze(client: &Client, output: Output, scope: &Scope) -> Outcome {
    let (product, cohort) = resolve(client, scope).await?;
    let all: Vec<Hold> = lookup::list(client, ObjectKind::Hold, Some(&product)).await?;
    let Unfreeze { ended: own, remaining } =
        unfreeze::plan(&all, &product, cohort.as_ref(), time::now()).map_err(Failure::usage)?;
    let delete = |hold: &&Hold| Command::Delete(Delete { object: ObjectRef::Hold(hold.id.clone()), expected_version: None });
    if own.is_empty() {
        note("there is no such freeze; nothing was changed");
    } else {
        let commands = Vec::from_iter(own.iter().map(delete));
        apply::report(output, &client.batch(&commands, &request_id(client, &scope.request)?, Run::Commit).await?, false);
    }
    own.iter()
        .filter(|hold| !hold.reason.is_empty())
        .for_each(|hold| note(format!("{} was set because: {}", hold.id, hold.reason)));
    for hold in remaining {
        note(format!("warning: a freeze of {} remains; to end it: tidegate delete hold {}", holds::audience(hold), hold.id));
    }
    Ok(())
}

async fn resolve(client: &Client, scope: &Scope) -> Outcome<(ProductId, Option<CohortId>)> {
    let product = ProductId::new(&scope.product).map_err(Failure::flag("PRODUCT"))?;
    lookup::get::<Product>(client, &ObjectRef::Product(product.clone())).await?;
    Ok((product, flags::optional("--cohort", scope.cohort.as_deref(), CohortId::new)?))
}
