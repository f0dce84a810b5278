//! How the rows of the evidence are laid out in the scratch store.
//!
//! A key is the kind of row, its table and its own key. Values reuse the messages of a snapshot, without the fields in the key. The
//! store is rebuilt at each start, so this layout can change freely.

use std::io;
use std::sync::Arc;

use prost::Message as _;
use tidegate_controller::health::rows::Trial;
use tidegate_controller::health::tables::{Garbage, IdHash, Seen, SeenFacts, StoredTables, TableId, UnstoredRow};
use tidegate_model::{DeviceKey, Timestamp};
use tidegate_proto::storage::v1 as storage;
use tidegate_store::ScratchView;

use crate::availability::RunFault;
use crate::codec::{release_in, release_out, trial_in, trial_out};

/// Bytes of a key before the row's own.
const PREFIX_BYTES: usize = 1 + size_of::<u64>();

/// One version of the stored rows.
pub(crate) struct StoredRows {
    pub(crate) view: ScratchView,
    /// Raised when a read fails. The event log then restarts, which rebuilds the store.
    pub(crate) fault: Arc<RunFault>,
}

/// A kind of row, named by its value.
trait Row: Sized {
    type Key;
    /// The first byte of its keys. These ascend like the variants of [`UnstoredRow`].
    const KIND: u8;

    fn key_bytes(key: &Self::Key) -> &[u8];
    fn decode_key(bytes: &[u8]) -> Option<Self::Key>;
    fn decode(bytes: &[u8]) -> Option<Self>;
}

/// The key and value of a row.
pub(crate) fn encode(row: UnstoredRow<'_>) -> (Vec<u8>, Vec<u8>) {
    match row {
        UnstoredRow::Id(table, id, day) => (key_of::<u16>(table, Some(id)), day.to_be_bytes().to_vec()),
        UnstoredRow::Device(table, key, seen) => (key_of::<Arc<Seen>>(table, Some(key)), encode_device(seen)),
        UnstoredRow::Attempt(table, key, trial) => {
            (key_of::<Arc<Trial>>(table, Some(key)), trial_out(trial.clone()).encode_to_vec())
        }
    }
}

pub(crate) fn is_garbage(garbage: &Garbage, key: &[u8], value: &[u8]) -> bool {
    match key.split_first() {
        Some((&u16::KIND, _)) => u16::decode(value).is_some_and(|day| garbage.has_day(day)),
        Some((_, rest)) => rest.first_chunk().is_some_and(|table| garbage.has_table(TableId(u64::from_be_bytes(*table)))),
        None => false,
    }
}

/// Without `key`, the start of the table.
fn key_of<R: Row>(table: TableId, key: Option<&R::Key>) -> Vec<u8> {
    [&[R::KIND][..], &table.0.to_be_bytes(), key.map_or(&[], R::key_bytes)].concat()
}

impl StoredRows {
    /// Stops the event log unless a row was read and decoded.
    fn check<T>(&self, row: io::Result<Option<T>>) -> Option<T> {
        let row = row.and_then(|row| row.ok_or_else(|| io::Error::other("a row cannot be decoded")));
        row.inspect_err(|error| self.fault.raise(format!("cannot read the fleet store: {error}"))).ok()
    }
}

macro_rules! stored_tables {
    ($key:ty => $row:ty) => {
        impl StoredTables<$key, $row> for StoredRows {
            fn get(&self, table: TableId, key: &$key) -> Option<$row> {
                let value = self.view.get(&key_of::<$row>(table, Some(key))).transpose()?;
                self.check(value.map(|value| <$row>::decode(value.as_ref())))
            }

            fn range(&self, table: TableId, first: Option<&$key>) -> Box<dyn Iterator<Item = ($key, $row)> + '_> {
                let rows = self.view.range(key_of::<$row>(table, first), key_of::<$row>(TableId(table.0 + 1), None));
                let decode = |key: &[u8], value: &[u8]| <$row>::decode_key(&key[PREFIX_BYTES..]).zip(<$row>::decode(value));
                Box::new(rows.map_while(move |row| self.check(row.map(|[key, value]| decode(key.as_ref(), value.as_ref())))))
            }

            fn is_intact(&self) -> bool {
                !self.fault.is_raised()
            }
        }
    };
}

stored_tables!(IdHash => u16);
stored_tables!(DeviceKey => Arc<Seen>);
stored_tables!(DeviceKey => Arc<Trial>);

impl Row for u16 {
    type Key = IdHash;
    const KIND: u8 = 0;

    fn key_bytes(key: &IdHash) -> &[u8] {
        key
    }

    fn decode_key(bytes: &[u8]) -> Option<IdHash> {
        bytes.try_into().ok()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self::from_be_bytes)
    }
}

impl Row for Arc<Seen> {
    type Key = DeviceKey;
    const KIND: u8 = 1;

    fn key_bytes(key: &DeviceKey) -> &[u8] {
        key.as_str().as_bytes()
    }

    fn decode_key(bytes: &[u8]) -> Option<DeviceKey> {
        DeviceKey::new(str::from_utf8(bytes).ok()?).ok()
    }

    fn decode(mut bytes: &[u8]) -> Option<Self> {
        let device = storage::SeenDevice::decode_length_delimited(&mut bytes).ok()?;
        Some(Self::new(Seen {
            at: Timestamp::from_millis(device.at_ms),
            facts: SeenFacts::from_bytes(bytes),
            runs: release_in(&device.runs).ok()?,
            offered: release_in(&device.offered).ok()?,
            offered_at: device.offered_at_ms.map(Timestamp::from_millis),
            crashed_at: device.crashed_at_ms.map(Timestamp::from_millis),
        }))
    }
}

impl Row for Arc<Trial> {
    type Key = DeviceKey;
    const KIND: u8 = 2;

    fn key_bytes(key: &DeviceKey) -> &[u8] {
        Arc::<Seen>::key_bytes(key)
    }

    fn decode_key(bytes: &[u8]) -> Option<DeviceKey> {
        Arc::<Seen>::decode_key(bytes)
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        trial_in(storage::Attempt::decode(bytes).ok()?).ok().map(Self::new)
    }
}

/// The packed facts follow the message.
fn encode_device(seen: &Seen) -> Vec<u8> {
    let Seen { at, facts, runs, offered, offered_at, crashed_at } = seen;
    let device = storage::SeenDevice {
        at_ms: at.as_millis(),
        runs: release_out(runs.as_ref()),
        offered: release_out(offered.as_ref()),
        offered_at_ms: offered_at.map(Timestamp::as_millis),
        crashed_at_ms: crashed_at.map(Timestamp::as_millis),
        ..storage::SeenDevice::default()
    };
    [&device.encode_length_delimited_to_vec()[..], facts.as_bytes()].concat()
}
