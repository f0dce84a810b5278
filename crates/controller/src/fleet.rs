//! Known devices: registered or seen. Cohort membership is computed from the current catalog, so it does not depend on whether a
//! sighting came before or after a rule.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use tidegate_eligibility::Membership;
use tidegate_model::device::AUTHORITATIVE_ATTRIBUTES;
use tidegate_model::{Catalog, CohortId, Device, DeviceFacts, DeviceKey, DeviceState, Product, ProductId, Span, Timestamp};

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

    /// True if it was seen within `window`, or is registered and has no sighting.
    pub(crate) fn is_current(&self, now: Timestamp, window: Span) -> bool {
        self.seen.is_none_or(|seen| now.since(seen.at) <= window)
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

/// The known devices of one cohort.
#[derive(Default)]
pub(crate) struct Fleet<'a> {
    /// Devices that are in service.
    pub(crate) devices: Vec<Known<'a>>,
    /// Whether the cohort has registered devices, active or not. If so, only they can join a roster.
    pub(crate) has_registered: bool,
}

/// The fleets of a cluster, built lazily.
pub(crate) struct Fleets<'a> {
    catalog: &'a Catalog,
    health: &'a Health,
    by_product: RefCell<BTreeMap<ProductId, Rc<BTreeMap<CohortId, Fleet<'a>>>>>,
}

impl<'a> Fleets<'a> {
    pub(crate) fn new(catalog: &'a Catalog, health: &'a Health) -> Self {
        Self { catalog, health, by_product: RefCell::default() }
    }

    /// The fleets of one product, by cohort.
    pub(crate) fn of(&self, product: &ProductId) -> Rc<BTreeMap<CohortId, Fleet<'a>>> {
        let mut by_product = self.by_product.borrow_mut();
        by_product.entry(product.clone()).or_insert_with(|| Rc::new(gather(self.catalog, self.health, product))).clone()
    }
}

fn gather<'a>(catalog: &'a Catalog, health: &'a Health, product: &ProductId) -> BTreeMap<CohortId, Fleet<'a>> {
    let mut fleets: BTreeMap<CohortId, Fleet<'a>> = BTreeMap::new();
    let Some(stored) = catalog.products().get(product) else { return fleets };
    let membership = Membership::of(catalog, &stored.body);
    let seen = health.seen(product);
    for (_, device) in registered(catalog, product) {
        let record = &device.body;
        let known = Known { key: &record.key, record: Some(record), seen: seen.and_then(|seen| seen.get(&record.key)) };
        let Some(cohort) = membership.cohort(Some(record), &known) else { continue };
        let fleet = fleets.entry(cohort.clone()).or_default();
        fleet.has_registered = true;
        if record.state == DeviceState::Active {
            fleet.devices.push(known);
        }
    }
    for known in unregistered(catalog, health, &stored.body) {
        if let Some(cohort) = membership.cohort(None, &known) {
            fleets.entry(cohort.clone()).or_default().devices.push(known);
        }
    }
    fleets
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
