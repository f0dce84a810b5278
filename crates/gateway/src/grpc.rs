//! `tidegate.device.v1` over gRPC, with the same decisions as the JSON API.

use std::borrow::Cow;
use std::sync::Arc;

use http::uri::Authority;
use tidegate_check::{CheckAnswer, CheckRequest, whole_ms};
use tidegate_eligibility::Reason;
use tidegate_platform::Clock;
use tidegate_proto::device::v1 as wire;
use tidegate_proto::device::v1::device_service_server::DeviceService;
use tonic::{Response, Status};

use crate::admission::DeviceToken;
use crate::check_counters::Transport;
use crate::check_service::{CheckService, Checking};
use crate::event_service::EventService;
use crate::http_check::refusal;
use crate::problem::Refusal;
use crate::request_origin::RequestOrigin;
use crate::source::TakenIn;

/// The device API as gRPC.
pub(crate) struct DeviceApi {
    check_service: Arc<CheckService>,
    event_service: Arc<EventService>,
    clock: Arc<dyn Clock>,
    /// Whether devices reach this process by `https`.
    has_tls: bool,
}

impl DeviceApi {
    pub(crate) fn new(
        check_service: Arc<CheckService>,
        event_service: Arc<EventService>,
        clock: Arc<dyn Clock>,
        has_tls: bool,
    ) -> Self {
        Self { check_service, event_service, clock, has_tls }
    }

    fn decide<'a>(
        &'a self,
        request: wire::CheckRequest,
        origin: RequestOrigin<'a>,
    ) -> Result<Checking<'a, (Reason, wire::CheckResponse)>, Refusal> {
        let request = CheckRequest::try_from(request).map_err(refusal)?;
        Ok(self.check_service.check(request, origin.device_token(), move |answer| {
            let whole = match origin.absolute(answer.artifacts) {
                Cow::Borrowed(_) => answer.into(),
                Cow::Owned(artifacts) => (&CheckAnswer { artifacts: &artifacts, ..answer.clone() }).into(),
            };
            (answer.reason, whole)
        }))
    }
}

#[tonic::async_trait]
impl DeviceService for DeviceApi {
    async fn check(&self, request: tonic::Request<wire::CheckRequest>) -> Result<Response<wire::CheckResponse>, Status> {
        let begun = self.clock.boot();
        let (metadata, extensions, request) = request.into_parts();
        let headers = metadata.into_headers();
        let authority = extensions.get::<Authority>().map(Authority::as_str);
        let origin = RequestOrigin { has_tls: self.has_tls, authority, headers: &headers, omaha_query: "" };
        let decided = match self.decide(request, origin) {
            Ok(checking) => checking.await,
            Err(refusal) => Err(refusal),
        };
        let took = self.clock.boot().since(begun);
        match &decided {
            Ok((reason, _)) => self.check_service.metrics().check_decided(Transport::Grpc, *reason, took),
            Err(refusal) => self.check_service.metrics().check_refused(Transport::Grpc, refusal.code(), took),
        }
        decided.map(|(_, answer)| Response::new(answer)).map_err(|refusal| refusal.to_grpc())
    }

    async fn record_install_event(
        &self,
        request: tonic::Request<wire::RecordInstallEventRequest>,
    ) -> Result<Response<wire::RecordInstallEventResponse>, Status> {
        let recorded = async {
            let _place = self.event_service.place()?;
            let (metadata, _, request) = request.into_parts();
            self.event_service.record(request.events, DeviceToken::from_headers(&metadata.into_headers())).await
        };
        let TakenIn { accepted, duplicates, queued, discarded } = recorded.await.map_err(|refusal: Refusal| refusal.to_grpc())?;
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
            staleness_ms: info.staleness.map(whole_ms),
            node: self.check_service.source().node().to_owned(),
            ready: info.is_ready,
        }))
    }
}
