//! The pause and rollback operations.

use tidegate_model::{ReleaseId, RequestId};
use tidegate_proto::admin::v1::rollback_service_client::RollbackServiceClient;
use tidegate_proto::admin::v1::{
    GetRollbackProgressRequest, GetRollbackSettingsRequest, PauseRequest, PauseResponse, RollbackProgress, RollbackRequest,
    RollbackResponse, RollbackSettings, SetRollbackSettingsRequest,
};

use crate::client::{Client, Kind, rpc};
use crate::error::Error;

impl Client {
    /// Stops what is rolling out, as `tidegate pause` does. `request_id` replaces that of the request.
    ///
    /// # Errors
    /// [`Error::Refused`]: `NOT_FOUND`, or `INVALID_REQUEST` if the scope has no release.
    pub async fn pause(&self, mut request: PauseRequest, request_id: &RequestId) -> Result<PauseResponse, Error> {
        request.request_id = request_id.to_string();
        self.call(Kind::Write(request_id), &request, rpc!(RollbackServiceClient::pause)).await
    }

    /// Stops a release and sends its devices back, as `tidegate rollback` does. `request_id` replaces that of the request.
    ///
    /// # Errors
    /// [`Error::Refused`]: `REVIEW_REQUIRED` once the release is stopped.
    pub async fn rollback(&self, mut request: RollbackRequest, request_id: &RequestId) -> Result<RollbackResponse, Error> {
        request.request_id = request_id.to_string();
        let kind = if request.dry_run { Kind::Read } else { Kind::Write(request_id) };
        self.call(kind, &request, rpc!(RollbackServiceClient::rollback)).await
    }

    /// Counts the devices of a release that is being rolled back.
    ///
    /// # Errors
    /// [`Error::Refused`]: `NOT_FOUND`.
    pub async fn rollback_progress(&self, release: &ReleaseId) -> Result<RollbackProgress, Error> {
        let mut request = GetRollbackProgressRequest::default();
        request.release = release.to_string();
        self.call(Kind::Read, &request, rpc!(RollbackServiceClient::get_rollback_progress)).await
    }

    /// Reads a product's rollback settings.
    pub async fn rollback_settings(&self, product: &str) -> Result<RollbackSettings, Error> {
        let mut request = GetRollbackSettingsRequest::default();
        product.clone_into(&mut request.product);
        self.call(Kind::Read, &request, rpc!(RollbackServiceClient::get_rollback_settings)).await
    }

    /// Replaces them.
    ///
    /// # Errors
    /// [`Error::Refused`], also with `REVIEW_REQUIRED`.
    pub async fn set_rollback_settings(
        &self,
        product: &str,
        settings: RollbackSettings,
        request_id: &RequestId,
    ) -> Result<(), Error> {
        let mut request = SetRollbackSettingsRequest::default();
        (request.product, request.settings, request.request_id) = (product.to_owned(), Some(settings), request_id.to_string());
        self.call(Kind::Write(request_id), &request, rpc!(RollbackServiceClient::set_rollback_settings)).await.map(drop)
    }
}
