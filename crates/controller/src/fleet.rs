//! The devices of one product, with their cohorts and the restrictions that apply to them.

use std::cell::OnceCell;

use tidegate_eligibility::Membership;
use tidegate_eligibility::targets::{Restriction, Targeting, Targets};
use tidegate_fleet::FleetState;
use tidegate_fleet::known::{Known, Loaded};
use tidegate_model::{Catalog, CohortId, DeviceKey, HoldKind, Product, ProductId, Release, ReleaseId};

use crate::engine::Habits;
use crate::restrictions::Restrictions;

/// The devices of one product, as one version of the catalog and the evidence has them.
pub(crate) struct Fleet<'a> {
    pub(crate) catalog: &'a Catalog,
    restrictions: &'a Restrictions,
    pub(crate) fleet_state: &'a FleetState,
    pub(crate) product: &'a Product,
    membership: Membership<'a>,
    habits: OnceCell<Habits>,
}

impl<'a> Fleet<'a> {
    /// `None` if the product does not exist.
    pub(crate) fn of(
        catalog: &'a Catalog,
        fleet_state: &'a FleetState,
        restrictions: &'a Restrictions,
        product: &ProductId,
    ) -> Option<Self> {
        let product = &catalog.products().get(product)?.body;
        Some(Self {
            catalog,
            restrictions,
            fleet_state,
            product,
            membership: Membership::of(catalog, product),
            habits: OnceCell::new(),
        })
    }

    pub(crate) fn habits(&self) -> &Habits {
        self.habits.get_or_init(|| Habits::of(self.catalog, self.fleet_state, self.product))
    }

    /// Whether an unchanged device has the same cohort in both.
    pub(crate) fn has_same_cohorts(&self, other: &Self) -> bool {
        self.membership == other.membership && self.product.allow_unregistered == other.product.allow_unregistered
    }

    /// The targets of a release, without the restrictions that name single devices.
    pub(crate) fn targets(&self, release: &Release) -> Targets {
        Targets::under(self.catalog, release, self.restrictions.of_groups(&self.product.id))
    }

    /// The targets of a release under all its maintenance windows, open or closed; `None` if its product has none.
    pub(crate) fn windows(&self, release: &Release) -> Option<Targets> {
        let holds = self.catalog.all_holds();
        let windows = holds.filter(|hold| hold.kind == HoldKind::Window && hold.product == release.product);
        let mut windows =
            windows.filter_map(|hold| Some(Restriction::of_hold(self.catalog, self.catalog.holds().get(&hold.id)?))).peekable();
        windows.peek().is_some().then(|| Targets::under(self.catalog, release, windows))
    }

    pub(crate) fn classify(&self, targets: &Targets, known: &Known<'_>) -> Targeting {
        let (runs, own) =
            (known.seen.and_then(|seen| seen.runs.as_ref()), self.restrictions.of_device(&self.product.id, known.key));
        targets.classify_under(self.catalog, known, known.record, runs, own)
    }

    pub(crate) fn release(&self, id: &ReleaseId) -> &'a Release {
        &self.catalog.releases().get(id).expect("ledgers exist only for releases of their catalog").body
    }

    pub(crate) fn find(&self, key: &DeviceKey) -> Loaded<'a> {
        Loaded::find(self.catalog, self.fleet_state, &self.product.id, key)
    }

    /// `None` if the device is unknown, or the product does not serve it.
    pub(crate) fn cohort_of(&self, known: &Known<'_>) -> Option<&'a CohortId> {
        let is_served = known.record.is_some() || (known.seen.is_some() && self.product.allow_unregistered);
        if is_served { self.membership.cohort_of(known.record, known) } else { None }
    }

    /// The registered and the seen devices in key order, from `first` on.
    pub(crate) fn devices_from(&self, first: DeviceKey) -> impl Iterator<Item = Loaded<'a>> {
        Loaded::scan(self.catalog, self.fleet_state, &self.product.id, Some(first))
    }
}
