//! The gateway's interface to the node or edge that hosts it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tidegate_check::Held;
use tidegate_eligibility::Request;
use tidegate_model::{Invalid, Outcomes, ReleaseId, Timestamp};
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::edge::v1::ReportResponse;

use crate::admission::DeviceToken;
use crate::device_state::{Memory, Recall, RegisterWrite, Relayed};
use crate::payload::{Payload, PayloadUnavailable};
use crate::status::Status;

/// A snapshot pinned for one decision, with its proof of freshness.
// RENAME: PinnedSnapshot
pub type HeldSnapshot<'a> = Box<dyn Held + Send + Sync + 'a>;

/// The result of ingesting install events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
// RENAME: IngestCounts
pub struct TakenIn {
    /// Events that were new.
    pub accepted: u32,
    /// Events that were already ingested.
    pub duplicates: u32,
    /// Events that an edge has stored durably and will forward.
    pub queued: u32,
    /// Events that [`admit`](crate::admission::admit) rejected.
    pub discarded: u32,
}

impl From<TakenIn> for ReportResponse {
    fn from(TakenIn { accepted, duplicates, queued, discarded }: TakenIn) -> Self {
        Self { accepted, duplicates, queued, discarded }
    }
}

/// Why install events were not ingested. Retries are deduplicated.
#[derive(Clone, Debug, PartialEq, Eq)]
// RENAME: EventLogError
pub enum EventsRefused {
    /// An event is invalid; none was stored.
    Invalid {
        /// The field, with the index of the event.
        field: String,
        /// The rule.
        rule: String,
    },
    /// Too many events are in flight.
    Busy,
    /// The event log is unavailable.
    Unavailable,
    /// This process does not accept events.
    // RENAME: Unsupported
    NotTaken,
}

impl From<Invalid> for EventsRefused {
    fn from(invalid: Invalid) -> Self {
        Self::Invalid { field: invalid.field, rule: invalid.rule }
    }
}

/// Supplies snapshots and their age. The server implements it over its applied state, an edge over what it follows.
///
/// A check calls [`current`](Self::current) and [`decision_now`](Self::decision_now), decides, and only **then** reads the
/// snapshot's age. A stall in between makes the response look older, never fresher.
pub trait SnapshotSource: Send + Sync + 'static {
    /// The newest snapshot; `None` before there is one (`NOT_READY`). The proof of age must be taken **before** the snapshot is
    /// loaded, so that the snapshot covers the proof.
    fn current(&self) -> Option<HeldSnapshot<'_>>;

    /// The time to decide at: the smaller of the local wall clock and the bound that the last probe gave.
    fn decision_now(&self) -> Timestamp;

    /// The process's staleness bound, which a product may tighten.
    fn max_staleness(&self) -> Duration;

    /// Tries to make the current snapshot at most `bound` old, by a probe that all callers share. Returns after 200 ms
    /// at the latest, whether or not it worked; at once when it is known not to work.
    fn ensure_fresh(&self, bound: Duration) -> BoxFuture<'_, ()>;

    /// Records a sighting, once per check and after the decision. Must not block; may drop it.
    // RENAME: record_sighting
    fn seen(&self, _request: &Request<'_>, _offered: Option<&str>, _token: &DeviceToken) {}

    /// Install outcomes of a release, by the stage in which each attempt began. Empty on edges.
    fn outcomes(&self, _release: &ReleaseId) -> BTreeMap<Option<u32>, Outcomes> {
        BTreeMap::new()
    }

    /// Ingests install events, and returns once they are durable.
    fn record(&self, _events: Vec<InstallEvent>, _token: DeviceToken) -> BoxFuture<'_, Result<TakenIn, EventsRefused>> {
        Box::pin(std::future::ready(Err(EventsRefused::NotTaken)))
    }

    /// Reads per-device state; `None` if it is unavailable, as on edges.
    // RENAME: device_state
    fn memory(&self, _recall: Recall) -> BoxFuture<'_, Option<Box<dyn Memory>>> {
        Box::pin(std::future::ready(None))
    }

    /// Compare-and-set; false on a conflict.
    fn write_register(&self, _write: RegisterWrite) -> BoxFuture<'_, Result<bool, EventsRefused>> {
        Box::pin(std::future::ready(Err(EventsRefused::NotTaken)))
    }

    /// Relays a stateful request to a node; `None` if this process is one.
    fn relay(&self, _request: Relayed) -> Option<BoxFuture<'_, Result<Relayed, EventsRefused>>> {
        None
    }

    /// Opens a hosted file; `None` if it does not exist. The caller has checked that it may be downloaded.
    fn payload(&self, _sha256: &str) -> BoxFuture<'_, Result<Option<Arc<dyn Payload>>, PayloadUnavailable>> {
        Box::pin(std::future::ready(Ok(None)))
    }

    /// The node name in responses.
    fn node(&self) -> &str;

    /// False while the process starts or drains, or after it has diverged. Staleness is checked separately.
    fn is_ready(&self) -> bool;

    /// Why the process is not ready, if there is a known reason.
    // RENAME: unready_reason
    fn unready(&self) -> Option<String> {
        None
    }

    /// The cluster as the dashboard shows it. Called at most once per second, not per check; may not block.
    fn status(&self) -> Status;
}
