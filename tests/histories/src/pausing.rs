//! The property of `pause PRODUCT`: afterwards no device is offered a release that is still rolling out.
//!
//! It is tried on a copy of the cluster, so that the history goes on as it would have.

use tidegate_model::StageState;
use tidegate_planning::rollback::Selection;

use crate::cluster::{Cluster, product, release_id};
use crate::device::Device;
use crate::oracle::{Property, Verdict, Violation};
use crate::setup::OPERATOR;

pub fn judge(mut cluster: Cluster, fleet: &[Device]) -> Verdict {
    let everything = Selection { product: product(), environment: None, cohort: None, version: None };
    let plan = everything.to_pause(cluster.state.catalog(), None).map(|pause| pause.commands(None));
    let commands = plan.map_err(|invalid| Violation { property: Property::Stops, message: format!("no pause: {invalid}") })?;
    for command in &commands {
        let written = cluster.write(OPERATOR, command.clone());
        Property::Stops.require(written.is_ok(), || format!("a pause is refused: {written:?}"))?;
    }
    for device in fleet {
        let response = cluster.probe(device);
        let Some(id) = response.offer().filter(|offer| !offer.is_revert).and_then(|offer| offer.release.as_ref()) else {
            continue;
        };
        let (catalog, id) = (cluster.state.catalog(), release_id(id));
        let release = &catalog.releases()[&id].body;
        let has_passed = release.rollout.was_completed || release.rollout.stage_state == StageState::Passed;
        let is_finished = has_passed || !tidegate_model::continuous::has_stages(catalog, release);
        Property::Stops.require(is_finished, || format!("{} is offered {id} after a pause of the product", device.key))?;
    }
    Ok(())
}
