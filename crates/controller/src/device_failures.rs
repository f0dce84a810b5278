//! Copies the failures of devices from the fleet state into the catalog, so that no node or edge offers them that bundle again.
//! A failure is deleted when the device has succeeded after all, or when nothing offers the bundle any more.

use std::collections::{BTreeMap, BTreeSet};

use imbl::ordmap::DiffItem;
use tidegate_fleet::FleetState;
use tidegate_fleet::attempt::Attempt;
use tidegate_machine::failure_holds;
use tidegate_machine::limits::BATCH_MAX;
use tidegate_model::withdrawal::{UNHEALTHY_ATTRIBUTE, is_superseded_healthy};
use tidegate_model::{
    BundleId, Catalog, Command, DeviceKey, Failure, FailureCause, ObjectRef, ProductId, Release, ReleaseId, Retry, RolloutState,
    Timestamp, is_recalled,
};

use crate::batch;
use crate::diff::{changed_keys, changed_members};

/// The rollbacks and attempts that the catalog may not reflect yet, and the inputs in which they were found.
#[derive(Clone, Default)]
pub(crate) struct DeviceFailures {
    catalog: Catalog,
    fleet_state: FleetState,
    roll_backs: BTreeSet<(ProductId, BundleId, DeviceKey)>,
    attempts: BTreeSet<(ReleaseId, DeviceKey)>,
    /// See [`retired_bundles`].
    retired: BTreeSet<BundleId>,
    /// The failures with those that are not deleted yet.
    needless: BTreeSet<(BundleId, DeviceKey)>,
}

impl DeviceFailures {
    /// Writes the failures that are missing and deletes the needless ones, a bounded number in each command.
    pub(crate) fn due(&mut self, catalog: &Catalog, fleet_state: &FleetState, now: Timestamp) -> Vec<Command> {
        self.find_changes(catalog, fleet_state);
        let (mut missing, mut overcome) = (BTreeMap::new(), BTreeSet::new());
        let mut is_missing = |failure: Option<Failure>| {
            let Some(failure) = failure.filter(|it| it.is_in_force(now) && !self.retired.contains(&it.bundle)) else {
                return false;
            };
            let name = (failure.bundle.clone(), failure.device.clone());
            let is_missing = !catalog.failures().get(&name).is_some_and(|stored| covers(&stored.body, &failure));
            if is_missing && !missing.get(&name).is_some_and(|other| covers(other, &failure)) {
                missing.insert(name, failure);
            }
            is_missing
        };
        self.roll_backs.retain(|key| fleet_state.roll_backs.contains(key) && is_missing(after_rollback(catalog, key)));
        self.attempts.retain(|(release, device)| {
            let Some((stored, attempt)) = catalog.releases().get(release).zip(fleet_state.attempt(release, device)) else {
                return false;
            };
            let bundle = &stored.body.bundle;
            let written = catalog.failure(bundle, device).filter(|it| it.cause == FailureCause::Failed);
            let has_succeeded = has_succeeded(fleet_state, &stored.body, device);
            // The product has got or lost its `retry` since.
            let is_outdated = |it: &Failure| it.until.is_some() != retry_of(catalog, &it.product).is_some();
            if written.is_some_and(|it| has_succeeded || is_outdated(it)) {
                overcome.insert((bundle.clone(), device.clone()));
                return true;
            }
            !has_succeeded && is_missing(after_failures(catalog, fleet_state, (&stored.body, device), &attempt))
        });
        let names = self.needless.union(&overcome).map(|(bundle, device)| ObjectRef::Failure(bundle.clone(), device.clone()));
        let deletions = batch::delete(names);
        conversion(catalog).into_iter().chain(deletions).chain(batch::failures(missing.into_values())).collect()
    }

    fn find_changes(&mut self, catalog: &Catalog, fleet_state: &FleetState) {
        let has_other_retired = self.find_needless(catalog);
        // An operator may have deleted or shortened one that the fleet state still calls for.
        for item in self.catalog.failures().diff(catalog.failures()) {
            let (DiffItem::Update { old: (_, old), .. } | DiffItem::Remove(_, old)) = item else { continue };
            let Failure { product, bundle, device, .. } = &old.body;
            self.roll_backs.insert((product.clone(), bundle.clone(), device.clone()));
            let releases = fleet_state.attempts_at_bundle(product, device, bundle);
            self.attempts.extend(releases.map(|(release, _)| (release.clone(), device.clone())));
        }
        // Operators do these rarely, and each can affect any device.
        if has_other_retired
            || changed_keys(self.catalog.products(), catalog.products()).next().is_some()
            || changed_keys(self.catalog.bundles(), catalog.bundles()).next().is_some()
        {
            self.fleet_state = FleetState::new();
        }
        self.roll_backs.extend(changed_members(&self.fleet_state.roll_backs, &fleet_state.roll_backs).cloned());
        self.attempts.extend(changed_keys(&self.fleet_state.failed_attempts, &fleet_state.failed_attempts).cloned());
        self.attempts.extend(changed_members(&self.fleet_state.newly_unhealthy, &fleet_state.newly_unhealthy).cloned());
        self.attempts.extend(changed_members(&self.fleet_state.recovered, &fleet_state.recovered).cloned());
        (self.catalog, self.fleet_state) = (catalog.clone(), fleet_state.clone());
    }

    /// Returns whether the retired bundles have changed. Only then does it read all failures.
    fn find_needless(&mut self, catalog: &Catalog) -> bool {
        let state_in = |catalog: &Catalog, id| {
            catalog.releases().get(id).map(|stored| (stored.body.rollout.state, stored.body.rollout.revert_to.clone()))
        };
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
        for name in changed_keys(known.failures(), catalog.failures()) {
            match self.retired.contains(&name.0) && catalog.failures().contains_key(name) {
                true => self.needless.insert(name.clone()),
                false => self.needless.remove(name),
            };
        }
        has_changed
    }
}

/// Whether `wide` blocks all that `narrow` does.
fn covers(wide: &Failure, narrow: &Failure) -> bool {
    wide.cause >= narrow.cause && wide.until.is_none_or(|until| narrow.until.is_some_and(|end| end <= until))
}

/// The bundles that are recalled, or that only withdrawn releases name to which no devices go back. If an operator offers one of the
/// latter again, its failures come back.
fn retired_bundles(catalog: &Catalog) -> BTreeSet<BundleId> {
    let (mut published, mut named) =
        (BTreeSet::new(), BTreeSet::from_iter(catalog.overrides().values().map(|it| &it.body.bundle)));
    for release in catalog.releases().values().map(|stored| &stored.body) {
        published.insert(&release.bundle);
        named.extend((release.rollout.state != RolloutState::RolledBack).then_some(&release.bundle));
        let target = release.rollout.revert_to.as_ref().and_then(|id| catalog.releases().get(id)).map(|stored| &stored.body);
        named.extend(target.filter(|it| is_superseded_healthy(it)).map(|it| &it.bundle));
    }
    published.into_iter().filter(|bundle| !named.contains(bundle) || is_recalled(catalog, bundle)).cloned().collect()
}

/// Whether the last outcome of the device with the bundle is a success. It may have failed with one release of it, and not with another.
fn has_succeeded(fleet_state: &FleetState, release: &Release, device: &DeviceKey) -> bool {
    let attempts = fleet_state.attempts_at_bundle(&release.product, device, &release.bundle);
    let outcomes = attempts.filter_map(|(_, attempt)| attempt.outcomes.last().copied());
    outcomes.max_by_key(|last| last.ingested.arrival).is_some_and(|last| !last.ending.is_failure())
}

pub(crate) fn retry_of(catalog: &Catalog, product: &ProductId) -> Option<Retry> {
    catalog.products().get(product)?.body.retry
}

fn after_rollback(catalog: &Catalog, key: &(ProductId, BundleId, DeviceKey)) -> Option<Failure> {
    let (product, bundle, device) = key.clone();
    // A device can name any bundle, and a failure with a missing one would be rejected in every round.
    let is_known = catalog.bundles().get(&bundle).is_some_and(|stored| stored.body.product == product);
    is_known.then_some(Failure { product, bundle, device, cause: FailureCause::RolledBack, until: None })
}

/// Without the product's `retry`, [`Attempt::strikes_max`] failed installations are final. With it, every `limit` of them start a wait.
///
/// A device that a failure has left broken does not retry by itself. One is enough then, so that its end tells the device to retry.
fn after_failures(
    catalog: &Catalog,
    fleet_state: &FleetState,
    (release, device): (&Release, &DeviceKey),
    attempt: &Attempt,
) -> Option<Failure> {
    let (product, bundle) = (release.product.clone(), release.bundle.clone());
    let seen = fleet_state.device(&product, device)?;
    let is_broken = attempt.strikes() > 0 && seen.facts.attribute(UNHEALTHY_ATTRIBUTE).is_some();
    let strikes_max = attempt.strikes_max(fleet_state.uses_ddi(&product, device));
    let until = match retry_of(catalog, &product) {
        Some(retry) => {
            let limit = if is_broken { 1 } else { usize::try_from(retry.limit).unwrap_or(usize::MAX).max(1) };
            let failures = attempt.failed_installations();
            Some(failures[(failures.len() / limit * limit).checked_sub(1)?].plus(retry.backoff))
        }
        // A device that refuses a downgrade has installed nothing, and waits for a signature.
        None if is_broken || attempt.strikes() >= strikes_max && !seen.history.has_refused => None,
        None => return None,
    };
    Some(Failure { product, bundle, device: device.clone(), cause: FailureCause::Failed, until })
}

/// Replaces some of the holds of earlier cluster versions.
fn conversion(catalog: &Catalog) -> Option<Command> {
    let holds = Vec::from_iter(failure_holds::remaining(catalog).take(BATCH_MAX / 2));
    let is_missing = |it: &&Failure| !catalog.failure(&it.bundle, &it.device).is_some_and(|stored| covers(stored, it));
    let writes = batch::failures(holds.iter().map(|(_, failure)| failure).filter(is_missing).cloned());
    let deletions = holds.iter().map(|(id, _)| batch::delete_hold((*id).clone()));
    (!holds.is_empty()).then(|| Command::Batch(writes.into_iter().chain(deletions).collect()))
}
