//! Logins, product guards, proposals and the audit chain.

use tidegate_model::{ProductId, RequestId, TrustChange};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::admin::v1::audit_service_client::AuditServiceClient;
use tidegate_proto::admin::v1::trust_service_client::TrustServiceClient;
use tidegate_proto::types::v1 as types;

use crate::client::{Client, Kind, rpc};
use crate::error::Error;
use crate::limits::PAGE_OBJECTS;
use crate::write::{Written, written};

impl Client {
    /// The guards of one product, or a summary for all. It also asks the nodes for their keys if `with_node_keys` is set.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn trust(&self, product: Option<&ProductId>, with_node_keys: bool) -> Result<admin::GetTrustResponse, Error> {
        let message = admin::GetTrustRequest { product: product.map(ToString::to_string), with_node_keys };
        self.call(Kind::Read, &message, rpc!(TrustServiceClient::get_trust)).await
    }

    /// Changes a token, a login rule, a guard or a proposal.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn change_trust(&self, change: &TrustChange, request_id: &RequestId) -> Result<Written, Error> {
        let message = admin::ChangeTrustRequest { change: Some(change.into()), request_id: request_id.to_string() };
        let response = self.call(Kind::Write(request_id), &message, rpc!(TrustServiceClient::change_trust)).await?;
        let types::Outcome { config_version, objects, warnings } = response.outcome.unwrap_or_default();
        written(config_version, objects, warnings)
    }

    /// Stores signed TUF metadata. It is idempotent.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn push_metadata(&self, message: &admin::PushMetadataRequest) -> Result<(), Error> {
        self.call(Kind::Write(&self.request_id()), message, rpc!(TrustServiceClient::push_metadata)).await.map(drop)
    }

    /// Open and recent proposals.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn proposals(&self) -> Result<Vec<types::Proposal>, Error> {
        Ok(self.call(Kind::Read, &admin::ListProposalsRequest {}, rpc!(TrustServiceClient::list_proposals)).await?.proposals)
    }

    /// A proposal with its effect.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn proposal(&self, id: u64) -> Result<admin::GetProposalResponse, Error> {
        self.call(Kind::Read, &admin::GetProposalRequest { id }, rpc!(TrustServiceClient::get_proposal)).await
    }

    /// The identity providers with which people can log in.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn providers(&self) -> Result<Vec<admin::Provider>, Error> {
        Ok(self.call(Kind::Read, &admin::ListProvidersRequest {}, rpc!(TrustServiceClient::list_providers)).await?.providers)
    }

    /// Exchanges a JWT for a token. A retry issues no second one: it is refused if the first attempt has succeeded.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn login(&self, message: &admin::LoginRequest) -> Result<admin::LoginResponse, Error> {
        self.call(Kind::Read, message, rpc!(TrustServiceClient::login)).await
    }

    /// One page of audit records, newest first. The first page has an empty token.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn audit_page(&self, page_token: String) -> Result<admin::ListAuditResponse, Error> {
        let consistency = admin::Consistency::Linearizable.into();
        let message = admin::ListAuditRequest { page_size: PAGE_OBJECTS, page_token, consistency, ..Default::default() };
        self.call(Kind::Read, &message, rpc!(AuditServiceClient::list_audit)).await
    }
}
