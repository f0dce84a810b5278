//! Chooses the updater protocols that a release enables on its product.

use std::collections::BTreeSet;

use tidegate_client::Client;
use tidegate_model::{Cohort, CohortId, ObjectRef, Product, Updater};
use tidegate_planning::release::Target;

use super::inputs::Input;
use crate::exit::Outcome;
use crate::lookup;
use crate::output::note;

/// The `wanted` protocols and, for a new product, that of a build directory or of files that only one updater installs. Warns if the files are for a protocol that stays off.
pub async fn to_enable(client: &Client, target: &Target, wanted: &[Updater], inputs: &[Input]) -> Outcome<BTreeSet<Updater>> {
    let is_certain = |input: &&Input| input.is_found || input.image.is_some() && input.protocol != Some(Updater::Ddi);
    let found = inputs.iter().filter(is_certain).filter_map(|input| input.protocol).filter(|_| target.is_new);
    let added: BTreeSet<_> = found.chain(wanted.iter().copied()).collect();
    let implied: BTreeSet<_> = inputs.iter().filter_map(|input| input.protocol).collect();
    if implied.is_subset(&added) {
        return Ok(added);
    }
    let stored = lookup::find::<Product>(client, &ObjectRef::Product(target.product.clone())).await?;
    let enabled = stored.map_or_else(|| added.clone(), |stored| &BTreeSet::from_iter(stored.body.updaters()) | &added);
    for name in implied.difference(&enabled).map(|protocol| protocol.as_str()) {
        let condition = if enabled.is_empty() { " unless the nodes set protocols.all" } else { "" };
        note(format!("warning: {name} clients of {} get 404{condition}; to serve them, add --protocol {name}", target.product));
    }
    Ok(added)
}

/// The cohort that is named after the Electron channel of a build, if there is one. Warns if the build goes to all users instead.
pub async fn cohort_of_channel(client: &Client, target: &Target, inputs: &[Input]) -> Outcome<Option<CohortId>> {
    let channels: Option<BTreeSet<_>> = inputs.iter().map(|input| input.channel.as_deref()).collect();
    // electron-builder also writes the files of less stable channels, and `beta` sorts after `alpha`.
    let Some(channel) = channels.and_then(|mut channels| channels.pop_last()) else { return Ok(None) };
    if let Ok(id) = CohortId::new(channel)
        && lookup::find::<Cohort>(client, &ObjectRef::Cohort(target.product.clone(), id.clone())).await?.is_some()
    {
        note(format!("the build is for channel {channel}, so it goes to the cohort of that name"));
        return Ok(Some(id));
    }
    let Target { product, cohort, .. } = target;
    note(format!(
        "warning: the build is for channel {channel}, but {product} has no such cohort: all users of {cohort} get it as latest.yml"
    ));
    Ok(None)
}
