//! Enables the updater protocols of a release on its product.

use std::collections::BTreeSet;

use tidegate_client::Client;
use tidegate_model::{Document, ObjectRef, Product, Protocol, Spec};
use tidegate_planning::release::{Target, new_product};

use super::inputs::Input;
use crate::exit::Outcome;
use crate::lookup;
use crate::output::note;

/// The product with the `wanted` protocols, unless it has them. A new product also gets the protocol of a build directory. Warns if the
/// files are for a protocol that stays off.
pub async fn enable(client: &Client, target: &Target, wanted: &[Protocol], inputs: &[Input]) -> Outcome<Option<Document>> {
    let implied: BTreeSet<_> = inputs.iter().filter_map(|input| input.protocol).collect();
    if wanted.is_empty() && implied.is_empty() {
        return Ok(None);
    }
    let stored = lookup::find::<Product>(client, &ObjectRef::Product(target.product.clone())).await?;
    let mut product = stored.as_ref().map_or_else(|| new_product(target), |stored| stored.body.clone());
    let before = product.protocols.len();
    product.protocols.extend(wanted);
    product.protocols.extend(inputs.iter().filter(|input| input.is_found && stored.is_none()).filter_map(|input| input.protocol));
    for name in implied.difference(&product.protocols).map(|protocol| protocol.as_str()) {
        let condition = if product.protocols.is_empty() { " unless the nodes set protocols.all" } else { "" };
        note(format!("warning: {name} clients of {} get 404{condition}; to serve them, add --protocol {name}", product.id));
    }
    let expected_version = Some(stored.map_or(0, |stored| stored.version));
    Ok((product.protocols.len() > before).then_some(Document { spec: Spec::Product(product), expected_version }))
}
