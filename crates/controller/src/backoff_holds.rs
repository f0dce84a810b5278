//! Per-device holds on a bundle: until an operator clears it after a local rollback, temporary after repeated failures.

use std::collections::{BTreeMap, BTreeSet};

use imbl::ordmap::DiffItem;
use tidegate_model::withdrawal::UNHEALTHY_ATTRIBUTE;
use tidegate_model::{
    BundleId, Catalog, Command, DeviceKey, Hold, HoldId, HoldKind, HoldScope, HoldSpec, ProductId, ReleaseId, Timestamp,
    memory_id,
};

use crate::batch;
use crate::diff::{changed_keys, changed_members};
use tidegate_fleet::FleetState;

/// The rollbacks and failed attempts that may still need a hold, and the inputs in which they were found.
#[derive(Clone, Default)]
pub(crate) struct Backoffs {
    catalog: Catalog,
    fleet_state: FleetState,
    roll_backs: BTreeSet<(ProductId, BundleId, DeviceKey)>,
    failures: BTreeSet<(ReleaseId, DeviceKey)>,
}

impl Backoffs {
    /// Holds that are not written yet, a bounded number in each command.
    pub(crate) fn due(&mut self, catalog: &Catalog, fleet_state: &FleetState, now: Timestamp) -> Vec<Command> {
        self.find_changes(catalog, fleet_state);
        let mut missing: BTreeMap<HoldId, HoldSpec> = BTreeMap::new();
        // Of two holds on one device and bundle, the longer one is written.
        let mut is_needed = |hold: Option<HoldSpec>| {
            let Some(hold) = hold else { return false };
            let ends_earlier = |other: &HoldSpec| other.until.is_some_and(|until| hold.until.is_none_or(|own| until < own));
            if missing.get(&hold.id).is_none_or(ends_earlier) {
                missing.insert(hold.id.clone(), hold);
            }
            true
        };
        self.roll_backs.retain(|key| fleet_state.roll_backs.contains(key) && is_needed(after_rollback(catalog, key, now)));
        self.failures.retain(|key| is_needed(after_failures(catalog, fleet_state, key, now)));
        batch::holds(missing.into_values())
    }

    fn find_changes(&mut self, catalog: &Catalog, fleet_state: &FleetState) {
        let is_shortened = |old: &Hold, new: Option<&Hold>| {
            old.kind == HoldKind::Backoff
                && new.is_none_or(|new| new.until.is_some_and(|new| old.until.is_none_or(|old| new < old)))
        };
        let has_lost_hold = self.catalog.holds().diff(catalog.holds()).any(|item| match item {
            DiffItem::Add(..) => false,
            DiffItem::Update { old, new } => is_shortened(&old.1.body, Some(&new.1.body)),
            DiffItem::Remove(_, old) => is_shortened(&old.body, None),
        });
        // Operators do these rarely, and each can affect any device.
        if has_lost_hold
            || changed_keys(self.catalog.products(), catalog.products()).next().is_some()
            || changed_keys(self.catalog.bundles(), catalog.bundles()).next().is_some()
        {
            self.fleet_state = FleetState::new();
        }
        self.roll_backs.extend(changed_members(&self.fleet_state.roll_backs, &fleet_state.roll_backs).cloned());
        self.failures.extend(changed_keys(&self.fleet_state.failed_attempts, &fleet_state.failed_attempts).cloned());
        self.failures.extend(changed_members(&self.fleet_state.newly_unhealthy, &fleet_state.newly_unhealthy).cloned());
        (self.catalog, self.fleet_state) = (catalog.clone(), fleet_state.clone());
    }
}

/// The hold for a local rollback, unless it is written.
fn after_rollback(
    catalog: &Catalog,
    (product, bundle, device): &(ProductId, BundleId, DeviceKey),
    now: Timestamp,
) -> Option<HoldSpec> {
    let id = memory_id(product, device, bundle);
    let is_present = catalog.holds().get(&id).is_some_and(|hold| hold.body.until.is_none());
    let reason = "the device went back from this bundle by itself: clear it to let it try again";
    (!is_present && is_storable(catalog, product, bundle)).then(|| spec(id, product, device, bundle, reason, now))
}

/// The hold for repeated failures, unless it is written or over. Every `limit` failures start another backoff.
///
/// A device that a failure has left broken does not retry by itself. It is held after one, because the end of the hold tells it to retry.
fn after_failures(
    catalog: &Catalog,
    fleet_state: &FleetState,
    (release, device): &(ReleaseId, DeviceKey),
    now: Timestamp,
) -> Option<HoldSpec> {
    let release = &catalog.releases().get(release)?.body;
    let (retry, attempt) = (catalog.products().get(&release.product)?.body.retry, fleet_state.attempt(&release.id, device)?);
    let is_broken = attempt.outcomes.last().is_some_and(|last| last.ending.is_failure() && !last.is_download_error)
        && fleet_state.device(&release.product, device)?.facts.attribute(UNHEALTHY_ATTRIBUTE).is_some();
    let limit = if is_broken { 1 } else { usize::try_from(retry?.limit).unwrap_or(usize::MAX).max(1) };
    let failed_at = attempt.failures[(attempt.failures.len() / limit * limit).checked_sub(1)?];
    let until = retry.map(|retry| failed_at.plus(retry.backoff));
    let id = memory_id(&release.product, device, &release.bundle);
    let lasts = |hold: &Hold| hold.until.is_none_or(|found| until.is_some_and(|until| found >= until));
    let is_present = catalog.holds().get(&id).is_some_and(|hold| lasts(&hold.body));
    let reason = match until {
        None => "the installation of this bundle failed on the device: clear it to let it try again",
        Some(_) => "the device failed too often with this bundle",
    };
    let hold = || HoldSpec { until, ..spec(id, &release.product, device, &release.bundle, reason, now) };
    (until.is_none_or(|until| until > now) && !is_present).then(hold)
}

/// A hold on a missing bundle would be rejected in every round.
fn is_storable(catalog: &Catalog, product: &ProductId, bundle: &BundleId) -> bool {
    catalog.bundles().get(bundle).is_some_and(|stored| stored.body.product == *product)
}

/// A hold that lasts until an operator clears it.
fn spec(id: HoldId, product: &ProductId, device: &DeviceKey, bundle: &BundleId, reason: &str, now: Timestamp) -> HoldSpec {
    HoldSpec {
        bundle: Some(bundle.clone()),
        from: Some(now),
        reason: reason.to_owned(),
        ..HoldSpec::new(id, product.clone(), HoldScope::Device(device.clone()), HoldKind::Backoff)
    }
}
