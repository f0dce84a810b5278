//! The part of the evidence that grows with the fleet: devices, attempts, event ids, registers and the index of attributes.
//!
//! New rows are kept in memory. The owner of a [`FleetState`] may move them to a store at any time ([`FleetState::unstored`],
//! [`FleetState::set_stored`]). No result depends on whether or when it does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::Vector;
use tidegate_model::DeviceKey;

use crate::FleetState;
use crate::attempt::Attempt;
pub use crate::facts::SeenFacts;
pub use crate::ids::IdHash;
pub use crate::index::IndexKey;
use crate::layered::Layered;
pub use crate::layered::{StoredTables, TableId};
use crate::limits::{ROW_CHANGES_MAX, ROW_CHANGES_MIN, ROW_CHANGES_PER_DEVICE};
pub use crate::register_row::Register;
pub use crate::seen::{OpenAttempt, Phase, Seen};
use crate::write_buffer::Weight;
pub use crate::write_buffer::overlay;

/// What the allocator and a half-full tree node add to a row or a string.
const OVERHEAD_BYTES: usize = 48;
/// Changes after which the log is cut to its length again. That reads the totals of all products.
const TRIM_EVERY: u64 = 1024;

/// A row that is only in memory. Without a value it was deleted.
#[derive(Clone, Copy, Debug)]
pub enum UnstoredRow<'a> {
    /// An event id, with its day of ingestion.
    Id(TableId, &'a IdHash, Option<&'a u16>),
    /// A device, in the table of its product.
    Device(TableId, &'a DeviceKey, Option<&'a Arc<Seen>>),
    /// An attempt, in the table of its release.
    Attempt(TableId, &'a DeviceKey, Option<&'a Arc<Attempt>>),
    /// A register.
    Register(TableId, &'a String, Option<&'a Register>),
    /// A device that has an attribute value or a tag.
    Index(TableId, &'a IndexKey, Option<&'a ()>),
}

/// A view of all kinds of stored rows.
pub trait Stored:
    StoredTables<IdHash, u16>
    + StoredTables<DeviceKey, Arc<Seen>>
    + StoredTables<DeviceKey, Arc<Attempt>>
    + StoredTables<String, Register>
    + StoredTables<IndexKey, ()>
    + 'static
{
}

/// Tells which stored rows neither this version of the evidence nor a later one reads.
#[derive(Clone, Debug, Default)]
pub struct Garbage {
    live: BTreeSet<TableId>,
    /// Tables after this one did not exist yet.
    last: TableId,
    first_live_day: u16,
}

impl Garbage {
    /// Whether a table was dropped.
    #[must_use]
    pub fn has_table(&self, table: TableId) -> bool {
        table != TableId::SHARED && table <= self.last && !self.live.contains(&table)
    }

    /// Whether the event ids of this day have expired.
    #[must_use]
    pub fn has_day(&self, day: u16) -> bool {
        day < self.first_live_day
    }
}

/// The keys of changed rows, by table.
pub type Changes<'a> = BTreeMap<TableId, BTreeSet<&'a DeviceKey>>;

/// The tables, and a log of the devices and attempts that were written last.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tables {
    pub(crate) devices: Layered<DeviceKey, Arc<Seen>>,
    pub(crate) attempts: Layered<DeviceKey, Arc<Attempt>>,
    pub(crate) registers: Layered<String, Register>,
    pub(crate) index: Layered<IndexKey, ()>,
    pub(crate) last: TableId,
    pub(crate) changes: Vector<(TableId, DeviceKey)>,
    /// The number of changes so far, including those that have left the log.
    pub(crate) version: u64,
    /// Shared by clones. Versions of different lineages cannot be compared.
    pub(crate) lineage: Arc<()>,
}

impl Tables {
    pub(crate) fn create(&mut self) -> TableId {
        self.last.0 += 1;
        self.last
    }

    /// Frees the memory of a table that is no longer referred to.
    pub(crate) fn drop_table(&mut self, table: TableId) {
        self.devices.retain(table, |_| false);
        self.attempts.retain(table, |_| false);
        self.registers.retain(table, |_| false);
        self.index.retain(table, |_| false);
    }
}

impl FleetState {
    /// Logs that a device or an attempt was written.
    pub(crate) fn log_change(&mut self, table: TableId, key: &DeviceKey) {
        let Tables { changes, version, .. } = &mut self.tables;
        *version += 1;
        changes.push_back((table, key.clone()));
        if version.is_multiple_of(TRIM_EVERY) {
            let devices = self.products.values().map(|product| product.totals.devices as usize).sum::<usize>();
            while changes.len() > (devices * ROW_CHANGES_PER_DEVICE).clamp(ROW_CHANGES_MIN, ROW_CHANGES_MAX) {
                changes.pop_front();
            }
        }
    }

    /// The approximate memory of the rows that [`Self::unstored`] returns.
    #[must_use]
    pub fn unstored_bytes(&self) -> usize {
        let Tables { devices, attempts, registers, index, .. } = &self.tables;
        let others = devices.unstored_bytes() + attempts.unstored_bytes() + registers.unstored_bytes() + index.unstored_bytes();
        self.unstored_id_bytes() + others
    }

    /// The part of that which event ids take.
    #[must_use]
    pub fn unstored_id_bytes(&self) -> usize {
        self.ids.days.unstored_bytes()
    }

    /// The rows written since [`Self::set_stored`], ordered by variant, table and key.
    pub fn unstored(&self) -> impl Iterator<Item = UnstoredRow<'_>> {
        let ids = self.ids.days.unstored().map(|(table, id, day)| UnstoredRow::Id(table, id, day));
        let devices = self.tables.devices.unstored().map(|(table, key, seen)| UnstoredRow::Device(table, key, seen));
        let attempts = self.tables.attempts.unstored().map(|(table, key, attempt)| UnstoredRow::Attempt(table, key, attempt));
        let registers = self.tables.registers.unstored().map(|(table, key, value)| UnstoredRow::Register(table, key, value));
        let index = self.tables.index.unstored().map(|(table, key, value)| UnstoredRow::Index(table, key, value));
        ids.chain(devices).chain(attempts).chain(registers).chain(index)
    }

    /// Frees the [unstored](Self::unstored) rows. `stored` must contain the previous store's rows, updated with them.
    pub fn set_stored(&mut self, stored: Arc<impl Stored>) {
        self.ids.days.set_stored(stored.clone());
        self.tables.devices.set_stored(stored.clone());
        self.tables.attempts.set_stored(stored.clone());
        self.tables.registers.set_stored(stored.clone());
        self.tables.index.set_stored(stored);
    }

    /// False once a read from the store has failed. Nothing that was computed from the evidence may then be used.
    #[must_use]
    pub fn is_intact(&self) -> bool {
        // All tables share one store.
        self.tables.devices.is_intact()
    }

    /// The stored rows that may be deleted.
    #[must_use]
    pub fn garbage(&self) -> Garbage {
        let products = self.products.values().map(|product| product.table);
        let live = products.chain(self.by_release.values().map(|attempts| attempts.table)).collect();
        Garbage { live, last: self.tables.last, first_live_day: self.ids.first_live_day() }
    }

    /// The rows written since `earlier`, which is a clone that has not been changed. `None` if they are not known: it is too old, or
    /// unrelated.
    pub fn changes_since(&self, earlier: &Self) -> Option<Changes<'_>> {
        let (now, then) = (&self.tables, &earlier.tables);
        let count = now.version.checked_sub(then.version).filter(|_| Arc::ptr_eq(&now.lineage, &then.lineage))?;
        let count = usize::try_from(count).ok().filter(|count| *count <= now.changes.len())?;
        let mut changes: BTreeMap<TableId, Vec<&DeviceKey>> = BTreeMap::new();
        for (table, key) in now.changes.iter().rev().take(count) {
            changes.entry(*table).or_default().push(key);
        }
        Some(changes.into_iter().map(|(table, keys)| (table, keys.into_iter().collect())).collect())
    }
}

impl Weight for DeviceKey {
    fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.as_str().len()
    }
}

impl Weight for Arc<Seen> {
    fn bytes(&self) -> usize {
        size_of::<Seen>()
            + 3 * OVERHEAD_BYTES
            + self.facts.as_bytes().len()
            + size_of_val(&self.open_attempts[..])
            + self.history.replaced.iter().map(|(name, value)| name.bytes() + value.bytes()).sum::<usize>()
    }
}

impl Weight for Arc<Attempt> {
    fn bytes(&self) -> usize {
        size_of::<Attempt>() + 3 * OVERHEAD_BYTES + size_of_val(&self.outcomes[..]) + size_of_val(&self.failures[..])
    }
}

impl Weight for IdHash {
    fn bytes(&self) -> usize {
        2 * size_of::<Self>()
    }
}

impl Weight for u16 {
    fn bytes(&self) -> usize {
        2 * size_of::<Self>()
    }
}

impl Weight for String {
    fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.len()
    }
}

impl Weight for Register {
    fn bytes(&self) -> usize {
        2 * OVERHEAD_BYTES + self.value.len()
    }
}

impl Weight for IndexKey {
    fn bytes(&self) -> usize {
        2 * size_of::<Self>()
    }
}

impl Weight for () {
    fn bytes(&self) -> usize {
        0
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::{ProductId, Timestamp};

    use super::*;

    #[test]
    fn the_log_of_changes_is_as_long_as_the_fleet_needs() {
        let knows_changes = |devices: usize| {
            let (mut fleet_state, product) = (FleetState::new(), ProductId::new("os").unwrap());
            let earlier = fleet_state.clone();
            let seen = Seen::new(Timestamp::from_secs(0), SeenFacts::default());
            for number in 0..2 * ROW_CHANGES_MIN {
                let key = DeviceKey::new(&(number % devices).to_string()).unwrap();
                fleet_state.put_device(&product, &key, (number >= devices).then_some(&seen), Some(seen.clone()));
            }
            fleet_state.changes_since(&earlier).is_some()
        };
        assert_eq!([10, ROW_CHANGES_MIN / 2].map(knows_changes), [false, true]);
    }
}
