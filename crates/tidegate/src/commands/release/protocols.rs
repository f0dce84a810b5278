//! Chooses the updater protocols that a release enables on its product.

use std::collections::BTreeSet;

use tidegate_client::Client;
use tidegate_model::{ObjectRef, Product, Protocol};
use tidegate_planning::release::Target;

use super::inputs::Input;
use crate::exit::Outcome;
use crate::lookup;
use crate::output::note;

/// The `wanted` protocols and, for a new product, that of a build directory. Warns if the files are for a protocol that stays off.
pub async fn to_enable(client: &Client, target: &Target, wanted: &[Protocol], inputs: &[Input]) -> Outcome<BTreeSet<Protocol>> {
    let found = inputs.iter().filter(|input| input.is_found && target.is_new).filter_map(|input| input.protocol);
    let added: BTreeSet<_> = found.chain(wanted.iter().copied()).collect();
    let implied: BTreeSet<_> = inputs.iter().filter_map(|input| input.protocol).collect();
    if implied.is_subset(&added) {
        return Ok(added);
    }
    let stored = lookup::find::<Product>(client, &ObjectRef::Product(target.product.clone())).await?;
    let enabled = stored.map_or_else(|| added.clone(), |stored| &stored.body.protocols | &added);
    for name in implied.difference(&enabled).map(|protocol| protocol.as_str()) {
        let condition = if enabled.is_empty() { " unless the nodes set protocols.all" } else { "" };
        note(format!("warning: {name} clients of {} get 404{condition}; to serve them, add --protocol {name}", target.product));
    }
    Ok(added)
}
