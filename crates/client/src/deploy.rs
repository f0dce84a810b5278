//! The release operation.

use tidegate_model::RequestId;
use tidegate_proto::admin::v1::deploy_service_client::DeployServiceClient;
use tidegate_proto::admin::v1::{DeployRequest, DeployResponse};
use tidegate_proto::types::v1 as types;

use crate::client::{Client, Kind, rpc};
use crate::error::Error;
use crate::write::{Written, written};

impl Client {
    /// Creates, widens, publishes or promotes a release, as the CLI does. `request_id` replaces that of the request.
    ///
    /// # Errors
    /// [`Error::Refused`]: `CONFLICT` after a concurrent write.
    pub async fn deploy(&self, mut request: DeployRequest, request_id: &RequestId) -> Result<DeployResponse, Error> {
        request.request_id = request_id.to_string();
        let kind = if request.dry_run { Kind::Read } else { Kind::Write(request_id) };
        self.call(kind, &request, rpc!(DeployServiceClient::deploy)).await
    }
}

impl TryFrom<types::Outcome> for Written {
    type Error = Error;

    fn try_from(outcome: types::Outcome) -> Result<Self, Error> {
        written(outcome.config_version, outcome.objects, outcome.warnings)
    }
}
