//! The registered devices of a catalog.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::ops::Bound;
use std::sync::{Arc, OnceLock};

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use super::table::{Table, Unpacked};
use crate::device::Device;
use crate::device_record::DeviceRecord;
use crate::ids::{DeviceKey, ProductId};
use crate::object::Stored;

type Name = (ProductId, DeviceKey);

/// All [`DeviceRecord`]s, by product and key. A clone is O(1).
#[derive(Clone, Default)]
pub struct DeviceRecords {
    /// No inner map is empty.
    by_product: OrdMap<ProductId, OrdMap<ByKey, DeviceRecord>>,
    /// Built when a program first calls [`super::Catalog::devices`], and kept up to date from then on.
    unpacked: OnceLock<Unpacked<Name, Device>>,
}

/// A record as its key, which saves an allocation for that.
#[derive(Clone)]
struct ByKey(DeviceRecord);

impl PartialEq for ByKey {
    fn eq(&self, other: &Self) -> bool {
        self.0.key() == other.0.key()
    }
}

impl Eq for ByKey {}

impl Ord for ByKey {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.key().cmp(other.0.key())
    }
}

impl PartialOrd for ByKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Borrow<str> for ByKey {
    fn borrow(&self) -> &str {
        self.0.key()
    }
}

impl DeviceRecords {
    /// The record of a device, if it is registered.
    #[must_use]
    pub fn get(&self, product: &ProductId, key: &str) -> Option<&DeviceRecord> {
        self.by_product.get(product)?.get(key)
    }

    /// The records of a product in key order, from the key `first` on.
    pub fn of_product<'a>(&'a self, product: &ProductId, first: &str) -> impl Iterator<Item = &'a DeviceRecord> + use<'a> {
        let range = self.by_product.get(product).map(|own| own.range::<_, str>((Bound::Included(first), Bound::Unbounded)));
        range.into_iter().flatten().map(|(_, record)| record)
    }

    /// All records, by product and key.
    pub fn iter(&self) -> impl Iterator<Item = (&ProductId, &DeviceRecord)> {
        self.by_product.iter().flat_map(|(product, own)| own.values().map(move |record| (product, record)))
    }

    /// Their number.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_product.values().map(OrdMap::len).sum()
    }

    /// Whether no device is registered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_product.is_empty()
    }

    /// The devices whose record differs in `other`, in order. It skips what the two share.
    #[must_use]
    pub fn changed_in(&self, other: &Self) -> Vec<Name> {
        let (mut names, none) = (Vec::new(), OrdMap::new());
        for item in self.by_product.diff(&other.by_product) {
            let (product, old, new) = match item {
                DiffItem::Add(product, new) => (product, &none, new),
                DiffItem::Remove(product, old) => (product, old, &none),
                DiffItem::Update { old: (product, old), new: (_, new) } => (product, old, new),
            };
            let keys = old
                .diff(new)
                .map(|(DiffItem::Add(key, _) | DiffItem::Remove(key, _) | DiffItem::Update { new: (key, _), .. })| key);
            names.extend(keys.map(|key| (product.clone(), key.0.device_key())));
        }
        names
    }

    /// Those of some products. It shares their memory.
    pub(super) fn restricted(&self, keeps: impl Fn(&ProductId) -> bool) -> Self {
        let kept = self.by_product.iter().filter(|(product, _)| keeps(product));
        Self { by_product: kept.map(|(product, own)| (product.clone(), own.clone())).collect(), unpacked: OnceLock::new() }
    }
}

impl Table<Name, Device> for DeviceRecords {
    fn find(&self, (product, key): &Name) -> Option<Arc<Stored<Device>>> {
        Some(Arc::new(self.get(product, key.as_str())?.to_stored(product)))
    }

    fn put(&mut self, name: Name, stored: Arc<Stored<Device>>) -> Option<Arc<Stored<Device>>> {
        let own = self.by_product.entry(name.0.clone()).or_default();
        // Removing it first frees the old key too.
        let old = own.remove(name.1.as_str()).map(|old| Arc::new(old.to_stored(&name.0)));
        let record = DeviceRecord::of(&stored);
        own.insert(ByKey(record.clone()), record);
        if let Some(unpacked) = self.unpacked.get_mut() {
            unpacked.insert(name, stored);
        }
        old
    }

    fn delete(&mut self, name: &Name) -> Option<Arc<Stored<Device>>> {
        let own = self.by_product.get_mut(&name.0)?;
        let old = own.remove(name.1.as_str())?;
        if own.is_empty() {
            self.by_product.remove(&name.0);
        }
        if let Some(unpacked) = self.unpacked.get_mut() {
            unpacked.remove(name);
        }
        Some(Arc::new(old.to_stored(&name.0)))
    }

    fn after(&self, last: Option<Name>) -> impl Iterator<Item = Arc<Stored<Device>>> {
        let first = last.as_ref().map_or(Bound::Unbounded, |(product, _)| Bound::Included(product.clone()));
        self.by_product.range((first, Bound::Unbounded)).flat_map(move |(product, own)| {
            let last = last.as_ref().filter(|(of, _)| of == product);
            let start = last.map_or(Bound::Unbounded, |(_, key)| Bound::Excluded(key.as_str()));
            own.range::<_, str>((start, Bound::Unbounded)).map(move |(_, record)| Arc::new(record.to_stored(product)))
        })
    }

    fn unpacked(&self) -> &Unpacked<Name, Device> {
        let named = |stored: Arc<Stored<Device>>| ((stored.body.product.clone(), stored.body.key.clone()), stored);
        self.unpacked.get_or_init(|| self.after(None).map(named).collect())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::Created;

    /// Devices to put with a revision, or to remove. There are enough for several levels of a map.
    fn edits(count: usize) -> impl Strategy<Value = Vec<(Name, Option<u64>)>> {
        let name = ("[abc]", "[a-k]{1,2}").prop_map(|(of, key)| (ProductId::new(&of).unwrap(), DeviceKey::new(&key).unwrap()));
        proptest::collection::vec((name, proptest::option::weighted(0.8, 1..3u64)), 0..count)
    }

    fn edit(table: &mut impl Table<Name, Device>, (name, version): &(Name, Option<u64>)) -> Option<Arc<Stored<Device>>> {
        let Some(version) = *version else { return table.delete(name) };
        let (created, body) = (Created { config_version: 1, seq: 0 }, Device::new(name.1.clone(), name.0.clone()));
        table.put(name.clone(), Arc::new(Stored { version, created, body }))
    }

    proptest! {
        #[test]
        fn they_behave_as_a_map_of_devices(first in edits(400), second in edits(12), is_unpacked_early: bool) {
            let (mut records, mut map) = (DeviceRecords::default(), Unpacked::new());
            first.iter().for_each(|it| assert_eq!(edit(&mut records, it), edit(&mut map, it)));
            if is_unpacked_early {
                prop_assert_eq!(records.unpacked(), &map);
            }
            let (old_records, old_map) = (records.clone(), map.clone());
            second.iter().for_each(|it| assert_eq!(edit(&mut records, it), edit(&mut map, it)));

            prop_assert_eq!((records.unpacked(), records.len(), records.is_empty()), (&map, map.len(), map.is_empty()));
            prop_assert_eq!(old_records.unpacked(), &old_map);
            let names = std::collections::BTreeSet::from_iter(second.iter().map(|(name, _)| name.clone()));
            for name in &names {
                prop_assert_eq!(records.find(name), map.find(name));
                prop_assert!(records.after(Some(name.clone())).eq(map.after(Some(name.clone()))));
                let own = map.range(name.clone()..).take_while(|((of, _), _)| *of == name.0).map(|((_, key), _)| key.as_str());
                prop_assert!(records.of_product(&name.0, name.1.as_str()).map(DeviceRecord::key).eq(own));
            }
            let changed = names.into_iter().filter(|name| old_map.get(name) != map.get(name));
            prop_assert_eq!(old_records.changed_in(&records), Vec::from_iter(changed));
        }
    }
}
