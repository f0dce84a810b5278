//! A store for the rows of the evidence, in memory.

use std::sync::{Arc, Weak};

use imbl::OrdMap;
use tidegate_fleet::FleetState;
use tidegate_fleet::rows::Attempt;
use tidegate_fleet::tables::{Detail, IdHash, IndexKey, Register, Seen, Stored, StoredTables, TableId, UnstoredRow};
use tidegate_model::DeviceKey;

#[derive(Clone, Default)]
pub struct Store {
    ids: OrdMap<(TableId, IdHash), u16>,
    devices: OrdMap<(TableId, DeviceKey), Arc<Seen>>,
    attempts: OrdMap<(TableId, DeviceKey), Arc<Attempt>>,
    registers: OrdMap<(TableId, String), Register>,
    index: OrdMap<(TableId, IndexKey), ()>,
}

impl Stored for Store {}

fn put<K: Ord + Clone, V: Clone>(rows: &mut OrdMap<(TableId, K), V>, table: TableId, key: &K, value: Option<&V>) {
    match value {
        Some(value) => rows.insert((table, key.clone()), value.clone()),
        None => rows.remove(&(table, key.clone())),
    };
}

impl Store {
    /// Moves the rows of `fleet_state` here, and returns the version that it reads them from.
    pub fn flush(&mut self, fleet_state: &mut FleetState) -> Weak<Self> {
        for row in fleet_state.unstored() {
            match row {
                UnstoredRow::Id(table, id, day) => put(&mut self.ids, table, id, day),
                UnstoredRow::Device(table, key, seen) => put(&mut self.devices, table, key, seen),
                UnstoredRow::Attempt(table, key, attempt) => put(&mut self.attempts, table, key, attempt),
                UnstoredRow::Register(table, key, register) => put(&mut self.registers, table, key, register),
                UnstoredRow::Index(table, key, value) => put(&mut self.index, table, key, value),
            }
        }
        let version = Arc::new(self.clone());
        fleet_state.set_stored(version.clone());
        Arc::downgrade(&version)
    }

    /// The evidence that a restart finds after [`Self::flush`].
    pub fn reopen(&self, fleet_state: &FleetState) -> FleetState {
        FleetState::reopen(&fleet_state.counters(), Arc::new(self.clone())).unwrap()
    }

    /// Deletes what `fleet_state` calls garbage, and returns the number of ids, devices and attempts left. The next flush makes it visible.
    pub fn compact(&mut self, fleet_state: &FleetState) -> usize {
        let garbage = fleet_state.garbage();
        self.ids = self
            .ids
            .clone()
            .into_iter()
            .filter(|((table, _), day)| !garbage.has_table(*table) && !garbage.has_day(*day))
            .collect();
        self.devices = self.devices.clone().into_iter().filter(|((table, _), _)| !garbage.has_table(*table)).collect();
        self.attempts = self.attempts.clone().into_iter().filter(|((table, _), _)| !garbage.has_table(*table)).collect();
        self.ids.len() + self.devices.len() + self.attempts.len()
    }
}

macro_rules! stored_tables {
    ($field:ident, $key:ty, $value:ty) => {
        impl StoredTables<$key, $value> for Store {
            fn get(&self, table: TableId, key: &$key) -> Option<$value> {
                self.$field.get(&(table, key.to_owned())).cloned()
            }

            fn range(&self, table: TableId, first: Option<&$key>, _: Detail) -> Box<dyn Iterator<Item = ($key, $value)> + '_> {
                let first = first.cloned();
                let rows = self.$field.iter().filter(move |((of, key), _)| *of == table && Some(key) >= first.as_ref());
                Box::new(rows.map(|((_, key), value)| (key.to_owned(), value.to_owned())))
            }

            fn is_intact(&self) -> bool {
                true
            }
        }
    };
}

stored_tables!(ids, IdHash, u16);
stored_tables!(devices, DeviceKey, Arc<Seen>);
stored_tables!(attempts, DeviceKey, Arc<Attempt>);
stored_tables!(registers, String, Register);
stored_tables!(index, IndexKey, ());
