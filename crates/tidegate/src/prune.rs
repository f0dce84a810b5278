//! `--prune`: finds the objects of named products that are no longer in the manifests.

use std::collections::BTreeSet;

use tidegate_client::{Client, Consistency};
use tidegate_machine::settings::CONTROLLER;
use tidegate_model::{Delete, Object, ObjectRef};
use tidegate_planning::prune;

use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::{flags, lookup};

/// The deletions for these products. What another principal wrote last is kept: it may be an emergency stop.
pub async fn deletions(client: &Client, products: &[String], named: &BTreeSet<ObjectRef>) -> Outcome<Vec<Delete>> {
    let products = flags::products("--prune", products)?;
    let mut deletions = Vec::new();
    for product in products {
        let caller = client.cluster_status().await?.principal;
        if caller.is_empty() {
            return Err(Failure::Refused("--prune needs newer nodes; nothing was changed".to_owned()));
        }
        let objects = lookup::optional(client.export(Some(&product), Consistency::Linearizable).await)?
            .map(|read| read.value)
            .unwrap_or_default();
        if !named.contains(&ObjectRef::Product(product.clone()))
            && !objects.iter().any(|object| named.contains(&object.reference()))
        {
            return Err(Failure::usage(format!("--prune: the manifests have no object of product {product}")));
        }
        let mut own = Vec::new();
        for object in prune::candidates(&objects, named) {
            match author(client, object).await? {
                Some(author) if author == CONTROLLER => {}
                Some(author) if author != caller => {
                    note(format!("not pruning {}: it was last changed by {author}", object.reference()))
                }
                Some(_) | None => own.push(object),
            }
        }
        deletions.extend(prune::deletions(&objects, &own));
    }
    Ok(deletions)
}

/// Who changed an object last; `None` for device records, which stop nothing and can be numerous.
async fn author(client: &Client, object: &Object) -> Outcome<Option<String>> {
    Ok(match object {
        Object::Hold(hold) => Some(hold.body.author.to_string()),
        Object::Device(_) => None,
        // The other kinds do not store their author.
        _ => {
            Some(client.history(&object.reference(), 1).await?.pop().map_or("an unknown author".to_owned(), |row| row.principal))
        }
    })
}
