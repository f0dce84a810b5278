//! `tidegate.device.v1` over gRPC, with the same decisions as the JSON API.

use std::sync::Arc;

use http::uri::Authority;
use tidegate_check::{CheckRequest, CheckResponse, ceil_ms};
use tidegate_platform::Clock;
use tidegate_proto::device::v1 as wire;
use tidegate_proto::device::v1::device_service_server::DeviceService;
use tonic::{Response, Status};

use crate::admission::DeviceToken;
use crate::check_counters::Transport;
use crate::check_service::CheckService;
use crate::event_service::EventService;
use crate::problem::Refusal;
use crate::request_origin::{Listener, RequestOrigin, TokenSource};
use crate::source::IngestCounts;

/// The device API as gRPC.
pub(crate) struct DeviceApi {
    pub(crate) check_service: Arc<CheckService>,
    pub(crate) event_service: Arc<EventService>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) listener: Listener,
}

#[tonic::async_trait]
impl DeviceService for DeviceApi {
    async fn check(&self, request: tonic::Request<wire::CheckRequest>) -> Result<Response<wire::CheckResponse>, Status> {
        let started = self.clock.boot();
        let (metadata, extensions, request) = request.into_parts();
        let headers = metadata.into_headers();
        let authority = extensions.get::<Authority>().map(Authority::as_str);
        let origin = RequestOrigin { listener: &self.listener, authority, headers: &headers, token: TokenSource::Header };
        let encode = |check: &CheckResponse<'_>| (check.reason, origin.with_absolute_urls(check, |check| check.into()));
        let decided = match CheckRequest::try_from(request) {
            Ok(request) => self.check_service.check(request, origin.device_token(), encode).await,
            Err(error) => Err(error.into()),
        };
        self.check_service.metrics().check_ended(Transport::Grpc, &decided, self.check_service.elapsed_since(started));
        decided.map(|(_, check)| Response::new(check)).map_err(|refusal| refusal.to_grpc())
    }

    async fn record_install_event(
        &self,
        request: tonic::Request<wire::RecordInstallEventRequest>,
    ) -> Result<Response<wire::RecordInstallEventResponse>, Status> {
        let recorded = async {
            let _permit = self.event_service.permit()?;
            let (metadata, _, request) = request.into_parts();
            self.event_service.record(request.events, DeviceToken::from_headers(&metadata.into_headers())).await
        };
        let IngestCounts { accepted, duplicates, queued, discarded } =
            recorded.await.map_err(|refusal: Refusal| refusal.to_grpc())?;
        Ok(Response::new(wire::RecordInstallEventResponse { accepted, duplicates, queued, discarded }))
    }

    async fn get_snapshot_info(
        &self,
        _request: tonic::Request<wire::GetSnapshotInfoRequest>,
    ) -> Result<Response<wire::GetSnapshotInfoResponse>, Status> {
        let info = self.check_service.snapshot_info().ok_or_else(|| self.check_service.not_ready().to_grpc())?;
        Ok(Response::new(wire::GetSnapshotInfoResponse {
            config_version: info.stamp.config_version,
            epoch: info.stamp.epoch,
            digest: info.digest.to_string(),
            staleness_ms: info.staleness.map(ceil_ms),
            node: self.check_service.source().node().to_owned(),
            ready: info.is_ready,
        }))
    }
}
