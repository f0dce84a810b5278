//! Known devices: registered or seen. Cohort membership is computed from the current catalog, so it does not depend on whether a
//! sighting came before or after a rule.

use tidegate_eligibility::Membership;
use tidegate_model::device::AUTHORITATIVE_ATTRIBUTES;
use tidegate_model::{Catalog, CohortId, Device, DeviceFacts, DeviceKey, Product, ProductId, Release, ReleaseId};

use crate::health::{Health, Seen};

/// A device with its record and its last sighting.
#[derive(Clone, Copy)]
pub(crate) struct Known<'a> {
    pub(crate) key: &'a DeviceKey,
    pub(crate) record: Option<&'a Device>,
    pub(crate) seen: Option<&'a Seen>,
}

impl<'a> Known<'a> {
    /// Looks up a device; record and sighting may both be absent.
    pub(crate) fn find(catalog: &'a Catalog, health: &'a Health, product: &ProductId, key: &'a DeviceKey) -> Self {
        let record = catalog.devices().get(&(product.clone(), key.clone())).map(|stored| &stored.body);
        let seen = health.seen(product).and_then(|devices| devices.get(key));
        Self { key, record, seen }
    }

    fn reported(&self, name: &str) -> Option<&'a str> {
        let attributes = &self.seen?.facts.attributes;
        attributes.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// An attribute as decisions see it: authoritative attributes of a registered device come only from its record.
    pub(crate) fn resolved_attribute(&self, name: &str) -> Option<&'a str> {
        let Some(record) = self.record else { return self.reported(name) };
        let recorded = || record.attributes.get(name);
        if name == "cohort" {
            return record.cohort.as_ref().map(CohortId::as_str).or_else(recorded);
        }
        if AUTHORITATIVE_ATTRIBUTES.contains(&name) { recorded() } else { self.reported(name).or_else(recorded) }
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
        match self.record {
            Some(record) => record.tags.contains(tag),
            None => self.seen.is_some_and(|seen| seen.facts.tags.contains(tag)),
        }
    }
}

/// The devices of one product, as one version of the catalog and the evidence has them.
pub(crate) struct Fleet<'a> {
    catalog: &'a Catalog,
    pub(crate) health: &'a Health,
    pub(crate) product: &'a Product,
    membership: Membership<'a>,
}

impl<'a> Fleet<'a> {
    /// `None` if the product does not exist.
    pub(crate) fn of(catalog: &'a Catalog, health: &'a Health, product: &ProductId) -> Option<Self> {
        let product = &catalog.products().get(product)?.body;
        Some(Self { catalog, health, product, membership: Membership::of(catalog, product) })
    }

    /// Whether an unchanged device has the same cohort in both.
    pub(crate) fn has_same_cohorts(&self, other: &Self) -> bool {
        self.membership == other.membership && self.product.allow_unregistered == other.product.allow_unregistered
    }

    pub(crate) fn release(&self, id: &ReleaseId) -> &'a Release {
        &self.catalog.releases().get(id).expect("ledgers exist only for releases of their catalog").body
    }

    pub(crate) fn find(&self, key: &'a DeviceKey) -> Known<'a> {
        Known::find(self.catalog, self.health, &self.product.id, key)
    }

    /// `None` if the device is unknown, or the product does not serve it.
    pub(crate) fn cohort_of(&self, known: &Known<'_>) -> Option<&'a CohortId> {
        let is_served = known.record.is_some() || (known.seen.is_some() && self.product.allow_unregistered);
        if is_served { self.membership.cohort(known.record, known) } else { None }
    }

    /// The registered devices, then the unregistered ones that the product serves.
    pub(crate) fn devices(&self) -> impl Iterator<Item = Known<'a>> {
        let seen = self.health.seen(&self.product.id);
        let registered = registered(self.catalog, &self.product.id).map(move |((_, key), device)| Known {
            key,
            record: Some(&device.body),
            seen: seen.and_then(|seen| seen.get(key)),
        });
        registered.chain(unregistered(self.catalog, self.health, self.product))
    }
}

pub(crate) type Row<'a> = (&'a (ProductId, DeviceKey), &'a std::sync::Arc<tidegate_model::Stored<Device>>);

/// The smallest valid key.
pub(crate) fn min_key() -> DeviceKey {
    DeviceKey::new(" ").expect("a space is printable")
}

/// A product's device records in key order, starting at `first`.
pub(crate) fn registered_from<'a>(
    catalog: &'a Catalog,
    product: &ProductId,
    first: DeviceKey,
) -> impl Iterator<Item = Row<'a>> + use<'a> {
    let product = product.clone();
    catalog.devices().range((product.clone(), first)..).take_while(move |((of, _), _)| *of == product)
}

fn registered<'a>(catalog: &'a Catalog, product: &ProductId) -> impl Iterator<Item = Row<'a>> + use<'a> {
    registered_from(catalog, product, min_key())
}

/// Devices without a record, if the product serves them.
fn unregistered<'a>(catalog: &'a Catalog, health: &'a Health, product: &'a Product) -> impl Iterator<Item = Known<'a>> {
    let seen = health.seen(&product.id).filter(|_| product.allow_unregistered);
    let has_records = registered(catalog, &product.id).next().is_some();
    seen.into_iter().flatten().filter_map(move |(key, seen)| {
        let is_registered = has_records && catalog.devices().contains_key(&(product.id.clone(), key.clone()));
        (!is_registered).then_some(Known { key, record: None, seen: Some(seen) })
    })
}
