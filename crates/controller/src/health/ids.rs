//! Event ids, retained for deduplication.
//!
//! An entry is a 14-byte hash of product and id, plus the day. 10^7 ids take about 250 MB, with a collision probability of
//! 10^-19.

use std::ops::Bound;

use imbl::OrdMap;
use tidegate_model::{Digest, ProductId, Timestamp};

use crate::limits::{EVENT_ID_DAYS, EVENT_IDS_SWEPT};

const HASH_BYTES: usize = 14;
const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

type Hash = [u8; HASH_BYTES];

/// Ids with their day of ingestion. They are scoped to a product, not to a device.
#[derive(Clone, Debug, Default)]
pub(super) struct SeenIds {
    days: OrdMap<Hash, u16>,
    /// Cursor of the expiry sweep.
    swept: Hash,
}

/// Days since 1970, clamped.
fn day_of(at: Timestamp) -> u16 {
    u16::try_from(at.as_millis().max(0) / DAY_MS).unwrap_or(u16::MAX)
}

fn hash(product: &ProductId, event_id: &str) -> Hash {
    let name = [product.as_str().as_bytes(), &[0], event_id.as_bytes()].concat();
    let digest = Digest::of("event id", &name);
    digest.0.first_chunk().copied().expect("a digest is longer")
}

fn is_remembered(ingested: u16, today: u16) -> bool {
    today.saturating_sub(ingested) <= EVENT_ID_DAYS
}

impl SeenIds {
    pub(super) fn len(&self) -> usize {
        self.days.len()
    }

    /// Records an id; false if it is a duplicate within the retention period.
    pub(super) fn note(&mut self, product: &ProductId, event_id: &str, at: Timestamp) -> bool {
        let (hash, today) = (hash(product, event_id), day_of(at));
        if self.days.get(&hash).is_some_and(|day| is_remembered(*day, today)) {
            return false;
        }
        self.days.insert(hash, today);
        self.sweep(at, EVENT_IDS_SWEPT);
        true
    }

    /// Scans the next `count` ids and removes expired ones. An expired id is ignored even before it is removed.
    pub(super) fn sweep(&mut self, at: Timestamp, count: usize) {
        let today = day_of(at);
        let ahead = self.days.range((Bound::Excluded(self.swept), Bound::Unbounded));
        let scanned: Vec<(Hash, u16)> = ahead.take(count).map(|(hash, day)| (*hash, *day)).collect();
        self.swept = scanned.last().map_or([0; HASH_BYTES], |(hash, _)| *hash);
        for (hash, _) in scanned.iter().filter(|(_, day)| !is_remembered(*day, today)) {
            self.days.remove(hash);
        }
    }

    /// All of them as 16 bytes each: hash and day.
    pub(super) fn rows(&self) -> impl Iterator<Item = [u8; HASH_BYTES + 2]> {
        self.days.iter().map(|(hash, day)| {
            let mut row = [0; HASH_BYTES + 2];
            row[..HASH_BYTES].copy_from_slice(hash);
            row[HASH_BYTES..].copy_from_slice(&day.to_be_bytes());
            row
        })
    }

    pub(super) fn restore(&mut self, row: &[u8; HASH_BYTES + 2]) {
        let (hash, day) = row.split_first_chunk::<HASH_BYTES>().expect("a row is longer");
        let day = day.first_chunk().copied().expect("two bytes are left");
        self.days.insert(*hash, u16::from_be_bytes(day));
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
    fn expired_ids_are_removed_faster_than_new_ones_arrive() {
        let os = ProductId::new("os").unwrap();
        let mut ids = SeenIds::default();
        (0..10_000).for_each(|number| assert!(ids.note(&os, &format!("old {number}"), on_day(20_000))));
        (0..10_000).for_each(|number| assert!(ids.note(&os, &format!("new {number}"), on_day(20_100))));
        assert!(ids.len() <= 10_000 + EVENT_IDS_SWEPT, "{} are left", ids.len());
    }

    #[test]
    fn expired_ids_are_removed_without_new_events() {
        let os = ProductId::new("os").unwrap();
        let mut ids = SeenIds::default();
        (0..1_000).for_each(|number| assert!(ids.note(&os, &format!("old {number}"), on_day(20_000))));
        (0..10).for_each(|_| ids.sweep(on_day(20_030), 300));
        assert_eq!(ids.len(), 1_000, "all of them may still be repeated");
        (0..5).for_each(|_| ids.sweep(on_day(20_031), 300));
        assert_eq!(ids.len(), 0);
    }
}
