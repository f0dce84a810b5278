//! How the rows of the evidence are laid out in the fleet store.
//!
//! A key is the kind of row, its table and its own key. This is a stored format, whose number is in `stored_state`.

use std::borrow::Cow;
use std::sync::Arc;

use prost::Message as _;
use tidegate_fleet::rows::Attempt;
use tidegate_fleet::tables::{
    Detail, Garbage, IdHash, IndexKey, OpenAttempt, Phase, Register, Seen, SeenFacts, TableId, UnstoredRow,
};
use tidegate_model::{DeviceKey, ReleaseId, Timestamp};
use tidegate_proto::storage::v1 as storage;

use crate::field_codec::{
    attempt_in, attempt_out, checks_in, checks_out, history_in, history_out, release_in, release_out, report_in, report_out,
};
use crate::row_cache::Caching;

/// Bytes of a key before the row's own.
const PREFIX_BYTES: usize = 1 + size_of::<u64>();

/// A kind of row, named by its value.
pub(crate) trait Row: Sized + 'static {
    type Key: Ord;
    /// The first byte of its keys. These ascend like the variants of [`UnstoredRow`].
    const KIND: u8;
    const CACHING: Caching = Caching::Always;

    fn key_bytes(key: &Self::Key) -> Cow<'_, [u8]>;
    fn decode_key(bytes: &[u8]) -> Option<Self::Key>;
    fn encode(&self) -> Vec<u8>;
    fn decode(bytes: &[u8]) -> Option<Self>;

    /// See [`Detail::Outline`].
    fn decode_outline(bytes: &[u8]) -> Option<Self> {
        Self::decode(bytes)
    }
}

/// The key of a row, and its value unless it was deleted.
pub(crate) fn encode(row: UnstoredRow<'_>) -> (Vec<u8>, Option<Vec<u8>>) {
    fn pair<R: Row>(table: TableId, key: &R::Key, value: Option<&R>) -> (Vec<u8>, Option<Vec<u8>>) {
        (key_of::<R>(table, Some(key)), value.map(R::encode))
    }
    match row {
        UnstoredRow::Id(table, id, day) => pair(table, id, day),
        UnstoredRow::Device(table, key, seen) => pair(table, key, seen),
        UnstoredRow::Attempt(table, key, attempt) => pair(table, key, attempt),
        UnstoredRow::Register(table, key, register) => pair(table, key, register),
        UnstoredRow::Index(table, key, value) => pair(table, key, value),
    }
}

pub(crate) fn is_garbage(garbage: &Garbage, key: &[u8], value: &[u8]) -> bool {
    let Some((&kind, rest)) = key.split_first() else { return false };
    let is_dropped = rest.first_chunk().is_some_and(|table| garbage.has_table(TableId(u64::from_be_bytes(*table))));
    is_dropped || (kind == u16::KIND && <u16 as Row>::decode(value).is_some_and(|day| garbage.has_day(day)))
}

/// Without `key`, the start of the table.
pub(crate) fn key_of<R: Row>(table: TableId, key: Option<&R::Key>) -> Vec<u8> {
    [&[R::KIND][..], &table.0.to_be_bytes(), &key.map(R::key_bytes).unwrap_or_default()].concat()
}

/// The inverse of [`encode`].
pub(crate) fn decode<R: Row>(key: &[u8], value: Option<&[u8]>, detail: Detail) -> Option<(R::Key, Option<R>)> {
    let decode = match detail {
        Detail::Full => R::decode,
        Detail::Outline => R::decode_outline,
    };
    Some((R::decode_key(&key[PREFIX_BYTES..])?, value.map_or(Some(None), |value| decode(value).map(Some))?))
}

impl Row for u16 {
    type Key = IdHash;
    const KIND: u8 = 0;
    const CACHING: Caching = Caching::Never;

    fn key_bytes(key: &IdHash) -> Cow<'_, [u8]> {
        key[..].into()
    }

    fn decode_key(bytes: &[u8]) -> Option<IdHash> {
        bytes.try_into().ok()
    }

    fn encode(&self) -> Vec<u8> {
        self.to_be_bytes().to_vec()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self::from_be_bytes)
    }
}

/// A device. Its packed facts follow this message.
#[derive(prost::Message)]
struct StoredDevice {
    #[prost(int64, tag = 1)]
    at_ms: i64,
    #[prost(string, tag = 2)]
    runs: String,
    #[prost(string, tag = 3)]
    offered: String,
    #[prost(int64, optional, tag = 4)]
    offered_at_ms: Option<i64>,
    #[prost(int64, optional, tag = 5)]
    crashed_at_ms: Option<i64>,
    #[prost(message, repeated, tag = 6)]
    open_attempts: Vec<StoredOpenAttempt>,
    #[prost(bool, tag = 7)]
    is_offer_open: bool,
    #[prost(message, optional, tag = 8)]
    checks: Option<storage::DeviceChecks>,
    #[prost(message, optional, tag = 9)]
    history: Option<storage::DeviceHistory>,
    #[prost(message, optional, tag = 10)]
    report: Option<storage::DeviceReport>,
}

/// The first fields of [`StoredDevice`].
#[derive(prost::Message)]
struct StoredOutline {
    #[prost(int64, tag = 1)]
    at_ms: i64,
    #[prost(string, tag = 2)]
    runs: String,
}

#[derive(prost::Message)]
struct StoredOpenAttempt {
    #[prost(string, tag = 1)]
    release: String,
    #[prost(uint64, tag = 2)]
    table: u64,
    #[prost(uint32, optional, tag = 3)]
    first_in: Option<u32>,
    #[prost(string, tag = 4)]
    before: String,
    #[prost(uint32, tag = 5)]
    phase: u32,
    #[prost(int64, optional, tag = 6)]
    reported_at_ms: Option<i64>,
    #[prost(bool, tag = 7)]
    is_deferred: bool,
    #[prost(bool, tag = 8)]
    has_rebooted: bool,
}

impl Row for Arc<Seen> {
    type Key = DeviceKey;
    const KIND: u8 = 1;

    fn key_bytes(key: &DeviceKey) -> Cow<'_, [u8]> {
        key.as_str().as_bytes().into()
    }

    fn decode_key(bytes: &[u8]) -> Option<DeviceKey> {
        DeviceKey::new(str::from_utf8(bytes).ok()?).ok()
    }

    fn encode(&self) -> Vec<u8> {
        let Seen {
            at,
            facts,
            report,
            is_report_outdated,
            runs,
            offered,
            offered_at,
            crashed_at,
            checks,
            history,
            open_attempts,
            is_offer_open,
        } = &**self;
        let open_out = |open: &OpenAttempt| StoredOpenAttempt {
            release: open.release.to_string(),
            table: open.table.0,
            first_in: open.first_in,
            before: release_out(open.before.as_ref()),
            phase: open.phase as u32,
            reported_at_ms: open.reported_at.map(Timestamp::as_millis),
            is_deferred: open.is_deferred,
            has_rebooted: open.has_rebooted,
        };
        let device = StoredDevice {
            at_ms: at.as_millis(),
            runs: release_out(runs.as_ref()),
            offered: release_out(offered.as_ref()),
            offered_at_ms: offered_at.map(Timestamp::as_millis),
            crashed_at_ms: crashed_at.map(Timestamp::as_millis),
            open_attempts: open_attempts.iter().map(open_out).collect(),
            is_offer_open: *is_offer_open,
            checks: checks.map(checks_out),
            history: history_out(history),
            report: report.as_ref().map(|report| report_out(report, *is_report_outdated)),
        };
        [&device.encode_length_delimited_to_vec()[..], facts.as_bytes()].concat()
    }

    fn decode(mut bytes: &[u8]) -> Option<Self> {
        let device = StoredDevice::decode_length_delimited(&mut bytes).ok()?;
        let open_in = |open: &StoredOpenAttempt| {
            Some(OpenAttempt {
                release: ReleaseId::new(&open.release).ok()?,
                table: TableId(open.table),
                first_in: open.first_in,
                before: release_in(&open.before).ok()?,
                phase: [Phase::Offered, Phase::Downloading, Phase::Installing].into_iter().find(|it| *it as u32 == open.phase)?,
                reported_at: open.reported_at_ms.map(Timestamp::from_millis),
                is_deferred: open.is_deferred,
                has_rebooted: open.has_rebooted,
            })
        };
        Some(Self::new(Seen {
            at: Timestamp::from_millis(device.at_ms),
            facts: SeenFacts::from_bytes(bytes),
            runs: release_in(&device.runs).ok()?,
            offered: release_in(&device.offered).ok()?,
            offered_at: device.offered_at_ms.map(Timestamp::from_millis),
            crashed_at: device.crashed_at_ms.map(Timestamp::from_millis),
            open_attempts: device.open_attempts.iter().map(open_in).collect::<Option<_>>()?,
            is_offer_open: device.is_offer_open,
            checks: device.checks.and_then(checks_in),
            history: history_in(device.history),
            is_report_outdated: device.report.as_ref().is_some_and(|report| report.is_outdated),
            report: device.report.map(|report| report_in(report).into()),
        }))
    }

    fn decode_outline(bytes: &[u8]) -> Option<Self> {
        let mut facts = bytes;
        let outline = StoredOutline::decode_length_delimited(&mut facts).ok()?;
        // Only its report names software that has no release.
        let Some(runs) = release_in(&outline.runs).ok()? else { return <Self as Row>::decode(bytes) };
        Some(Self::new(Seen {
            runs: Some(runs),
            ..Seen::new(Timestamp::from_millis(outline.at_ms), SeenFacts::from_bytes(facts))
        }))
    }
}

impl Row for Arc<Attempt> {
    type Key = DeviceKey;
    const KIND: u8 = 2;
    /// Every release has new keys, so even a small fleet would fill the cache with misses.
    const CACHING: Caching = Caching::IfFound;

    fn key_bytes(key: &DeviceKey) -> Cow<'_, [u8]> {
        Arc::<Seen>::key_bytes(key)
    }

    fn decode_key(bytes: &[u8]) -> Option<DeviceKey> {
        Arc::<Seen>::decode_key(bytes)
    }

    fn encode(&self) -> Vec<u8> {
        attempt_out(Attempt::clone(self)).encode_to_vec()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        attempt_in(storage::Attempt::decode(bytes).ok()?).ok().map(Self::new)
    }
}

impl Row for Register {
    type Key = String;
    const KIND: u8 = 3;

    fn key_bytes(key: &String) -> Cow<'_, [u8]> {
        key.as_bytes().into()
    }

    fn decode_key(bytes: &[u8]) -> Option<String> {
        String::from_utf8(bytes.to_vec()).ok()
    }

    fn encode(&self) -> Vec<u8> {
        [&self.revision.to_be_bytes()[..], &self.value].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        bytes.split_first_chunk().map(|(revision, value)| Self { revision: u64::from_be_bytes(*revision), value: value.into() })
    }
}

/// A row of the index.
impl Row for () {
    type Key = IndexKey;
    const KIND: u8 = 4;

    fn key_bytes((term, device): &IndexKey) -> Cow<'_, [u8]> {
        [&term.to_be_bytes()[..], device.as_str().as_bytes()].concat().into()
    }

    fn decode_key(bytes: &[u8]) -> Option<IndexKey> {
        let (term, device) = bytes.split_first_chunk()?;
        Some((u64::from_be_bytes(*term), Arc::<Seen>::decode_key(device)?))
    }

    fn encode(&self) -> Vec<u8> {
        Vec::new()
    }

    fn decode(_: &[u8]) -> Option<Self> {
        Some(())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_fleet::Report;

    use super::*;

    #[test]
    fn an_outline_has_the_time_the_facts_and_the_software() {
        for runs in [None, Some(ReleaseId::new("r1").unwrap())] {
            let report = Some(Arc::new(Report { version: "7.7".to_owned(), ..Report::default() }));
            let facts = SeenFacts::new([("model", "kelp")].into_iter(), ["lab"]);
            let offered = Some(ReleaseId::new("r2").unwrap());
            let seen = Arc::new(Seen { runs, report, offered, ..Seen::new(Timestamp::from_secs(5), facts) });
            let outline = Arc::<Seen>::decode_outline(&Row::encode(&seen)).unwrap();
            assert_eq!((outline.at, &outline.facts, outline.software()), (seen.at, &seen.facts, seen.software()));
        }
    }
}
