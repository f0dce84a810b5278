//! The holds, failures and overrides that are active now, kept up to date at the cost of what changes.
//!
//! Those that name devices are indexed by device, so that a ledger recounts only these devices when one begins or ends.

use imbl::{OrdMap, OrdSet};
use tidegate_eligibility::targets::Restriction;
use tidegate_model::{Catalog, DeviceKey, ObjectRef, ProductId, Timestamp};

use crate::diff::changed_keys;

/// Cloning is cheap.
#[derive(Clone, Default)]
pub(crate) struct Restrictions {
    catalog: Catalog,
    now: Timestamp,
    active: OrdMap<ObjectRef, Restriction>,
    of_devices: OrdMap<(ProductId, DeviceKey), Vec<Restriction>>,
    of_groups: OrdMap<ProductId, OrdMap<ObjectRef, Restriction>>,
    /// When each may begin or end next.
    edge_of: OrdMap<ObjectRef, Timestamp>,
    edges: OrdSet<(Timestamp, ObjectRef)>,
}

impl Restrictions {
    /// The restrictions of a later catalog or instant.
    pub(crate) fn at(&self, catalog: &Catalog, now: Timestamp) -> Self {
        if now < self.now {
            return Self { now, ..Self::default() }.at(catalog, now);
        }
        let holds = changed_keys(self.catalog.holds(), catalog.holds()).cloned().map(ObjectRef::Hold);
        let overrides = changed_keys(self.catalog.overrides(), catalog.overrides()).cloned().map(ObjectRef::Override);
        let failures = changed_keys(self.catalog.failures(), catalog.failures()).cloned();
        let failures = failures.map(|(bundle, device)| ObjectRef::Failure(bundle, device));
        let due = self.edges.iter().take_while(|(at, _)| *at <= now).map(|(_, name)| name.clone());
        let mut next = Self { catalog: catalog.clone(), now, ..self.clone() };
        for name in holds.chain(failures).chain(overrides).chain(due) {
            next.remove(&name);
            next.insert(name);
        }
        next
    }

    /// Those that name the device.
    pub(crate) fn of_device(&self, product: &ProductId, key: &DeviceKey) -> &[Restriction] {
        if self.of_devices.is_empty() {
            return &[];
        }
        self.of_devices.get(&(product.clone(), key.clone())).map_or(&[], Vec::as_slice)
    }

    /// Those of a product that name no device.
    pub(crate) fn of_groups(&self, product: &ProductId) -> impl Iterator<Item = Restriction> {
        self.of_groups.get(product).into_iter().flat_map(OrdMap::values).cloned()
    }

    pub(crate) fn changed_devices<'a>(&'a self, newer: &'a Self) -> impl Iterator<Item = &'a (ProductId, DeviceKey)> {
        changed_keys(&self.of_devices, &newer.of_devices)
    }

    pub(crate) fn has_same_groups(&self, other: &Self) -> bool {
        self.of_groups == other.of_groups
    }

    pub(crate) fn next_edge(&self) -> Option<Timestamp> {
        self.edges.get_min().map(|(at, _)| *at)
    }

    fn remove(&mut self, name: &ObjectRef) {
        if let Some(at) = self.edge_of.remove(name) {
            self.edges.remove(&(at, name.clone()));
        }
        let Some(old) = self.active.remove(name) else { return };
        if let Some(groups) = self.of_groups.get_mut(old.product()) {
            groups.remove(name);
        }
        for key in old.devices() {
            let device = (old.product().clone(), key);
            let others: Vec<_> = self.of_devices.remove(&device).into_iter().flatten().filter(|other| *other != old).collect();
            self.of_devices.extend((!others.is_empty()).then_some((device, others)));
        }
    }

    fn insert(&mut self, name: ObjectRef) {
        let restriction = match &name {
            ObjectRef::Hold(id) => self.catalog.holds().get(id).map(|hold| Restriction::of_hold(&self.catalog, hold)),
            ObjectRef::Override(id) => self.catalog.overrides().get(id).map(Restriction::of_override),
            ObjectRef::Failure(bundle, device) => {
                self.catalog.failures().get(&(bundle.clone(), device.clone())).map(Restriction::of_failure)
            }
            _ => None, // No other kind restricts devices.
        };
        let Some(restriction) = restriction else { return };
        let (is_active, edge) = restriction.state_at(self.now);
        if let Some(at) = edge {
            self.edge_of.insert(name.clone(), at);
            self.edges.insert((at, name.clone()));
        }
        if !is_active {
            return;
        }
        let (product, devices) = (restriction.product(), restriction.devices());
        if devices.is_empty() {
            self.of_groups.entry(product.clone()).or_default().insert(name.clone(), restriction.clone());
        }
        for key in devices {
            self.of_devices.entry((product.clone(), key)).or_default().push(restriction.clone());
        }
        self.active.insert(name, restriction);
    }
}
