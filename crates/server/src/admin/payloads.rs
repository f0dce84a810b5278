//! `tidegate.admin.v1.PayloadService`: what it does is in `payloads/upload`.

use tidegate_proto::admin::v1::payload_service_server::PayloadService;
use tidegate_proto::admin::v1::{
    AdoptBucketRequest, AdoptBucketResponse, BeginUploadRequest, BeginUploadResponse, FinishUploadRequest, FinishUploadResponse,
    GetPayloadRequest, GetPayloadResponse, GetStorageStatusRequest, GetStorageStatusResponse, PutPieceRequest, PutPieceResponse,
};
use tonic::{Request, Response, Status};

use super::AdminApi;
use crate::auth::caller;

/// Files that the cluster keeps.
pub struct Uploads(pub AdminApi);

#[tonic::async_trait]
impl PayloadService for Uploads {
    async fn begin_upload(&self, request: Request<BeginUploadRequest>) -> Result<Response<BeginUploadResponse>, Status> {
        let missing = self.0.0.begin_upload(request.into_inner().list).await?;
        Ok(Response::new(BeginUploadResponse { missing }))
    }

    async fn put_piece(&self, request: Request<PutPieceRequest>) -> Result<Response<PutPieceResponse>, Status> {
        self.0.0.put_piece(request.into_inner()).await?;
        Ok(Response::new(PutPieceResponse {}))
    }

    async fn finish_upload(&self, request: Request<FinishUploadRequest>) -> Result<Response<FinishUploadResponse>, Status> {
        Ok(Response::new(self.0.0.finish_upload(request.into_inner().list).await?))
    }

    async fn get_payload(&self, request: Request<GetPayloadRequest>) -> Result<Response<GetPayloadResponse>, Status> {
        Ok(Response::new(self.0.0.payload_state(request.get_ref()).await?))
    }

    async fn get_storage_status(
        &self,
        _: Request<GetStorageStatusRequest>,
    ) -> Result<Response<GetStorageStatusResponse>, Status> {
        Ok(Response::new(self.0.0.storage_status().await))
    }

    async fn adopt_bucket(&self, request: Request<AdoptBucketRequest>) -> Result<Response<AdoptBucketResponse>, Status> {
        let (context, is_dry_run) = (&self.0.0, request.get_ref().dry_run);
        let adopt = async { Ok(context.adopt_bucket(is_dry_run).await?) };
        let action = format!("adopt bucket {}", context.config.payload_bucket.as_deref().unwrap_or_default());
        let response = if is_dry_run { adopt.await } else { context.audited(&caller(&request)?, &action, adopt).await };
        Ok(Response::new(response?))
    }
}
