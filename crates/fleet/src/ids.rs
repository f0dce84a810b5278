//! Event ids, retained for deduplication.
//!
//! An entry is a 14-byte hash of product and id, plus the day. Among 10^8 ids, the probability of a collision is 10^-18.
//!
//! Each product has a table. Snapshots of format 1 do not name the product, so their ids are in the shared table until they expire.

use imbl::{OrdMap, OrdSet};
use tidegate_model::{Digest, ProductId, Timestamp};

use crate::layered::{Layered, TableId};
use crate::limits::EVENT_ID_DAYS;

const HASH_BYTES: usize = 14;
const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

/// The hash of a product and an event id.
pub type IdHash = [u8; HASH_BYTES];

/// Ids with their day of ingestion. They are scoped to a product, not to a device.
#[derive(Clone, Debug, Default)]
pub(crate) struct SeenIds {
    /// It may contain expired ids.
    pub(crate) days: Layered<IdHash, u16>,
    /// The number of ids of each table and day that have not expired.
    pub(crate) counts: OrdMap<TableId, OrdMap<u16, u64>>,
    /// Deleted products, whose ids in the shared table no longer count. Another node may have had them in the product's table.
    pub(crate) deleted: OrdSet<ProductId>,
    pub(crate) today: u16,
}

/// Days since 1970, clamped.
fn day_of(at: Timestamp) -> u16 {
    u16::try_from(at.as_millis().max(0) / DAY_MS).unwrap_or(u16::MAX)
}

fn hash(product: &ProductId, event_id: &str) -> IdHash {
    let name = [product.as_str().as_bytes(), &[0], event_id.as_bytes()].concat();
    let digest = Digest::of("event id", &name);
    digest.0.first_chunk().copied().expect("a digest is longer")
}

impl SeenIds {
    /// The number of a table's ids that have not expired.
    pub(crate) fn count(&self, table: TableId) -> u64 {
        self.counts.get(&table).map_or(0, |days| days.values().sum())
    }

    pub(crate) fn first_live_day(&self) -> u16 {
        self.today.saturating_sub(EVENT_ID_DAYS)
    }

    /// Records an id; false if it is a duplicate within the retention period.
    pub(crate) fn note(&mut self, table: TableId, product: &ProductId, event_id: &str, at: Timestamp) -> bool {
        self.advance(at);
        let hash = hash(product, event_id);
        let is_in = |table| {
            self.counts.contains_key(&table) && self.days.get(table, &hash).is_some_and(|day| day >= self.first_live_day())
        };
        let is_duplicate = is_in(table) || (is_in(TableId::SHARED) && !self.deleted.contains(product));
        if !is_duplicate {
            self.insert(table, hash, self.today);
        }
        !is_duplicate
    }

    /// Expires the ids that are too old at `at`.
    pub(crate) fn advance(&mut self, at: Timestamp) {
        if day_of(at) <= self.today {
            return;
        }
        self.today = day_of(at);
        let first = self.first_live_day();
        for (table, days) in std::mem::take(&mut self.counts) {
            let live: OrdMap<u16, u64> = days.range(first..).map(|(day, count)| (*day, *count)).collect();
            if live.len() < days.len() {
                self.days.retain(table, |day| day.is_some_and(|day| *day >= first));
            }
            self.counts.extend((!live.is_empty()).then_some((table, live)));
        }
        if !self.counts.contains_key(&TableId::SHARED) {
            self.deleted.clear();
        }
    }

    /// Forgets the ids of a product.
    pub(crate) fn remove(&mut self, table: Option<TableId>, product: &ProductId) {
        if let Some(table) = table {
            self.counts.remove(&table);
            self.days.retain(table, |_| false);
        }
        if self.counts.contains_key(&TableId::SHARED) {
            self.deleted.insert(product.clone());
        }
    }

    fn insert(&mut self, table: TableId, hash: IdHash, day: u16) {
        self.days.put(table, hash, Some(day));
        *self.counts.entry(table).or_default().entry(day).or_default() += 1;
    }

    /// Those of a table that have not expired, as 16 bytes each: hash and day.
    pub(crate) fn rows(&self, table: TableId) -> impl Iterator<Item = [u8; HASH_BYTES + 2]> {
        self.days.range(table, None).filter(|(_, day)| *day >= self.first_live_day()).map(|(hash, day)| {
            let mut row = [0; HASH_BYTES + 2];
            row[..HASH_BYTES].copy_from_slice(&hash);
            row[HASH_BYTES..].copy_from_slice(&day.to_be_bytes());
            row
        })
    }

    pub(crate) fn restore(&mut self, table: TableId, row: &[u8; HASH_BYTES + 2]) {
        let (hash, day) = row.split_first_chunk::<HASH_BYTES>().expect("a row is longer");
        let day = u16::from_be_bytes(day.first_chunk().copied().expect("two bytes are left"));
        self.today = self.today.max(day);
        self.insert(table, *hash, day);
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    const OS: TableId = TableId(1);

    fn on_day(day: i64) -> Timestamp {
        Timestamp::from_millis(day * DAY_MS + 7)
    }

    #[test]
    fn an_id_counts_once_in_thirty_days_and_within_its_product() {
        let (os, app) = (ProductId::new("os").unwrap(), ProductId::new("app").unwrap());
        let mut ids = SeenIds::default();
        assert!(ids.note(OS, &os, "e1", on_day(20_000)));
        assert!(ids.note(TableId(2), &app, "e1", on_day(20_000)));
        assert!(!ids.note(OS, &os, "e1", on_day(20_030)));
        assert!(ids.note(OS, &os, "e1", on_day(20_031)), "a repeat after the window counts again");
        assert!(!ids.note(OS, &os, "e1", on_day(20_032)), "and once from then on");
    }

    #[test]
    fn expired_ids_are_not_counted_or_listed_and_take_no_memory() {
        let os = ProductId::new("os").unwrap();
        let mut ids = SeenIds::default();
        (0..1_000).for_each(|number| assert!(ids.note(OS, &os, &format!("e{number}"), on_day(20_000 + number / 750))));
        let all_bytes = ids.days.unstored_bytes();
        for (day, left) in [(20_030, 1_000), (20_031, 250), (20_032, 0)] {
            ids.advance(on_day(day));
            assert_eq!((ids.count(OS), ids.rows(OS).count()), (left as u64, left));
            assert_eq!(ids.days.unstored_bytes(), all_bytes * left / 1_000);
        }
    }

    #[test]
    fn ids_without_a_product_are_duplicates_until_their_product_is_deleted() {
        let os = ProductId::new("os").unwrap();
        let (mut old, mut ids) = (SeenIds::default(), SeenIds::default());
        old.note(OS, &os, "e1", on_day(20_000));
        old.rows(OS).for_each(|row| ids.restore(TableId::SHARED, &row));
        assert!(!ids.note(OS, &os, "e1", on_day(20_001)));
        ids.remove(Some(OS), &os);
        assert!(ids.note(TableId(2), &os, "e1", on_day(20_001)));
    }
}
