//! Connects the gateway to this edge.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tidegate_check::{SnapshotGuard, Stop};
use tidegate_distribution::{Guards, StopCode};
use tidegate_eligibility::{Request, Snapshot};
use tidegate_gateway::{
    CheckOutcome, DeviceToken, EventLogError, IngestCounts, MonitoringProof, Payload, PayloadUnavailable, PinnedSnapshot,
    SnapshotSource, Status,
};
use tidegate_model::{Catalog, Timestamp, TrustTable};
use tidegate_platform::freshness::Proof;
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::edge::v1::{RelayRequest, RelayResponse, ReportRequest};

use crate::shared::Shared;
use crate::snapshot_store::CompiledCatalog;

/// This edge as the gateway sees it.
pub(crate) struct Source(pub(crate) Arc<Shared>);

/// A catalog pinned for one check, with the proof of freshness read before it.
struct CatalogGuard<'a> {
    shared: &'a Shared,
    proof: Option<Proof>,
    compiled: Arc<CompiledCatalog>,
    guards: arc_swap::Guard<Arc<Guards>>,
}

impl SnapshotGuard for CatalogGuard<'_> {
    fn snapshot(&self) -> &Snapshot {
        &self.compiled.snapshot
    }

    fn trust(&self) -> &TrustTable {
        &self.guards.products
    }

    fn stopped(&self, release: Option<&str>, bundle: &str) -> Option<Stop> {
        let code = self.shared.snapshots.stopped(self.compiled.snapshot.stamp(), release, bundle)?;
        Some(match code {
            StopCode::Paused => Stop::Paused,
            StopCode::Withdrawn => Stop::Withdrawn,
        })
    }

    fn max_staleness(&self) -> Option<Duration> {
        Some(self.shared.freshness.max_staleness())
    }

    fn staleness(&self) -> Option<Duration> {
        self.shared.freshness.staleness(self.proof.as_ref()?)
    }

    fn monitoring_age(&self) -> Option<Duration> {
        self.shared.monitoring.age()
    }

    fn has_failed(&self, device: &str, target: &tidegate_check::Target<'_>) -> bool {
        let mut names = target.release.map(|id| id.as_str()).into_iter().chain([target.bundle.id.as_str()]);
        names.any(|software| self.shared.failures.contains(device, software))
    }
}

impl SnapshotSource for Source {
    fn current(&self) -> Option<PinnedSnapshot<'_>> {
        let shared = &*self.0;
        // Take the proof first, so that it is valid for the snapshot loaded after it.
        let proof = shared.freshness.proof();
        let compiled = shared.snapshots.load()?;
        Some(Box::new(CatalogGuard { shared, proof, compiled, guards: shared.guards.load() }))
    }

    fn decision_now(&self) -> Timestamp {
        Timestamp::from_millis(self.0.freshness.decision_wall_ms())
    }

    fn max_staleness(&self) -> Duration {
        self.0.freshness.max_staleness()
    }

    fn ensure_fresh(&self, bound: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // The caller checks staleness again.
            let _is_fresh = self.0.freshness.ensure_fresh(bound).await.is_ok();
        })
    }

    fn pending_proof(&self) -> Option<&MonitoringProof> {
        Some(&self.0.monitoring).filter(|proof| proof.is_pending())
    }

    fn record_sighting(
        &self,
        catalog: &Catalog,
        check: (&Request<'_>, Option<tidegate_model::Updater>),
        outcome: CheckOutcome<'_>,
        token: &DeviceToken,
        at: Timestamp,
    ) {
        self.0.reports.sightings.record(catalog, check, outcome, token, at);
    }

    fn record(&self, events: Vec<InstallEvent>, token: DeviceToken) -> BoxFuture<'_, Result<IngestCounts, EventLogError>> {
        self.0.failures.record(&events);
        let authorizations = vec![token.expose().to_owned(); events.len()];
        Box::pin(self.0.record(ReportRequest { events, authorizations, sightings: Vec::new() }))
    }

    fn relay(&self, request: &dyn Fn() -> RelayRequest) -> Option<BoxFuture<'_, Result<RelayResponse, EventLogError>>> {
        let request = request();
        Some(Box::pin(async move { self.0.reports.relay(&request).await }))
    }

    fn payload(&self, sha256: &str) -> BoxFuture<'_, Result<Option<Arc<dyn Payload>>, PayloadUnavailable>> {
        tidegate_process::open_payload(&self.0.payloads, sha256)
    }

    fn node(&self) -> &str {
        &self.0.config.name
    }

    fn is_ready(&self) -> bool {
        self.0.is_open()
    }

    fn unready_reason(&self) -> Option<String> {
        self.0.unready()
    }

    fn status(&self) -> Status {
        Status { alarms: self.0.alarms(), ..Status::default() }
    }
}
