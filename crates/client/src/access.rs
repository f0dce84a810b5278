//! Joining a cluster, and its keys.

use tidegate_proto::admin::v1 as admin;
use tidegate_proto::admin::v1::access_service_client::AccessServiceClient;

use crate::client::{Client, Kind, rpc};
use crate::error::Error;

// Each of these calls can be repeated, so none needs a request id.
impl Client {
    /// The cluster's CA, and the generation of its keys.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn authority(&self) -> Result<admin::GetAuthorityResponse, Error> {
        self.call(Kind::Read, &admin::GetAuthorityRequest::default(), rpc!(AccessServiceClient::get_authority)).await
    }

    /// One step of adding a node with a join token.
    ///
    /// # Errors
    /// [`Error::Refused`] with `JOIN_REFUSED`.
    pub async fn join_node(&self, request: &admin::JoinNodeRequest) -> Result<admin::JoinNodeResponse, Error> {
        self.call(Kind::Read, request, rpc!(AccessServiceClient::join_node)).await
    }

    /// Registers an edge with a join token, and returns the admin addresses of the members.
    ///
    /// # Errors
    /// [`Error::Refused`] with `JOIN_REFUSED`.
    pub async fn join_edge(&self, request: &admin::JoinEdgeRequest) -> Result<Vec<String>, Error> {
        Ok(self.call(Kind::Read, request, rpc!(AccessServiceClient::join_edge)).await?.upstreams)
    }

    /// A certificate chain for this public key of the calling edge.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn renew_edge_certificate(&self, public_key: &[u8]) -> Result<String, Error> {
        let mut request = admin::RenewEdgeCertificateRequest::default();
        request.public_key = public_key.to_vec().into();
        Ok(self.call(Kind::Read, &request, rpc!(AccessServiceClient::renew_edge_certificate)).await?.chain)
    }

    /// Replaces the keys if they are of this generation, and returns the current one.
    ///
    /// # Errors
    /// [`Error::Refused`], also with `REVIEW_REQUIRED`.
    pub async fn rotate_keys(&self, generation: u32, is_root_compromised: bool) -> Result<u32, Error> {
        let mut request = admin::RotateKeysRequest::default();
        (request.generation, request.is_root_compromised) = (generation, is_root_compromised);
        Ok(self.call(Kind::Read, &request, rpc!(AccessServiceClient::rotate_keys)).await?.generation)
    }

    /// The cluster's keys, encrypted with its recovery key.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn export_keys(&self) -> Result<admin::ExportKeysResponse, Error> {
        self.call(Kind::Read, &admin::ExportKeysRequest::default(), rpc!(AccessServiceClient::export_keys)).await
    }

    /// The key that decrypts the cluster's keys in its backups.
    ///
    /// # Errors
    /// [`Error::Refused`], also with `REVIEW_REQUIRED`.
    pub async fn recovery_key(&self) -> Result<String, Error> {
        let mut request = admin::ExportKeysRequest::default();
        request.with_recovery_key = true;
        Ok(self.call(Kind::Read, &request, rpc!(AccessServiceClient::export_keys)).await?.recovery_key)
    }

    /// The device keys that several machines share.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn clones(&self) -> Result<Vec<admin::ClonedDevice>, Error> {
        Ok(self.call(Kind::Read, &admin::ListClonesRequest::default(), rpc!(AccessServiceClient::list_clones)).await?.devices)
    }

    /// Sends a form of the OAuth device flow to an identity provider, through a node. Returns the provider's status and body.
    ///
    /// # Errors
    /// [`Error::Refused`] with `PROVIDER_UNAVAILABLE` or `LOGIN_REFUSED`.
    pub async fn forward_device_flow(&self, issuer: &str, form: Vec<u8>) -> Result<(u16, Vec<u8>), Error> {
        let mut request = admin::ForwardDeviceFlowRequest::default();
        (request.issuer, request.form) = (issuer.to_owned(), form.into());
        let response = self.call(Kind::Read, &request, rpc!(AccessServiceClient::forward_device_flow)).await?;
        Ok((response.status.try_into().unwrap_or_default(), response.body.into()))
    }
}
