//! Update slots: under `max_unavailable`, a device is offered a release or a revert only while it holds one of its cohort's slots.
//!
//! The catalog cannot gain a kind of object, so the controller stores the holders as the scope of a hold that is never in force.

use std::collections::BTreeSet;

use crate::{Catalog, CohortId, DeviceKey, Digest, HoldId, HoldScope, MaxUnavailable, Policy, ProductId, Release};

/// The start of the id of each such hold.
pub const HOLD_PREFIX: &str = "update-slots-";
/// The attribute that a node or edge adds to the sighting of a device that lacks only a slot. Its value is the cohort.
pub const QUEUED_ATTRIBUTE: &str = "tidegate.queued";

/// The limit of the last reached gate that has one.
#[must_use]
pub fn limit_of(release: &Release, policy: &Policy) -> Option<MaxUnavailable> {
    let reached = policy.stages.iter().take(release.rollout.stage_index as usize + 1);
    reached.rev().find_map(|stage| stage.gate.as_ref()?.max_unavailable)
}

/// The limit that a release puts on its cohort. Only the latest one does, also when it is withdrawn.
#[must_use]
pub fn limit(catalog: &Catalog, release: &Release) -> Option<MaxUnavailable> {
    let policy = (release.linked && release.next.is_none()).then(|| catalog.policies().get(&release.id))??;
    limit_of(release, &policy.body)
}

/// The id of a cohort's hold. It is derived from a hash, because ids may already have the maximum length.
#[must_use]
pub fn hold_id(product: &ProductId, cohort: &CohortId) -> HoldId {
    let hash = Digest::of("update-slots", format!("{product}/{cohort}").as_bytes()).to_string();
    HoldId::new(&format!("{HOLD_PREFIX}{}", &hash[..24])).expect("letters, digits and dashes, 37 of them")
}

/// The devices that hold a slot; `None` if there are none.
#[must_use]
pub fn holders<'c>(catalog: &'c Catalog, hold: &HoldId) -> Option<&'c BTreeSet<DeviceKey>> {
    if let HoldScope::Selector(selector) = &catalog.holds().get(hold)?.body.scope { Some(&selector.devices) } else { None }
}
