//! Per-device holds on a bundle: until an operator clears it after a local rollback, temporary after repeated failures.
//! They are deleted once nothing offers the bundle any more.

use std::collections::{BTreeMap, BTreeSet};

use imbl::ordmap::DiffItem;
use tidegate_fleet::FleetState;
use tidegate_model::withdrawal::UNHEALTHY_ATTRIBUTE;
use tidegate_model::{
    BundleId, Catalog, Command, DeviceKey, Hold, HoldId, HoldKind, HoldScope, HoldSpec, ProductId, ReleaseId, RolloutState,
    Timestamp, is_recalled, memory_id,
};

use crate::batch;
use crate::diff::{changed_keys, changed_members};

/// The rollbacks and failed attempts that may still need a hold, and the inputs in which they were found.
#[derive(Clone, Default)]
pub(crate) struct Backoffs {
    catalog: Catalog,
    fleet_state: FleetState,
    roll_backs: BTreeSet<(ProductId, BundleId, DeviceKey)>,
    failures: BTreeSet<(ReleaseId, DeviceKey)>,
    /// See [`retired_bundles`].
    retired: BTreeSet<BundleId>,
    /// The holds on those that are not deleted yet.
    needless: BTreeSet<HoldId>,
}

impl Backoffs {
    /// Writes the holds that are missing and deletes the needless ones, a bounded number in each command.
    pub(crate) fn due(&mut self, catalog: &Catalog, fleet_state: &FleetState, now: Timestamp) -> Vec<Command> {
        self.find_changes(catalog, fleet_state);
        let mut missing: BTreeMap<HoldId, HoldSpec> = BTreeMap::new();
        // Of two holds on one device and bundle, the longer one is written.
        let mut is_needed = |hold: Option<HoldSpec>| {
            let Some(hold) = hold.filter(|hold| hold.bundle.iter().all(|it| !self.retired.contains(it))) else { return false };
            let ends_earlier = |other: &HoldSpec| other.until.is_some_and(|until| hold.until.is_none_or(|own| until < own));
            if missing.get(&hold.id).is_none_or(ends_earlier) {
                missing.insert(hold.id.clone(), hold);
            }
            true
        };
        self.roll_backs.retain(|key| fleet_state.roll_backs.contains(key) && is_needed(after_rollback(catalog, key, now)));
        self.failures.retain(|key| is_needed(after_failures(catalog, fleet_state, key, now)));
        batch::holds(missing.into_values()).into_iter().chain(batch::delete_holds(&self.needless)).collect()
    }

    fn find_changes(&mut self, catalog: &Catalog, fleet_state: &FleetState) {
        let has_other_retired = self.find_needless(catalog);
        let is_shortened = |old: &Hold, new: Option<&Hold>| {
            old.kind == HoldKind::Backoff
                && old.bundle.iter().all(|bundle| !self.retired.contains(bundle))
                && new.is_none_or(|new| new.until.is_some_and(|new| old.until.is_none_or(|old| new < old)))
        };
        let has_lost_hold = self.catalog.holds().diff(catalog.holds()).any(|item| match item {
            DiffItem::Add(..) => false,
            DiffItem::Update { old, new } => is_shortened(&old.1.body, Some(&new.1.body)),
            DiffItem::Remove(_, old) => is_shortened(&old.body, None),
        });
        // Operators do these rarely, and each can affect any device.
        if has_lost_hold
            || has_other_retired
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

    /// Returns whether the retired bundles have changed. Only then does it read all holds.
    fn find_needless(&mut self, catalog: &Catalog) -> bool {
        let state_in = |catalog: &Catalog, id| catalog.releases().get(id).map(|stored| stored.body.rollout.state);
        let may_differ = changed_keys(self.catalog.releases(), catalog.releases())
            .any(|id| state_in(&self.catalog, id) != state_in(catalog, id))
            || changed_keys(self.catalog.bundles(), catalog.bundles()).next().is_some()
            || changed_keys(self.catalog.overrides(), catalog.overrides()).next().is_some();
        let other = may_differ.then(|| retired_bundles(catalog)).filter(|retired| *retired != self.retired);
        let (has_changed, empty) = (other.is_some(), Catalog::default());
        if let Some(retired) = other {
            (self.retired, self.needless) = (retired, BTreeSet::new());
        }
        let known = if has_changed { &empty } else { &self.catalog };
        for id in changed_keys(known.holds(), catalog.holds()) {
            let on_retired = |hold: &Hold| hold.bundle.iter().any(|it| self.retired.contains(it)) && hold.is_automatic_backoff();
            match catalog.holds().get(id).is_some_and(|stored| on_retired(&stored.body)) {
                true => self.needless.insert(id.clone()),
                false => self.needless.remove(id),
            };
        }
        has_changed
    }
}

/// The bundles that are recalled, or that only withdrawn releases name. If an operator offers one of the latter again, the holds for
/// its local rollbacks come back.
fn retired_bundles(catalog: &Catalog) -> BTreeSet<BundleId> {
    let (mut published, mut named) =
        (BTreeSet::new(), BTreeSet::from_iter(catalog.overrides().values().map(|it| &it.body.bundle)));
    for release in catalog.releases().values().map(|stored| &stored.body) {
        published.insert(&release.bundle);
        named.extend((release.rollout.state != RolloutState::RolledBack).then_some(&release.bundle));
    }
    published.into_iter().filter(|bundle| !named.contains(bundle) || is_recalled(catalog, bundle)).cloned().collect()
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
