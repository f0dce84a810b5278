//! Resolves the release that `pause`, `resume` and `rollback` act on.

use tidegate_client::{Client, Consistency};
use tidegate_model::{Catalog, CatalogChange, CohortId, Feature, ObjectRef, Product, ProductId, Release, RolloutState};
use tidegate_planning::rollback::Selection;

use crate::cli::rollback::Which;
use crate::exit::{Failure, Outcome};
use crate::{flags, lookup};

pub fn selection(which: &Which) -> Outcome<Selection> {
    Ok(Selection {
        product: ProductId::new(which.product()).map_err(Failure::flag("PRODUCT"))?,
        environment: which.env.clone(),
        cohort: flags::optional("--cohort", which.cohort.as_deref(), CohortId::new)?,
        version: which.number.clone(),
    })
}

/// The product and its objects.
pub async fn catalog(client: &Client, product: &ProductId) -> Outcome<Catalog> {
    let stored = client.get(&ObjectRef::Product(product.clone()), Consistency::Linearizable).await?;
    let (mut catalog, _) = lookup::catalog(client, product).await?;
    catalog.apply(&CatalogChange::Put(stored.value));
    Ok(catalog)
}

/// The releases of one board or of all. Empty if boards have no releases of their own.
pub async fn of_boards(client: &Client, which: &Which, lagging: Option<RolloutState>) -> Outcome<Vec<Release>> {
    let selection = selection(which)?;
    let product = lookup::get::<Product>(client, &ObjectRef::Product(selection.product.clone())).await?;
    if which.board.is_none() && !product.has(Feature::Boards) {
        return Ok(Vec::new());
    }
    let catalog = catalog(client, &selection.product).await?;
    let found = selection.resolve_boards(&catalog, which.board.as_deref(), lagging).map_err(Failure::usage)?;
    Ok(found.into_iter().flatten().cloned().collect())
}

/// The same arguments for exactly this release.
pub fn only(which: &Which, release: &Release) -> Which {
    let mut only = which.clone();
    (only.env, only.board, only.cohort, only.number) =
        (None, None, Some(release.cohort.to_string()), Some(release.id.to_string()));
    only
}
