//! Resolves the release that `pause`, `resume` and `rollback` act on.

use tidegate_client::{Client, Consistency};
use tidegate_model::{Catalog, CatalogChange, CohortId, Feature, ObjectRef, Product, ProductId, Release};
use tidegate_planning::rollback::Selection;

use crate::cli::rollback::Which;
use crate::exit::{Failure, Outcome};
use crate::{flags, lookup};

/// The selection, and the objects of its product.
pub async fn read(client: &Client, which: &Which) -> Outcome<(Selection, Catalog)> {
    let product = ProductId::new(which.product()).map_err(Failure::flag("PRODUCT"))?;
    let cohort = flags::optional("--cohort", which.cohort.as_deref(), CohortId::new)?;
    let catalog = catalog(client, &product).await?;
    Ok((Selection { product, environment: which.env.clone(), cohort, version: which.number.clone() }, catalog))
}

/// Whether the command names a board, or the product has releases for single boards.
pub async fn has_boards(client: &Client, which: &Which) -> Outcome<bool> {
    let product = ObjectRef::Product(ProductId::new(which.product()).map_err(Failure::flag("PRODUCT"))?);
    Ok(which.board.is_some() || lookup::get::<Product>(client, &product).await?.has(Feature::Boards))
}

/// The product and its objects.
pub async fn catalog(client: &Client, product: &ProductId) -> Outcome<Catalog> {
    let stored = client.get(&ObjectRef::Product(product.clone()), Consistency::Linearizable).await?;
    let (mut catalog, _) = lookup::catalog(client, product).await?;
    catalog.apply(&CatalogChange::Put(stored.value));
    Ok(catalog)
}

/// The same arguments for exactly this release.
pub fn only(which: &Which, release: &Release) -> Which {
    let mut only = which.clone();
    (only.env, only.board, only.cohort, only.number) =
        (None, None, Some(release.cohort.to_string()), Some(release.id.to_string()));
    only
}
