//! Deleting old releases.

use tidegate_model::RequestId;
use tidegate_proto::admin::v1::retention_service_client::RetentionServiceClient;
use tidegate_proto::admin::v1::{
    GetRetentionRequest, PruneReleasesRequest, PruneReleasesResponse, RetentionRule, SetRetentionRequest,
};

use crate::client::{Client, Kind, rpc};
use crate::error::Error;

impl Client {
    /// Deletes releases that nothing needs, as `tidegate release prune` does. One call may leave some for the next.
    ///
    /// # Errors
    /// [`Error::Refused`], also with `REVIEW_REQUIRED`.
    pub async fn prune_releases(&self, request: &PruneReleasesRequest) -> Result<PruneReleasesResponse, Error> {
        // Each attempt is planned again, so a retry needs no request id.
        self.call(Kind::Read, request, rpc!(RetentionServiceClient::prune_releases)).await
    }

    /// Reads the rule by which the cluster prunes a product's releases.
    ///
    /// # Errors
    /// [`Error::Refused`]: `NOT_FOUND`.
    pub async fn retention(&self, product: &str) -> Result<Option<RetentionRule>, Error> {
        let mut request = GetRetentionRequest::default();
        product.clone_into(&mut request.product);
        self.call(Kind::Read, &request, rpc!(RetentionServiceClient::get_retention)).await.map(|response| response.rule)
    }

    /// Replaces it. Without one, nothing is deleted automatically.
    ///
    /// # Errors
    /// [`Error::Refused`], also with `REVIEW_REQUIRED`.
    pub async fn set_retention(&self, product: &str, rule: Option<RetentionRule>, request_id: &RequestId) -> Result<(), Error> {
        let mut request = SetRetentionRequest::default();
        (request.product, request.rule, request.request_id) = (product.to_owned(), rule, request_id.to_string());
        self.call(Kind::Write(request_id), &request, rpc!(RetentionServiceClient::set_retention)).await.map(drop)
    }
}
