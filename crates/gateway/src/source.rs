//! The gateway's interface to the node or edge that hosts it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tidegate_check::SnapshotGuard;
use tidegate_eligibility::Request;
use tidegate_model::{Catalog, Invalid, Outcomes, PublicKey, ReleaseId, Timestamp};
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::edge::v1::{RelayRequest, RelayResponse, ReportResponse};

use crate::admission::DeviceToken;
use crate::device_state::{DeviceStateView, ReadConsistency, RegisterWrite};
use crate::monitoring_proof::MonitoringProof;
use crate::payload::{Payload, PayloadUnavailable};
use crate::sightings::CheckOutcome;
use crate::status::Status;

/// A snapshot pinned for one decision, with its proof of freshness.
pub type PinnedSnapshot<'a> = Box<dyn SnapshotGuard + Send + Sync + 'a>;

/// The result of ingesting install events: how many were new, duplicates, queued by an edge, or discarded by
/// [`admit`](crate::admission::admit).
pub type IngestCounts = ReportResponse;

/// Why install events were not ingested. Retries are deduplicated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EventLogError {
    /// An event is invalid; none was stored.
    Invalid {
        /// The field, with the index of the event.
        field: String,
        /// The rule.
        rule: String,
    },
    /// Too many events are in flight.
    Busy,
    /// A product has no room for them.
    QuotaFull {
        /// Its id.
        product: String,
    },
    /// The event log is unavailable.
    Unavailable,
    /// This process does not accept events.
    Unsupported,
}

impl From<Invalid> for EventLogError {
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
    fn current(&self) -> Option<PinnedSnapshot<'_>>;

    /// The time to decide at: the smaller of the local wall clock and the bound that the last probe gave.
    fn decision_now(&self) -> Timestamp;

    /// The process's staleness bound, which a product may tighten.
    fn max_staleness(&self) -> Duration;

    /// Tries to make the current snapshot at most `bound` old, by a probe that all callers share. Returns within 200 ms whether
    /// or not the probe succeeds, and immediately if it is known to fail.
    fn ensure_fresh(&self, bound: Duration) -> BoxFuture<'_, ()>;

    /// The first proof of monitoring, if the process has just started and expects it soon. Waiting for it keeps an ordinary restart
    /// from withholding rollouts.
    fn pending_proof(&self) -> Option<&MonitoringProof> {
        None
    }

    /// Records a sighting, once per check and after the decision, which was made on `catalog` at `at`. Must not block.
    fn record_sighting(
        &self,
        _catalog: &Catalog,
        _check: (&Request<'_>, Option<tidegate_model::Updater>),
        _outcome: CheckOutcome<'_>,
        _: &DeviceToken,
        _at: Timestamp,
    ) {
    }

    /// Install outcomes of a release, by the stage in which each attempt began. Empty on edges.
    fn outcomes(&self, _release: &ReleaseId) -> BTreeMap<Option<u32>, Outcomes> {
        BTreeMap::new()
    }

    /// Ingests install events, and returns once they are durable.
    fn record(&self, _events: Vec<InstallEvent>, _token: DeviceToken) -> BoxFuture<'_, Result<IngestCounts, EventLogError>> {
        Box::pin(std::future::ready(Err(EventLogError::Unsupported)))
    }

    /// Reads per-device state; `None` if it is unavailable, as on edges.
    fn device_state(&self, _consistency: ReadConsistency) -> BoxFuture<'_, Option<Box<dyn DeviceStateView>>> {
        Box::pin(std::future::ready(None))
    }

    /// Compare-and-set; false on a conflict.
    fn write_register(&self, _write: RegisterWrite) -> BoxFuture<'_, Result<bool, EventLogError>> {
        Box::pin(std::future::ready(Err(EventLogError::Unsupported)))
    }

    /// Relays a stateful request to a node; `None` if this process is one, which saves building the request.
    fn relay(&self, _request: &dyn Fn() -> RelayRequest) -> Option<BoxFuture<'_, Result<RelayResponse, EventLogError>>> {
        None
    }

    /// Opens a hosted file; `None` if it does not exist. The caller has checked that it may be downloaded.
    fn payload(&self, _sha256: &str) -> BoxFuture<'_, Result<Option<Arc<dyn Payload>>, PayloadUnavailable>> {
        Box::pin(std::future::ready(Ok(None)))
    }

    /// Signs with a node's key that is one of `keys`. Edges cannot.
    fn sign(&self, _keys: Vec<PublicKey>, _message: String) -> BoxFuture<'_, Option<(PublicKey, bytes::Bytes)>> {
        Box::pin(std::future::ready(None))
    }

    /// Adds the nodes' current key to the issuers of a product, and returns it. Edges cannot.
    fn become_issuer(&self, _product: String) -> BoxFuture<'_, Option<PublicKey>> {
        Box::pin(std::future::ready(None))
    }

    /// The device addresses of the members; empty on an edge.
    fn device_addresses(&self) -> Vec<String> {
        Vec::new()
    }

    /// The node name in responses.
    fn node(&self) -> &str;

    /// False while the process starts or drains, or after it has diverged. Staleness is checked separately.
    fn is_ready(&self) -> bool;

    /// Why the process is not ready, if there is a known reason.
    fn unready_reason(&self) -> Option<String> {
        None
    }

    /// The cluster as the dashboard shows it. Called at most once per second, not per check; may not block.
    fn status(&self) -> Status;
}
