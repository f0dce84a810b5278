//! Event ids, retained for deduplication.
//!
//! An entry is a 14-byte hash of product and id, plus the day. Among 10^8 ids, the probability of a collision is 10^-18.

use imbl::OrdMap;
use tidegate_model::{Digest, ProductId, Timestamp};

use super::layered::{Layered, TableId};
use crate::limits::EVENT_ID_DAYS;

const HASH_BYTES: usize = 14;
const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

/// All ids are in one table.
const TABLE: TableId = TableId(0);

/// The hash of a product and an event id.
pub type IdHash = [u8; HASH_BYTES];

/// Ids with their day of ingestion. They are scoped to a product, not to a device.
#[derive(Clone, Debug, Default)]
pub(super) struct SeenIds {
    /// It may contain expired ids.
    pub(super) days: Layered<IdHash, u16>,
    /// The number of ids of each day.
    counts: OrdMap<u16, usize>,
    today: u16,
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
    /// The number of ids that have not expired.
    pub(super) fn len(&self) -> usize {
        self.counts.range(self.first_live_day()..).map(|(_, count)| count).sum()
    }

    pub(super) fn first_live_day(&self) -> u16 {
        self.today.saturating_sub(EVENT_ID_DAYS)
    }

    /// Records an id; false if it is a duplicate within the retention period.
    pub(super) fn note(&mut self, product: &ProductId, event_id: &str, at: Timestamp) -> bool {
        self.advance(at);
        let hash = hash(product, event_id);
        let is_new = self.days.get(TABLE, &hash).is_none_or(|day| day < self.first_live_day());
        if is_new {
            self.insert(hash, self.today);
        }
        is_new
    }

    /// Expires the ids that are too old at `at`.
    pub(super) fn advance(&mut self, at: Timestamp) {
        self.today = self.today.max(day_of(at));
        let first = self.first_live_day();
        if self.counts.get_min().is_some_and(|(oldest, _)| *oldest < first) {
            self.counts = self.counts.range(first..).map(|(day, count)| (*day, *count)).collect();
            self.days.retain(TABLE, |day| *day >= first);
        }
    }

    fn insert(&mut self, hash: IdHash, day: u16) {
        self.days.insert(TABLE, hash, day);
        *self.counts.entry(day).or_default() += 1;
    }

    /// Those that have not expired, as 16 bytes each: hash and day.
    pub(super) fn rows(&self) -> impl Iterator<Item = [u8; HASH_BYTES + 2]> {
        self.days.range(TABLE, None).filter(|(_, day)| *day >= self.first_live_day()).map(|(hash, day)| {
            let mut row = [0; HASH_BYTES + 2];
            row[..HASH_BYTES].copy_from_slice(&hash);
            row[HASH_BYTES..].copy_from_slice(&day.to_be_bytes());
            row
        })
    }

    pub(super) fn restore(&mut self, row: &[u8; HASH_BYTES + 2]) {
        let (hash, day) = row.split_first_chunk::<HASH_BYTES>().expect("a row is longer");
        let day = u16::from_be_bytes(day.first_chunk().copied().expect("two bytes are left"));
        self.today = self.today.max(day);
        self.insert(*hash, day);
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn on_day(day: i64) -> Timestamp {
        Timestamp::from_millis(day * DAY_MS + 7)
    }

    #[test]
    fn an_id_counts_once_in_thirty_days_and_within_its_product() {
        let (os, app) = (ProductId::new("os").unwrap(), ProductId::new("app").unwrap());
        let mut ids = SeenIds::default();
        assert!(ids.note(&os, "e1", on_day(20_000)));
        assert!(ids.note(&app, "e1", on_day(20_000)));
        assert!(!ids.note(&os, "e1", on_day(20_030)));
        assert!(ids.note(&os, "e1", on_day(20_031)), "whoever repeats it later counts again");
        assert!(!ids.note(&os, "e1", on_day(20_032)), "and once from then on");
    }

    #[test]
    fn expired_ids_are_not_counted_or_listed_and_take_no_memory() {
        let os = ProductId::new("os").unwrap();
        let mut ids = SeenIds::default();
        (0..1_000).for_each(|number| assert!(ids.note(&os, &format!("e{number}"), on_day(20_000 + number / 750))));
        let all_bytes = ids.days.unstored_bytes();
        for (day, left) in [(20_030, 1_000), (20_031, 250), (20_032, 0)] {
            ids.advance(on_day(day));
            assert_eq!((ids.len(), ids.rows().count(), ids.days.unstored_bytes()), (left, left, all_bytes * left / 1_000));
        }
    }
}
