//! Decides which devices and attempts have expired. The leader of the event log proposes their removal.

use std::collections::BTreeMap;

use tidegate_fleet::{Finished, FleetState};
use tidegate_machine::State;
use tidegate_model::{Catalog, DeviceKey, ProductId, Timestamp};

use crate::quota::Shedding;

/// The deleted releases, and the finished ones whose attempts are older than their product's retention. A product that nears its quota also
/// loses those of its oldest one, so that history never stops a rollout.
#[must_use]
pub fn expired_attempts(state: &State, fleet_state: &FleetState, now: Timestamp) -> Vec<Finished> {
    let (mut expired, mut oldest) = (Vec::new(), BTreeMap::new());
    for (finished, product, last_at) in fleet_state.finished(state.catalog()) {
        let retention = state.fleet_limits(product).attempt_retention;
        if finished.is_deleted || retention.is_some_and(|retention| last_at.is_none_or(|at| at.plus(retention) <= now)) {
            expired.push(finished);
        } else if Shedding::of(state, fleet_state, product) > Shedding::Nothing
            && oldest.get(product).is_none_or(|(at, _)| last_at < *at)
        {
            oldest.insert(product, (last_at, finished));
        }
    }
    expired.extend(oldest.into_values().map(|(_, finished)| finished));
    expired
}

/// The devices of a product after `last` in key order, each with whether it was last seen before `cutoff`. Registered devices never
/// expire: without a sighting they would count as active.
pub fn inactive_devices<'a>(
    catalog: &'a Catalog,
    fleet_state: &'a FleetState,
    product: &'a ProductId,
    last: Option<DeviceKey>,
    cutoff: Timestamp,
) -> impl Iterator<Item = (DeviceKey, bool)> + 'a {
    fleet_state.devices(product, last.clone()).filter(move |(key, _)| Some(key) != last.as_ref()).map(move |(key, seen)| {
        let is_inactive = seen.at < cutoff && catalog.records().get(product, key.as_str()).is_none();
        (key, is_inactive)
    })
}
