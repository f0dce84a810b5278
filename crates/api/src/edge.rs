//! Connects this node to the snapshot service of `tidegate-distribution`, which edges follow and SDK clients fetch from.

use std::sync::Arc;
use std::time::Duration;

use tidegate_distribution::{Batch, FollowError, Followers, Guards, Origin, Scope, StampedCatalog, Stop, with_full_quota};
use tidegate_events::Events;
use tidegate_gateway::{DeviceToken, Gateway};
use tidegate_payloads::Payloads;
use tidegate_platform::Spawner;
use tidegate_proto::edge::v1::{
    FetchPieceListRequest, FetchPieceListResponse, FetchPieceRequest, FetchPieceResponse, RelayRequest, RelayResponse,
    ReportRequest, ReportResponse,
};
use tidegate_replica::{ErrorClass, Replica, RequestError, Result};
use tidegate_signing::CertifiedDevice;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tonic::Status;

use crate::status::to_status;

/// This node as the upstream of edges.
pub struct EdgeOrigin {
    replica: Arc<Replica>,
    events: Arc<Events>,
    payloads: Arc<Payloads>,
    scope: Scope,
    /// Always empty: a member's catalog already contains every stop.
    stops: watch::Sender<Arc<[Stop]>>,
    closing: watch::Receiver<bool>,
    /// Serves device requests that edges relay.
    gateway: Gateway,
}

impl EdgeOrigin {
    /// Serves until `closing` turns true.
    #[must_use]
    pub fn new(
        replica: Arc<Replica>,
        events: Arc<Events>,
        payloads: Arc<Payloads>,
        gateway: Gateway,
        closing: watch::Receiver<bool>,
    ) -> Self {
        Self { replica, events, payloads, scope: Scope::default(), stops: watch::Sender::new(Arc::new([])), closing, gateway }
    }

    /// A certificate's identity is only the sender's word. Unless edges alone may forward, any reader could claim one.
    fn screen<'a>(&self, authorizations: impl Iterator<Item = &'a mut String>) {
        if !self.replica.snapshots.peek().state.trust().requires_edge_role {
            authorizations.filter(|value| CertifiedDevice::is_claimed_by(value.trim().as_bytes())).for_each(String::clear);
        }
    }
}

impl Origin for EdgeOrigin {
    fn cluster_id(&self) -> u128 {
        self.replica.config.cluster_id
    }

    fn scope(&self) -> &Scope {
        &self.scope
    }

    fn current_catalog(&self) -> Result<StampedCatalog, FollowError> {
        let published = self.replica.read_local().map_err(refused)?;
        let state = &published.state;
        Ok(StampedCatalog { stamp: state.stamp(), catalog: state.catalog().clone(), roots: published.roots.clone() })
    }

    fn guards(&self) -> Guards {
        let state = &self.replica.snapshots.peek().state;
        Guards { cluster_id: self.cluster_id(), epoch: state.epoch(), products: state.trust().products.clone() }
    }

    fn relayed_product(&self, request: &RelayRequest) -> Option<String> {
        tidegate_gateway::routes::relayed_product(request)
    }

    fn recent(&self, config_version: u64) -> Option<Vec<Batch>> {
        self.replica.snapshots.recent_since(config_version)
    }

    async fn since(&self, config_version: u64) -> Result<Vec<Batch>, FollowError> {
        self.replica.changes.since(config_version).await.map_err(refused)
    }

    fn versions(&self) -> watch::Receiver<(u64, u64)> {
        self.replica.snapshots.versions()
    }

    fn stops(&self) -> watch::Receiver<Arc<[Stop]>> {
        self.stops.subscribe()
    }

    fn closing(&self) -> watch::Receiver<bool> {
        self.closing.clone()
    }

    fn staleness(&self) -> Option<Duration> {
        self.replica.staleness()
    }

    fn monitoring_age(&self) -> Option<Duration> {
        self.events.monitoring_age()
    }

    fn decision_time_ms(&self) -> i64 {
        self.replica.decision_time().as_millis()
    }

    async fn report(&self, report: ReportRequest) -> Result<ReportResponse, Status> {
        let ReportRequest { events, mut sightings, mut authorizations } = report;
        self.screen(sightings.iter_mut().map(|sighting| &mut sighting.authorization).chain(&mut authorizations));
        self.events.ensure_loaded().await.map_err(to_status)?;
        self.events.record_device_sightings(sightings).await.map_err(to_status)?;
        if events.is_empty() {
            return Ok(ReportResponse::default());
        }
        let mut tokens: Vec<DeviceToken> = authorizations.iter().map(|authorization| DeviceToken::new(authorization)).collect();
        // Older edges forward no tokens.
        tokens.resize(events.len(), DeviceToken::default());
        self.events.record_device_events(events, |index| &tokens[index]).await.map_err(|error| match &error {
            RequestError::QuotaFull(product) => with_full_quota(to_status(RequestError::QuotaFull(product.clone())), product),
            _ => to_status(error), // The status code is all that an edge needs.
        })
    }

    async fn relay(&self, mut request: RelayRequest) -> Result<RelayResponse, Status> {
        self.screen(request.headers.values_mut());
        Ok(self.gateway.handle_relayed(request).await)
    }

    async fn piece_list(&self, request: FetchPieceListRequest) -> Result<FetchPieceListResponse, Status> {
        let list = self.payloads.served_payload(&request.sha256).await.map_err(to_status)?;
        Ok(FetchPieceListResponse { size: list.size(), piece_bytes: list.piece_bytes(), pieces: list.ids().into() })
    }

    async fn piece(&self, request: FetchPieceRequest) -> Result<FetchPieceResponse, Status> {
        Ok(FetchPieceResponse { data: self.payloads.piece_for_edge(&request).await.map_err(to_status)? })
    }

    fn slot(&self) -> Result<OwnedSemaphorePermit, FollowError> {
        self.replica.watcher_slot().map_err(refused)
    }

    fn followers(&self) -> Option<&Followers> {
        Some(&self.replica.followers)
    }

    fn spawner(&self) -> &dyn Spawner {
        self.replica.platform.spawner.as_ref()
    }

    fn status(&self, refused: FollowError) -> Status {
        let message = refused.to_string();
        to_status(match refused {
            FollowError::NotReady => self.replica.not_ready_error(),
            FollowError::Behind { .. } => RequestError::NotServing { reason: message },
            FollowError::Busy => RequestError::Busy,
            FollowError::Gone { from, floor } => RequestError::Compacted { from, floor },
            FollowError::Field { field, value, rule } => RequestError::field(field, value, rule),
            FollowError::Other { code, .. } => RequestError::Relayed { code, message, class: ErrorClass::Internal },
        })
    }
}

fn refused(error: RequestError) -> FollowError {
    match error {
        RequestError::NotReady | RequestError::NotServing { .. } => FollowError::NotReady,
        RequestError::Busy => FollowError::Busy,
        RequestError::Compacted { from, floor } => FollowError::Gone { from, floor },
        other => FollowError::Other { code: other.code().to_owned(), message: other.to_string() },
    }
}
