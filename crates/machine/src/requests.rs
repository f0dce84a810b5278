//! The request table, which deduplicates retries by storing responses.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use imbl::OrdMap;
use tidegate_model::{Digest, Principal, RequestId, Span, Timestamp};

use crate::limits;
use crate::outcome::Outcome;
use crate::rejection::Rejection;

/// The idempotency key of a request.
pub type RequestKey = (Principal, RequestId);

/// A stored response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestRecord {
    /// Digest of the command; another one under the same id is `REQUEST_ID_REUSED`.
    pub digest: Digest,
    /// Log index of its entry.
    pub index: u64,
    /// Log time of that entry.
    pub at: Timestamp,
    /// The response.
    pub result: Result<Outcome, Rejection>,
}

/// An entry of the request table.
pub type RequestEntry = (RequestKey, RequestRecord);

/// The responses of the last [`limits::REQUEST_AGE`] of log time, or as many as fit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestTable {
    /// By log index. Log time never goes back, so index order is age order.
    by_index: OrdMap<u64, Arc<RequestEntry>>,
    // Invariant: maps (key hash, collision number) to each log index. Collision numbers are dense from 0, oldest first. Integer
    // keys avoid the cache misses of string keys, which cost more than executing a command.
    by_hash: OrdMap<(u64, u32), u64>,
    /// Entries that are counted but not held; see [`RequestTable::counted`].
    counted: usize,
}

/// The hash is never stored and affects no visible order, so it need not be stable.
fn hash_of(principal: &Principal, request_id: &RequestId) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one((principal.as_str(), request_id.as_str()))
}

impl RequestTable {
    /// A table with the same length but no entries.
    pub(crate) fn counted(&self) -> Self {
        Self { counted: self.len(), ..Self::default() }
    }

    /// Number of stored responses.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_index.len() + self.counted
    }

    /// True if nothing is remembered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The stored response to a request.
    #[must_use]
    pub fn get(&self, principal: &Principal, request_id: &RequestId) -> Option<&RequestRecord> {
        self.find(hash_of(principal, request_id), |key| key.0 == *principal && key.1 == *request_id)
    }

    fn find(&self, hash: u64, is_match: impl Fn(&RequestKey) -> bool) -> Option<&RequestRecord> {
        self.of_hash(hash).find_map(|index| {
            let (key, record) = self.by_index.get(&index)?.as_ref();
            is_match(key).then_some(record)
        })
    }

    /// Log indexes of the entries with this key hash.
    fn of_hash(&self, hash: u64) -> impl Iterator<Item = u64> {
        (0..).map_while(move |number| self.by_hash.get(&(hash, number)).copied())
    }

    /// All entries, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<RequestEntry>> {
        self.by_index.values()
    }

    /// True if another response can be stored. `is_stop` is only asked when nothing but the reserve is left.
    pub(crate) fn has_capacity(&self, is_stop: impl FnOnce() -> bool) -> bool {
        self.len() < limits::REQUESTS_MAX || self.len() < limits::REQUESTS_MAX + limits::REQUESTS_RESERVE && is_stop()
    }

    /// Returns false, and stores nothing, if the key or index exists.
    pub(crate) fn insert(&mut self, response: Arc<RequestEntry>) -> bool {
        let (key, record) = response.as_ref();
        let (hash, index) = (hash_of(&key.0, &key.1), record.index);
        if self.by_index.contains_key(&index) {
            return false;
        }
        let mut taken = 0;
        for other in self.of_hash(hash) {
            if self.by_index.get(&other).is_some_and(|other| other.0 == *key) {
                return false;
            }
            taken += 1;
        }
        self.by_hash.insert((hash, taken), index);
        self.by_index.insert(index, response);
        true
    }

    /// Evicts a bounded number of expired entries, oldest first. They expire after `age_when_full` if the table is full.
    pub(crate) fn evict_expired(&mut self, now: Timestamp, age_when_full: Span) {
        for _ in 0..limits::REQUESTS_EVICTED_PER_ENTRY {
            let Some((index, oldest)) = self.by_index.get_min() else { return };
            let (key, record) = oldest.as_ref();
            let age = if self.len() >= limits::REQUESTS_MAX { age_when_full } else { limits::REQUEST_AGE };
            if record.at.plus(age) >= now {
                return;
            }
            let (index, hash) = (*index, hash_of(&key.0, &key.1));
            self.by_index.remove(&index);
            self.remove_hash(hash, index);
        }
    }

    /// Removes a hash index entry and renumbers later collisions.
    fn remove_hash(&mut self, hash: u64, index: u64) {
        let from_it: Vec<(u32, u64)> = (0..).zip(self.of_hash(hash)).skip_while(|(_, found)| *found != index).collect();
        for ((number, _), (_, next)) in from_it.iter().zip(from_it.iter().skip(1)) {
            self.by_hash.insert((hash, *number), *next);
        }
        if let Some((last, _)) = from_it.last() {
            self.by_hash.remove(&(hash, *last));
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn insert(table: &mut RequestTable, number: u64, secs: i64) -> bool {
        let key = (Principal::new("ops").unwrap(), RequestId::new(&format!("q{number}")).unwrap());
        let outcome = Outcome { config_version: number, objects: Vec::new(), warnings: Vec::new() };
        let at = Timestamp::from_secs(secs);
        let record = RequestRecord { digest: Digest([0; 32]), index: number, at, result: Ok(outcome) };
        table.insert(Arc::new((key, record)))
    }

    #[test]
    fn a_full_table_still_takes_emergency_stops() {
        let accepts =
            |counted| [false, true].map(|is_stop| RequestTable { counted, ..RequestTable::default() }.has_capacity(|| is_stop));
        assert_eq!(accepts(limits::REQUESTS_MAX - 1), [true, true]);
        assert_eq!(accepts(limits::REQUESTS_MAX), [false, true]);
        assert_eq!(accepts(limits::REQUESTS_MAX + limits::REQUESTS_RESERVE), [false, false]);
    }

    #[test]
    fn a_full_table_makes_room_as_soon_as_no_retry_can_come() {
        let mut table = RequestTable { counted: limits::REQUESTS_MAX - 2, ..RequestTable::default() };
        assert!(insert(&mut table, 1, 0) && insert(&mut table, 2, 0));
        for (secs, has_capacity) in [(15 * 60, false), (15 * 60 + 1, true)] {
            table.evict_expired(Timestamp::from_secs(secs), limits::REQUEST_AGE_MIN);
            assert_eq!(table.has_capacity(|| false), has_capacity);
        }
        assert_eq!(table.iter().map(|response| response.1.index).collect::<Vec<_>>(), [2], "only as much as is needed");
    }

    #[test]
    fn expired_responses_are_evicted_incrementally() {
        let mut table = RequestTable::default();
        let many = limits::REQUESTS_EVICTED_PER_ENTRY as u64 + 3;
        for number in 0..many {
            assert!(insert(&mut table, number, 100));
        }
        assert!(insert(&mut table, many, 200));
        assert!(!insert(&mut table, many, 200), "a key is taken once");
        let day = 86_400;
        table.evict_expired(Timestamp::from_secs(100 + day), limits::REQUEST_AGE_MIN);
        assert_eq!(table.len() as u64, many + 1, "exactly a day is not more than a day");
        table.evict_expired(Timestamp::from_secs(101 + day), limits::REQUEST_AGE_MIN);
        assert_eq!(table.len(), 4);
        table.evict_expired(Timestamp::from_secs(101 + day), limits::REQUEST_AGE_MIN);
        table.evict_expired(Timestamp::from_secs(101 + day), limits::REQUEST_AGE_MIN);
        assert_eq!(table.iter().map(|response| response.1.index).collect::<Vec<_>>(), [many]);
    }

    #[test]
    fn colliding_keys_are_distinguished() {
        let mut table = RequestTable::default();
        (1..=3).for_each(|number| assert!(insert(&mut table, number, 100)));
        // As if all of them had the hash of the first.
        let one = hash_of(&Principal::new("ops").unwrap(), &RequestId::new("q1").unwrap());
        table.by_hash = (0..).zip(1..=3_u64).map(|(number, index)| ((one, number), index)).collect();
        let found = |table: &RequestTable, number: u64| {
            let key = (Principal::new("ops").unwrap(), RequestId::new(&format!("q{number}")).unwrap());
            table.find(one, |known| *known == key).map(|record| record.index)
        };
        assert_eq!([1, 2, 3, 4].map(|number| found(&table, number)), [Some(1), Some(2), Some(3), None]);
        assert!(table.get(&Principal::new("dev").unwrap(), &RequestId::new("q1").unwrap()).is_none());
        // Whichever goes, the others are found, and their numbers have no hole.
        for (gone, left) in [(1, [None, Some(2), Some(3)]), (2, [Some(1), None, Some(3)]), (3, [Some(1), Some(2), None])] {
            let mut table = table.clone();
            table.remove_hash(one, gone);
            assert_eq!([1, 2, 3].map(|number| found(&table, number)), left);
            assert_eq!(table.by_hash.keys().map(|(_, number)| *number).collect::<Vec<_>>(), [0, 1]);
        }
    }

    #[test]
    fn both_indexes_hold_the_same_entries() {
        let mut table = RequestTable::default();
        for number in 0..500 {
            assert!(insert(&mut table, number, i64::try_from(number).unwrap() * 400));
            table.evict_expired(Timestamp::from_secs(i64::try_from(number).unwrap() * 400), limits::REQUEST_AGE_MIN);
            assert_eq!(table.by_hash.len(), table.by_index.len());
            for response in table.iter() {
                let (key, record) = response.as_ref();
                assert_eq!(table.get(&key.0, &key.1), Some(record));
            }
        }
        assert_eq!(table.len(), 217, "a day of one answer in 400 s, both ends included");
    }
}
