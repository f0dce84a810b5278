//! An index of the holds, overrides and other releases that restrict offers, so that a status costs a few lookups.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_eligibility::{Membership, Reason, counts_as_required};
use tidegate_fleet::FleetState;
use tidegate_fleet::known::Loaded;
use tidegate_model::environment::is_within;
use tidegate_model::{
    BundleId, Catalog, CohortId, Hold, HoldKind, HoldScope, ObjectRef, OverrideTarget, ProductId, Release, ReleaseId,
    RolloutState, Timestamp, continuous,
};

use super::cause::{Cause, Condition};
use crate::freeze::Freezes;
use crate::hold_origin::HoldOrigin;
use crate::limits::STATUS_PINNED_DEVICES_MAX;

/// The restrictions that are in force.
#[derive(Default)]
pub(super) struct Restrictions {
    products: BTreeMap<ProductId, ProductRestrictions>,
    /// The paused origin of each copy.
    paused_origins: BTreeMap<ReleaseId, ReleaseId>,
    /// For each release, the nearest required release before it that is not offered.
    barriers: BTreeMap<ReleaseId, ReleaseId>,
    /// The releases whose recorded freeze is still in force. The record outlasts the freeze by one controller round.
    pub(super) suspended: BTreeSet<ReleaseId>,
}

/// The conditions of holds, by the cohort that they are limited to.
type Holds = BTreeMap<(Option<CohortId>, Cause), Condition>;

#[derive(Default)]
struct ProductRestrictions {
    /// By the bundle that they are limited to.
    holds: BTreeMap<Option<BundleId>, Holds>,
    /// By the cohort of their devices, or `None` if that may be any, and by the bundle that they offer.
    overrides: BTreeMap<(Option<CohortId>, BundleId), Condition>,
}

impl Restrictions {
    pub(super) fn of(catalog: &Catalog, fleet_state: Option<&FleetState>, now: Timestamp) -> Self {
        let mut index = Self::default();
        for hold in catalog.all_holds().filter(|hold| hold.is_in_force(now)) {
            let condition = Condition { until: hold.until, ..cause_of(hold).by(ObjectRef::Hold(hold.id.clone())) };
            let product = index.products.entry(hold.product.clone()).or_default();
            let (cohort, bundle) = scope_of(catalog, hold);
            keep_longest(product.holds.entry(bundle).or_default(), (cohort, condition.cause), condition);
        }
        index.add_overrides(catalog, fleet_state, now);
        index.paused_origins = tidegate_machine::rollback::paused_origins(catalog);
        index.barriers = index.find_barriers(catalog);
        let freezes = Freezes::of(catalog, now);
        let recorded = catalog.releases().values().map(|stored| &stored.body).filter(|it| it.rollout.frozen_since.is_some());
        index.suspended = recorded.filter(|release| freezes.stop(release, now)).map(|release| release.id.clone()).collect();
        index
    }

    fn add_overrides(&mut self, catalog: &Catalog, fleet_state: Option<&FleetState>, now: Timestamp) {
        let (mut memberships, mut lookups_left) = (BTreeMap::new(), STATUS_PINNED_DEVICES_MAX);
        for pin in catalog.overrides().values().map(|stored| &stored.body).filter(|pin| pin.is_in_force(now)) {
            let cohorts = match (&pin.target, fleet_state, catalog.products().get(&pin.product)) {
                (OverrideTarget::Devices(keys), Some(fleet_state), Some(product)) if keys.len() <= lookups_left => {
                    lookups_left -= keys.len();
                    let membership = memberships.entry(&pin.product).or_insert_with(|| Membership::of(catalog, &product.body));
                    BTreeSet::from_iter(keys.iter().map(|key| {
                        let device = Loaded::find(catalog, fleet_state, &pin.product, key);
                        let known = device.known();
                        let is_known = known.record.is_some() || known.seen.is_some();
                        membership.cohort_of(known.record, &known).filter(|_| is_known).cloned()
                    }))
                }
                _ => BTreeSet::from([None]), // Its devices may be in any cohort.
            };
            let condition = Condition { until: pin.ends_at, ..Cause::Pinned.by(ObjectRef::Override(pin.id.clone())) };
            let overrides = &mut self.products.entry(pin.product.clone()).or_default().overrides;
            for cohort in cohorts {
                keep_longest(overrides, (cohort, pin.bundle.clone()), condition.clone());
            }
        }
    }

    /// The conditions that other objects put on a release, including its bundle.
    pub(super) fn on(&self, catalog: &Catalog, release: &Release) -> Vec<Condition> {
        let mut found = BTreeMap::new();
        if let Some(product) = self.products.get(&release.product) {
            let covers = |cohort: &CohortId| is_within(catalog, &release.product, &release.cohort, cohort);
            let holds =
                [None, Some(release.bundle.clone())].into_iter().filter_map(|bundle| product.holds.get(&bundle)).flatten();
            let holds = holds.filter(|((cohort, _), _)| cohort.as_ref().is_none_or(covers)).map(|(_, hold)| hold);
            let pins = product.overrides.iter().filter(|((_, bundle), _)| *bundle != release.bundle);
            let pins = pins.filter(|((cohort, _), _)| cohort.as_ref().is_none_or(|id| *id == release.cohort)).map(|(_, pin)| pin);
            holds.chain(pins).for_each(|condition| keep_longest(&mut found, condition.cause, condition.clone()));
        }
        let releases = [(Cause::OriginPaused, &self.paused_origins), (Cause::RequiredRelease, &self.barriers)];
        let releases =
            releases.into_iter().filter_map(|(cause, of)| Some(cause.by(ObjectRef::Release(of.get(&release.id)?.clone()))));
        found.into_values().chain(releases).chain(bundle_defect(catalog, release).map(Condition::from)).collect()
    }

    fn find_barriers(&self, catalog: &Catalog) -> BTreeMap<ReleaseId, ReleaseId> {
        let is_barrier = |release: &Release| {
            counts_as_required(release)
                && match release.rollout.state {
                    RolloutState::Draft => false,
                    RolloutState::Paused | RolloutState::RolledBack => true,
                    RolloutState::Active | RolloutState::Completed => {
                        release.disabled || self.on(catalog, release).iter().any(|condition| condition.cause.stops_offers())
                    }
                }
        };
        let mut barriers = BTreeMap::new();
        for barrier in catalog.releases().values().map(|stored| &stored.body).filter(|release| is_barrier(release)) {
            for later in continuous::successors(catalog, barrier) {
                if barriers.insert(later.id.clone(), barrier.id.clone()).is_some() || is_barrier(later) {
                    break;
                }
            }
        }
        barriers
    }
}

fn keep_longest<K: Ord>(conditions: &mut BTreeMap<K, Condition>, key: K, new: Condition) {
    let ends_earlier = |old: &Condition| old.until.is_some_and(|old| new.until.is_none_or(|new| old < new));
    if conditions.get(&key).is_none_or(ends_earlier) {
        conditions.insert(key, new);
    }
}

fn cause_of(hold: &Hold) -> Cause {
    let covers_all = match &hold.scope {
        HoldScope::Product | HoldScope::Cohort(_) => true,
        HoldScope::Selector(selector) => selector.is_everybody(),
        HoldScope::Device(_) => false,
    };
    // Some checks bypass a soft hold, so it never stops all offers.
    if !covers_all || !hold.kind.is_hard() {
        return match HoldOrigin::of(hold) {
            HoldOrigin::StoppedSlice => Cause::SliceStopped,
            _ if hold.kind == HoldKind::Window => Cause::Window,
            _ => Cause::DevicesHeld,
        };
    }
    match HoldOrigin::of(hold) {
        HoldOrigin::MissingFiles => Cause::FilesMissing,
        HoldOrigin::RefusedReports => Cause::ReportsRefused,
        HoldOrigin::Operator if hold.kind == HoldKind::Freeze => Cause::Frozen,
        HoldOrigin::Operator | HoldOrigin::StoppedSlice => Cause::OnHold,
    }
}

fn scope_of(catalog: &Catalog, hold: &Hold) -> (Option<CohortId>, Option<BundleId>) {
    let cohort = match &hold.scope {
        HoldScope::Cohort(cohort) => Some(cohort.clone()),
        HoldScope::Device(key) => catalog.records().get(&hold.product, key.as_str()).and_then(|record| record.cohort_id()),
        HoldScope::Product | HoldScope::Selector(_) => None,
    };
    // A hold on a release covers every release of its bundle.
    let of_release = || Some(catalog.releases().get(hold.release.as_ref()?)?.body.bundle.clone());
    (cohort, hold.bundle.clone().or_else(of_release))
}

/// Why the bundle cannot be offered to any device.
fn bundle_defect(catalog: &Catalog, release: &Release) -> Option<Cause> {
    Some(match Reason::of_bundle(catalog, &release.bundle)? {
        Reason::Recalled => Cause::Recalled,
        Reason::Unsigned => Cause::Unsigned,
        Reason::NotAttested => Cause::NotAttested,
        _ => Cause::NotUploaded, // The only other failure of a bundle is NOT_AVAILABLE.
    })
}
