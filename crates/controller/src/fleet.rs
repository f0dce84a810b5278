//! Known devices: registered or seen. Cohort membership is computed from the current catalog, so it does not depend on whether a
//! sighting came before or after a rule.

use std::cell::OnceCell;
use std::sync::Arc;

use tidegate_eligibility::Membership;
use tidegate_eligibility::targets::{Restriction, Targeting, Targets};
use tidegate_model::{Catalog, CohortId, DeviceFacts, DeviceKey, DeviceRecord, HoldKind, Product, ProductId, Release, ReleaseId};

use crate::adaptive::Habits;
use crate::health::index::Term;
use crate::health::{Health, Seen};
use crate::join::join;
use crate::restrictions::Restrictions;

/// A lookup costs about as much as scanning this many rows.
pub(crate) const LOOKUP_COST_ROWS: u64 = 4;

/// A device's record, and its last sighting as read from the evidence.
pub(crate) struct Loaded<'a> {
    pub(crate) key: DeviceKey,
    record: Option<&'a DeviceRecord>,
    seen: Option<Arc<Seen>>,
}

impl<'a> Loaded<'a> {
    /// Looks up a device; record and sighting may both be absent.
    pub(crate) fn find(catalog: &'a Catalog, health: &Health, product: &ProductId, key: &DeviceKey) -> Self {
        let record = catalog.records().get(product, key.as_str());
        Self { key: key.clone(), record, seen: health.device(product, key) }
    }

    /// The registered and the seen devices of a product in key order, from `first` on.
    pub(crate) fn scan(
        catalog: &'a Catalog,
        health: &'a Health,
        product: &'a ProductId,
        first: Option<DeviceKey>,
    ) -> impl Iterator<Item = Self> {
        let (records, seen) = (records(catalog, product, first.clone()), health.devices(product, first));
        join(records, seen, |record, (key, _)| record.key().cmp(key.as_str())).filter_map(|(record, seen)| {
            let (key, seen) = seen.unzip();
            Some(Self { key: key.or_else(|| Some(record?.device_key()))?, record, seen })
        })
    }

    /// Like [`Self::scan`], but may leave out the unregistered devices that lack one of `terms`.
    pub(crate) fn search(
        catalog: &'a Catalog,
        health: &'a Health,
        product: &'a ProductId,
        terms: impl Iterator<Item = Term> + 'a,
        first: Option<DeviceKey>,
    ) -> Box<dyn Iterator<Item = Self> + 'a> {
        let indexed = health.devices_with(product, terms, first.clone()).filter(|_| has_few_records(catalog, health, product));
        let Some(indexed) = indexed else { return Box::new(Self::scan(catalog, health, product, first)) };
        let keys = join(indexed, records(catalog, product, first).map(DeviceRecord::device_key), DeviceKey::cmp);
        Box::new(keys.filter_map(|(indexed, registered)| Some(Self::find(catalog, health, product, &indexed.or(registered)?))))
    }

    pub(crate) fn known(&self) -> Known<'_> {
        Known { key: &self.key, record: self.record, seen: self.seen.as_deref() }
    }
}

/// A borrowed [`Loaded`].
#[derive(Clone, Copy)]
pub(crate) struct Known<'a> {
    pub(crate) key: &'a DeviceKey,
    pub(crate) record: Option<&'a DeviceRecord>,
    pub(crate) seen: Option<&'a Seen>,
}

impl<'a> Known<'a> {
    fn reported(&self, name: &str) -> Option<&'a str> {
        self.seen?.facts.attribute(name)
    }

    /// An attribute as decisions see it.
    pub(crate) fn resolved_attribute(&self, name: &str) -> Option<&'a str> {
        let reported = || self.reported(name);
        self.record.map_or_else(reported, |record| record.resolve(name, reported))
    }
}

impl DeviceFacts for Known<'_> {
    fn key(&self) -> Option<&str> {
        Some(self.key.as_str())
    }

    fn attribute(&self, name: &str) -> Option<&str> {
        self.resolved_attribute(name)
    }

    fn has_tag(&self, tag: &str) -> bool {
        match self.record.filter(|record| record.names_tags()) {
            Some(record) => record.has_tag(tag),
            None => self.seen.is_some_and(|seen| seen.facts.tags().any(|own| own == tag)),
        }
    }
}

/// The devices of one product, as one version of the catalog and the evidence has them.
pub(crate) struct Fleet<'a> {
    pub(crate) catalog: &'a Catalog,
    restrictions: &'a Restrictions,
    pub(crate) health: &'a Health,
    pub(crate) product: &'a Product,
    membership: Membership<'a>,
    habits: OnceCell<Habits>,
}

impl<'a> Fleet<'a> {
    /// `None` if the product does not exist.
    pub(crate) fn of(
        catalog: &'a Catalog,
        health: &'a Health,
        restrictions: &'a Restrictions,
        product: &ProductId,
    ) -> Option<Self> {
        let product = &catalog.products().get(product)?.body;
        Some(Self {
            catalog,
            restrictions,
            health,
            product,
            membership: Membership::of(catalog, product),
            habits: OnceCell::new(),
        })
    }

    pub(crate) fn habits(&self) -> &Habits {
        self.habits.get_or_init(|| Habits::of(self.catalog, self.health, self.product))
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
        let holds = self.catalog.holds_without_automatic_backoffs();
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
        Loaded::find(self.catalog, self.health, &self.product.id, key)
    }

    /// `None` if the device is unknown, or the product does not serve it.
    pub(crate) fn cohort_of(&self, known: &Known<'_>) -> Option<&'a CohortId> {
        let is_served = known.record.is_some() || (known.seen.is_some() && self.product.allow_unregistered);
        if is_served { self.membership.cohort_of(known.record, known) } else { None }
    }

    /// The registered and the seen devices in key order, from `first` on.
    pub(crate) fn devices_from(&self, first: DeviceKey) -> impl Iterator<Item = Loaded<'a>> {
        Loaded::scan(self.catalog, self.health, &self.product.id, Some(first))
    }
}

/// The records of a product in key order, from `first` on.
pub(crate) fn records<'a>(
    catalog: &'a Catalog,
    product: &'a ProductId,
    first: Option<DeviceKey>,
) -> impl Iterator<Item = &'a DeviceRecord> {
    catalog.records().of_product(product, first.as_ref().map_or("", DeviceKey::as_str))
}

/// Whether looking up each registered device of a product is cheaper than scanning all devices.
pub(crate) fn has_few_records(catalog: &Catalog, health: &Health, product: &ProductId) -> bool {
    let few = usize::try_from(health.usage(product).devices / LOOKUP_COST_ROWS).unwrap_or(usize::MAX);
    records(catalog, product, None).nth(few).is_none()
}
