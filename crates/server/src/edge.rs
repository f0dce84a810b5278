//! This node as the origin of what edges follow and programs fetch; what is said to them is in `tidegate-distribution`.

use std::sync::Arc;
use std::time::Duration;

use tidegate_distribution::{Batch, FollowError, Origin, Scope, StampedCatalog, Stop};
use tidegate_eligibility::Stamp;
use tidegate_gateway::{DeviceToken, Gateway};
use tidegate_platform::Spawner;
use tidegate_proto::edge::v1::{
    FetchPieceListRequest, FetchPieceListResponse, FetchPieceRequest, FetchPieceResponse, RelayRequest, RelayResponse,
    ReportRequest, ReportResponse,
};
use tokio::sync::{OwnedSemaphorePermit, watch};
use tonic::{Code, Status};

use crate::context::Context;
use crate::refusal::AdminCallError;

/// The catalogs of this node, one after the other.
pub struct Catalogs {
    context: Arc<Context>,
    scope: Scope,
    /// A member of the cluster holds every stop that it knows of.
    stops: watch::Sender<Arc<[Stop]>>,
    closing: watch::Receiver<bool>,
    /// Answers devices that ask by way of an edge.
    gateway: Arc<Gateway>,
}

impl Catalogs {
    /// Those of this node, until `closing` turns true.
    #[must_use]
    pub fn new(context: Arc<Context>, gateway: Arc<Gateway>, closing: watch::Receiver<bool>) -> Self {
        Self { context, scope: Scope::default(), stops: watch::Sender::new(Arc::new([])), closing, gateway }
    }
}

impl Origin for Catalogs {
    fn cluster_id(&self) -> u128 {
        self.context.config.cluster_id
    }

    fn scope(&self) -> &Scope {
        &self.scope
    }

    fn present(&self) -> Result<StampedCatalog, FollowError> {
        let published = self.context.shown().map_err(refused)?;
        let state = &published.state;
        let stamp = Stamp { config_version: state.config_version(), epoch: state.epoch(), applied_index: state.applied_index() };
        Ok(StampedCatalog { stamp, catalog: state.catalog().clone(), roots: published.roots.clone() })
    }

    fn recent(&self, config_version: u64) -> Option<Vec<Batch>> {
        self.context.snapshots.recent_since(config_version)
    }

    async fn since(&self, config_version: u64) -> Result<Vec<Batch>, FollowError> {
        self.context.changes_since(config_version).await.map_err(refused)
    }

    fn versions(&self) -> watch::Receiver<(u64, u64)> {
        self.context.snapshots.versions()
    }

    fn stops(&self) -> watch::Receiver<Arc<[Stop]>> {
        self.stops.subscribe()
    }

    fn closing(&self) -> watch::Receiver<bool> {
        self.closing.clone()
    }

    fn staleness(&self) -> Option<Duration> {
        self.context.staleness()
    }

    fn decision_time_ms(&self) -> i64 {
        let wall = self.context.platform.clock.wall_ms();
        self.context.handle().map_or(wall, |handle| handle.freshness().decision_wall_ms())
    }

    async fn report(&self, report: ReportRequest) -> Result<ReportResponse, Status> {
        let ReportRequest { events, sightings, authorizations } = report;
        self.context.record_device_sightings(sightings).await;
        if events.is_empty() {
            return Ok(ReportResponse::default());
        }
        let mut tokens: Vec<DeviceToken> = authorizations.iter().map(|authorization| DeviceToken::new(authorization)).collect();
        // Older edges forward no tokens.
        tokens.resize(events.len(), DeviceToken::default());
        Ok(self.context.record_device_events(events, |index| &tokens[index]).await?.into())
    }

    async fn relay(&self, request: RelayRequest) -> Result<RelayResponse, Status> {
        Ok(self.gateway.answer_relayed(request.into()).await.into())
    }

    async fn piece_list(&self, request: FetchPieceListRequest) -> Result<FetchPieceListResponse, Status> {
        let list = self.context.served_payload(&request.sha256).await?;
        Ok(FetchPieceListResponse { size: list.size(), piece_bytes: list.piece_bytes(), pieces: list.ids().into() })
    }

    async fn piece(&self, request: FetchPieceRequest) -> Result<FetchPieceResponse, Status> {
        Ok(FetchPieceResponse { data: self.context.piece_for_edge(&request).await? })
    }

    fn slot(&self) -> Result<OwnedSemaphorePermit, FollowError> {
        self.context.watcher_slot().map_err(refused)
    }

    fn spawner(&self) -> &dyn Spawner {
        self.context.platform.spawner.as_ref()
    }

    fn status(&self, refused: FollowError) -> Status {
        let message = refused.to_string();
        Status::from(match refused {
            FollowError::NotReady => self.context.unready_door(),
            FollowError::Behind { .. } => AdminCallError::NotServing { why: message },
            FollowError::Busy => AdminCallError::Busy,
            FollowError::Gone { from, floor } => AdminCallError::Compacted { from, floor },
            FollowError::Field { field, value, rule } => AdminCallError::field(field, value, rule),
            FollowError::Other { code, .. } => AdminCallError::Relayed { code, message, grpc: Code::Internal as i32 },
        })
    }
}

/// What a door of this node means to a follower.
fn refused(error: AdminCallError) -> FollowError {
    match error {
        AdminCallError::NotReady | AdminCallError::NotServing { .. } => FollowError::NotReady,
        AdminCallError::Busy => FollowError::Busy,
        AdminCallError::Compacted { from, floor } => FollowError::Gone { from, floor },
        other => FollowError::Other { code: other.code().to_owned(), message: other.to_string() },
    }
}
