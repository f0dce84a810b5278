//! Hands the changed rows of the fleet state to its owner, and takes the stored tables back.

use crate::FleetState;
use crate::layered::TableId;
use crate::limits::{ROW_CHANGES_MAX, ROW_CHANGES_MIN, ROW_CHANGES_PER_DEVICE};
use crate::tables::{Changes, Garbage, Stored, Tables, UnstoredRow};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tidegate_model::{DeviceKey, ProductId};

/// Changes after which the log is cut to its length again. That reads the totals of all products.
const TRIM_EVERY: u64 = 1024;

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

    /// The devices of a product that were written since `earlier`. `None` as for [`Self::changes_since`], or if there are over `max`.
    pub(crate) fn devices_changed_since(&self, earlier: &Self, product: &ProductId, max: usize) -> Option<BTreeSet<DeviceKey>> {
        let [now, then] = [self, earlier].map(|state| state.products.get(product).map(|rows| (rows.table, rows.device_writes)));
        let is_related = Arc::ptr_eq(&self.tables.lineage, &earlier.tables.lineage);
        let Some((table, writes)) = now else { return then.is_none().then(BTreeSet::new) };
        let (_, before) = then.filter(|(earlier, _)| is_related && *earlier == table)?;
        let (mut left, mut changed) = (writes.checked_sub(before)?, BTreeSet::new());
        let mut own = self.tables.changes.iter().rev().filter(|(of, _)| *of == table);
        while left > 0 && changed.len() <= max {
            changed.insert(own.next()?.1.clone());
            left -= 1;
        }
        (changed.len() <= max).then_some(changed)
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

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::Timestamp;

    use super::*;
    use crate::Seen;
    use crate::facts::SeenFacts;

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
