//! The condition of a device in one word.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidegate_model::{
    Catalog, DeviceKey, DeviceState, Hold, HoldKind, HoldScope, Product, ProductId, ReleaseId, Timestamp, named_enum,
};

use super::Inputs;
use tidegate_fleet::FleetState;
use tidegate_fleet::attempt::Attempt;
use tidegate_fleet::census::{Condition, Signs};
use tidegate_fleet::index::min_key;
use tidegate_fleet::known::Known;

named_enum! {
    /// The first of these that applies to a device.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum DeviceStatus {
        /// Its record says so.
        Decommissioned = "decommissioned",
        /// Its software is down or half installed, or keeps crashing.
        Unhealthy = "unhealthy",
        /// Its last installation failed. A failed download does not count.
        Failed = "failed",
        /// An operator's hold names it.
        Held = "held",
        /// It has not been seen for a day, or for the product's active window if that is shorter.
        Silent = "silent",
        /// It has begun an installation.
        Updating = "updating",
        /// None of the above.
        Healthy = "healthy",
    }
}

impl From<Condition> for DeviceStatus {
    fn from(condition: Condition) -> Self {
        match condition {
            Condition::Unhealthy => Self::Unhealthy,
            Condition::Departed | Condition::Silent => Self::Silent,
            Condition::Updating => Self::Updating,
            Condition::Healthy => Self::Healthy,
        }
    }
}

/// The few devices of a product whose status is not in their own row.
pub(super) struct Exceptions {
    pub(super) product: ProductId,
    failures: BTreeMap<DeviceKey, (Timestamp, ReleaseId)>,
    held: BTreeSet<DeviceKey>,
}

impl Exceptions {
    pub(super) fn of(Inputs { catalog, fleet_state, now }: Inputs<'_>, product: &ProductId) -> Self {
        let mut failures: BTreeMap<DeviceKey, (Timestamp, ReleaseId)> = BTreeMap::new();
        for release in releases_with_failures(catalog, fleet_state, product) {
            let own = fleet_state.failed_attempts.range((release.clone(), min_key())..).take_while(|((of, _), _)| of == release);
            for ((_, key), (_, at)) in own {
                if failures.get(key).is_none_or(|(last, _)| last < at) {
                    failures.insert(key.clone(), (*at, release.clone()));
                }
            }
        }
        let holds = catalog.all_holds().filter(|hold| hold.product == *product && hold.kind != HoldKind::Window);
        let key = |hold: &Hold| if let HoldScope::Device(key) = &hold.scope { Some(key.clone()) } else { None };
        Self { product: product.clone(), failures, held: holds.filter(|hold| hold.is_in_force(now)).filter_map(key).collect() }
    }

    pub(super) fn devices(&self) -> impl Iterator<Item = &DeviceKey> {
        self.failures.keys().chain(&self.held)
    }

    /// The attempt of the device's last failure, unless it has succeeded since.
    pub(super) fn unresolved(&self, fleet_state: &FleetState, known: &Known<'_>) -> Option<Arc<Attempt>> {
        let (at, release) = self.failures.get(known.key)?;
        let releases = [Some(release), known.seen.and_then(|seen| seen.runs.as_ref())].into_iter().flatten();
        let mut successes = releases.filter_map(|release| fleet_state.attempt(release, known.key)?.healthy_since());
        fleet_state.attempt(release, known.key).filter(|_| successes.all(|since| since < *at))
    }

    pub(super) fn status(
        &self,
        Inputs { fleet_state, now, .. }: Inputs<'_>,
        product: &Product,
        known: &Known<'_>,
    ) -> DeviceStatus {
        match Signs::of(product, known.seen).condition(product, now) {
            _ if known.record.is_some_and(|record| record.state() == DeviceState::Decommissioned) => DeviceStatus::Decommissioned,
            Condition::Unhealthy => DeviceStatus::Unhealthy,
            _ if self.unresolved(fleet_state, known).is_some_and(|it| !it.has_only_failed_to_download()) => DeviceStatus::Failed,
            _ if self.held.contains(known.key) => DeviceStatus::Held,
            condition => condition.into(),
        }
    }
}

/// The releases at which a device has failures that were not cleared.
#[must_use]
pub fn failed_releases(catalog: &Catalog, fleet_state: &FleetState, product: &ProductId, device: &DeviceKey) -> Vec<ReleaseId> {
    let releases = releases_with_failures(catalog, fleet_state, product).cloned();
    releases.filter(|release| fleet_state.failed_attempts.contains_key(&(release.clone(), device.clone()))).collect()
}

/// The first `max` devices from `first` on that have such failures, in key order. It reads no rows.
#[must_use]
pub fn failed_devices(
    catalog: &Catalog,
    fleet_state: &FleetState,
    product: &ProductId,
    (first, max): (Option<&DeviceKey>, usize),
) -> Vec<DeviceKey> {
    let of_release = |release| fleet_state.failed_devices(release, first.cloned().unwrap_or_else(min_key)).take(max);
    let keys = BTreeSet::from_iter(releases_with_failures(catalog, fleet_state, product).flat_map(of_release));
    keys.into_iter().take(max).cloned().collect()
}

/// Seeks from one release to the next, without reading the devices between.
fn releases_with_failures<'a>(
    catalog: &'a Catalog,
    fleet_state: &'a FleetState,
    product: &'a ProductId,
) -> impl Iterator<Item = &'a ReleaseId> {
    let before = |((release, _), _): &(&(ReleaseId, DeviceKey), _)| {
        fleet_state.failed_attempts.range(..(release.clone(), min_key())).next_back()
    };
    let releases = std::iter::successors(fleet_state.failed_attempts.iter().next_back(), before).map(|((release, _), _)| release);
    releases.filter(move |release| catalog.releases().get(*release).is_some_and(|stored| stored.body.product == *product))
}
