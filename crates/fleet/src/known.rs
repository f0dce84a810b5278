//! Known devices: registered or seen. Cohort membership is computed from the current catalog, so it does not depend on whether a
//! sighting came before or after a rule.

use std::sync::Arc;

use tidegate_model::{Catalog, DeviceFacts, DeviceKey, DeviceRecord, ProductId};

use crate::index::Term;
use crate::join::join;
use crate::layered::Detail;
use crate::{FleetState, Seen};

/// A lookup costs about as much as scanning this many rows.
pub const LOOKUP_COST_ROWS: u64 = 4;

/// A device's record, and its last sighting as read from the evidence.
pub struct Loaded<'a> {
    /// Its key.
    pub key: DeviceKey,
    record: Option<&'a DeviceRecord>,
    seen: Option<Arc<Seen>>,
}

impl<'a> Loaded<'a> {
    /// Looks up a device; record and sighting may both be absent.
    pub fn find(catalog: &'a Catalog, fleet_state: &FleetState, product: &ProductId, key: &DeviceKey) -> Self {
        let record = catalog.records().get(product, key.as_str());
        Self { key: key.clone(), record, seen: fleet_state.device(product, key) }
    }

    /// The registered and the seen devices of a product in key order, from `first` on.
    pub fn scan(
        catalog: &'a Catalog,
        fleet_state: &'a FleetState,
        product: &'a ProductId,
        first: Option<DeviceKey>,
    ) -> impl Iterator<Item = Self> {
        Self::scan_in(Detail::Full, catalog, fleet_state, product, first)
    }

    fn scan_in(
        detail: Detail,
        catalog: &'a Catalog,
        fleet_state: &'a FleetState,
        product: &'a ProductId,
        first: Option<DeviceKey>,
    ) -> impl Iterator<Item = Self> {
        let records = records(catalog, product, first.clone());
        let seen = fleet_state.device_table(product).map(|table| fleet_state.tables.devices.scan(table, first, detail));
        let seen = seen.into_iter().flatten();
        join(records, seen, |record, (key, _)| record.key().cmp(key.as_str())).filter_map(|(record, seen)| {
            let (key, seen) = seen.unzip();
            Some(Self { key: key.or_else(|| Some(record?.device_key()))?, record, seen })
        })
    }

    /// Like [`Self::scan`], but may leave out the unregistered devices that lack one of `terms`.
    pub fn search(
        catalog: &'a Catalog,
        fleet_state: &'a FleetState,
        product: &'a ProductId,
        terms: impl Iterator<Item = Term> + 'a,
        first: Option<DeviceKey>,
    ) -> Box<dyn Iterator<Item = Self> + 'a> {
        Self::search_in(Detail::Full, catalog, fleet_state, product, terms, first)
    }

    /// The same in at least this detail.
    pub(crate) fn search_in(
        detail: Detail,
        catalog: &'a Catalog,
        fleet_state: &'a FleetState,
        product: &'a ProductId,
        terms: impl Iterator<Item = Term> + 'a,
        first: Option<DeviceKey>,
    ) -> Box<dyn Iterator<Item = Self> + 'a> {
        let indexed =
            fleet_state.devices_with(product, terms, first.clone()).filter(|_| has_few_records(catalog, fleet_state, product));
        let Some(indexed) = indexed else { return Box::new(Self::scan_in(detail, catalog, fleet_state, product, first)) };
        let keys = join(indexed, records(catalog, product, first).map(DeviceRecord::device_key), DeviceKey::cmp);
        Box::new(
            keys.filter_map(|(indexed, registered)| Some(Self::find(catalog, fleet_state, product, &indexed.or(registered)?))),
        )
    }

    /// Borrows it.
    pub fn known(&self) -> Known<'_> {
        Known { key: &self.key, record: self.record, seen: self.seen.as_deref() }
    }
}

/// A borrowed [`Loaded`].
#[derive(Clone, Copy)]
pub struct Known<'a> {
    /// Its key.
    pub key: &'a DeviceKey,
    /// What an operator says about it.
    pub record: Option<&'a DeviceRecord>,
    /// What it has reported.
    pub seen: Option<&'a Seen>,
}

impl<'a> Known<'a> {
    fn reported(&self, name: &str) -> Option<&'a str> {
        self.seen?.facts.attribute(name)
    }

    /// An attribute as decisions see it.
    pub fn resolved_attribute(&self, name: &str) -> Option<&'a str> {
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

/// The records of a product in key order, from `first` on.
pub fn records<'a>(
    catalog: &'a Catalog,
    product: &'a ProductId,
    first: Option<DeviceKey>,
) -> impl Iterator<Item = &'a DeviceRecord> {
    catalog.records().of_product(product, first.as_ref().map_or("", DeviceKey::as_str))
}

/// Whether looking up each registered device of a product is cheaper than scanning all devices.
pub fn has_few_records(catalog: &Catalog, fleet_state: &FleetState, product: &ProductId) -> bool {
    let few = usize::try_from(fleet_state.usage(product).devices / LOOKUP_COST_ROWS).unwrap_or(usize::MAX);
    records(catalog, product, None).nth(few).is_none()
}
