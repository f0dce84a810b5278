//! Serves downstream edges.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use tidegate_distribution::{Batch, FollowError, Guards, Origin, ReportError, Scope, StampedCatalog, Stop, with_full_quota};
use tidegate_gateway::EventLogError;
use tidegate_model::Timestamp;
use tidegate_pieces::Unavailable;
use tidegate_platform::Spawner;
use tidegate_proto::edge::v1::{
    FetchPieceListRequest, FetchPieceListResponse, FetchPieceRequest, FetchPieceResponse, RelayRequest, RelayResponse,
    ReportRequest, ReportResponse,
};
use tidegate_store::ContentId;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tonic::Status;

use crate::limits::PIECE_PART_BYTES;
use crate::shared::Shared;

/// This edge as an [`Origin`].
pub(crate) struct EdgeOrigin {
    pub(crate) shared: Arc<Shared>,
    pub(crate) closing: watch::Receiver<bool>,
}

impl Origin for EdgeOrigin {
    fn cluster_id(&self) -> u128 {
        // Never used before there is a catalog.
        self.shared.snapshots.load().map_or(0, |compiled| compiled.verified.cluster_id)
    }

    fn scope(&self) -> &Scope {
        &self.shared.scope
    }

    fn current_catalog(&self) -> Result<StampedCatalog, FollowError> {
        self.shared.snapshots.load().map(|compiled| compiled.verified.stamped()).ok_or(FollowError::NotReady)
    }

    fn guards(&self) -> Guards {
        Guards::clone(&self.shared.guards.load())
    }

    fn recent(&self, config_version: u64) -> Option<Vec<Batch>> {
        self.shared.snapshots.recent().since(config_version)
    }

    async fn since(&self, config_version: u64) -> Result<Vec<Batch>, FollowError> {
        let floor = self.shared.snapshots.recent().floor();
        self.shared.snapshots.recent().since(config_version).ok_or(FollowError::Gone { from: config_version, floor })
    }

    fn versions(&self) -> watch::Receiver<(u64, u64)> {
        self.shared.snapshots.versions()
    }

    fn stops(&self) -> watch::Receiver<Arc<[Stop]>> {
        self.shared.snapshots.watch_stops()
    }

    fn closing(&self) -> watch::Receiver<bool> {
        self.closing.clone()
    }

    fn staleness(&self) -> Option<Duration> {
        self.shared.freshness.current_staleness()
    }

    fn monitoring_age(&self) -> Option<Duration> {
        self.shared.monitoring.age()
    }

    fn decision_time_ms(&self) -> i64 {
        self.shared.freshness.decision_wall_ms()
    }

    async fn report(&self, mut report: ReportRequest) -> Result<ReportResponse, Status> {
        let now = Timestamp::from_millis(self.decision_time_ms());
        if !self.shared.reports.sightings.try_enqueue(std::mem::take(&mut report.sightings), now) {
            return Err(Status::resource_exhausted("too many sightings are queued"));
        }
        if report.events.is_empty() {
            return Ok(ReportResponse::default());
        }
        self.shared.record(report).await.map_err(|refused| match refused {
            EventLogError::Invalid { field, rule } => Status::invalid_argument(format!("{field}: {rule}")),
            EventLogError::Busy => Status::resource_exhausted(ReportError::Busy.to_string()),
            EventLogError::QuotaFull { product } => {
                let message = ReportError::QuotaFull { product: product.clone() }.to_string();
                with_full_quota(Status::resource_exhausted(message), &product)
            }
            EventLogError::Unavailable | EventLogError::Unsupported => Status::unavailable("cannot ingest events now"),
        })
    }

    async fn relay(&self, request: RelayRequest) -> Result<RelayResponse, Status> {
        self.shared.reports.relay(&request).await.map_err(|_| Status::unavailable("this edge cannot reach a node"))
    }

    async fn piece_list(&self, request: FetchPieceListRequest) -> Result<FetchPieceListResponse, Status> {
        let file = ContentId(request.sha256[..].try_into().map_err(|_| Status::invalid_argument("sha256 must have 32 bytes"))?);
        let list = self.shared.payloads.list(file).await.map_err(|error| Status::unavailable(error.to_string()))?;
        let list = list.ok_or_else(|| Status::not_found("file not found"))?;
        Ok(FetchPieceListResponse { size: list.size(), piece_bytes: list.piece_bytes(), pieces: list.ids().into() })
    }

    async fn piece(&self, request: FetchPieceRequest) -> Result<FetchPieceResponse, Status> {
        let piece = ContentId(request.piece[..].try_into().map_err(|_| Status::invalid_argument("piece must have 32 bytes"))?);
        let bytes_max = NonZeroU32::new(request.bytes_max).map_or(PIECE_PART_BYTES, |max| max.get().min(PIECE_PART_BYTES));
        let part = self.shared.payloads.part(piece, request.from, bytes_max as usize, request.piece_bytes.into());
        let (data, _) = part.await.map_err(|error| match error {
            Unavailable::Missing(_) => Status::not_found(error.to_string()),
            other => Status::unavailable(other.to_string()),
        })?;
        Ok(FetchPieceResponse { data })
    }

    fn slot(&self) -> Result<OwnedSemaphorePermit, FollowError> {
        Arc::clone(&self.shared.followers).try_acquire_owned().map_err(|_| FollowError::Busy)
    }

    fn spawner(&self) -> &dyn Spawner {
        self.shared.platform.spawner.as_ref()
    }

    fn status(&self, refused: FollowError) -> Status {
        let message = refused.to_string();
        match refused {
            FollowError::NotReady | FollowError::Behind { .. } => Status::unavailable(message),
            FollowError::Busy => Status::resource_exhausted(message),
            FollowError::Gone { .. } => Status::out_of_range(message),
            FollowError::Field { .. } => Status::invalid_argument(message),
            FollowError::Other { .. } => Status::internal(message),
        }
    }
}
