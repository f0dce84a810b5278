//! Exchanges a provider's JWT for an API token. No other request depends on the provider.

use tidegate_model::identity::login_token;
use tidegate_model::{Login, Owner, TokenGrant, TokenTerms, TrustChange};
use tidegate_oidc::{CodeFlow, Error, Identity};
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::{ErrorClass, RequestError, Result};
use tidegate_signing::secret_hash;

use crate::access::Admin;

impl Admin {
    /// The providers with which people can log in.
    #[must_use]
    pub fn list_providers(&self) -> admin::ListProvidersResponse {
        let providers = self.login_services().1.iter().filter_map(|provider| {
            Some(admin::Provider {
                issuer: provider.issuer.clone(),
                client_id: provider.for_terminals().client_id?,
                scopes: provider.scope(),
            })
        });
        admin::ListProvidersResponse { providers: providers.collect() }
    }

    /// Issues a token for a JWT.
    pub async fn login(&self, request: admin::LoginRequest) -> Result<admin::LoginResponse> {
        let (replica, providers) = self.login_services();
        self.issue(providers.verify(&request.jwt, replica.now()).await.map_err(refused)?, request.rule.as_deref()).await
    }

    /// Sends a request of the device flow to a provider.
    pub async fn forward_device_flow(
        &self,
        request: admin::ForwardDeviceFlowRequest,
    ) -> Result<admin::ForwardDeviceFlowResponse> {
        let (status, body) =
            self.login_services().1.forward_device_form(&request.issuer, &request.form).await.map_err(refused)?;
        let mut response = admin::ForwardDeviceFlowResponse::default();
        (response.status, response.body) = (status.into(), body.into());
        Ok(response)
    }

    /// The provider's page at which a browser signs in.
    pub async fn begin_browser_login(&self, flow: CodeFlow<'_>) -> Result<String> {
        self.login_services().1.begin(flow).await.map_err(refused)
    }

    /// Issues a token for the code and state with which the browser has returned.
    pub async fn finish_browser_login(&self, flow: CodeFlow<'_>, response: (&str, &str)) -> Result<admin::LoginResponse> {
        let (replica, providers) = self.login_services();
        self.issue(providers.finish(flow, response, replica.now()).await.map_err(refused)?, None).await
    }

    async fn issue(&self, identity: Identity, wanted: Option<&str>) -> Result<admin::LoginResponse> {
        let replica = self.login_services().0;
        let published = replica.read_linearizable().await?;
        let rules = published.state.trust().rules.values().filter(|rule| wanted.is_none_or(|name| rule.name.as_str() == name));
        let rule = identity.rule(rules).map_err(refused)?.clone();
        // The state machine decides this too, but a replay must not be able to fill the log.
        if published.state.trust().used_jwts.contains_key(&identity.digest) {
            return Err(refused(Error::Refused("this JWT has been used; each works once, so request a new one".to_owned())));
        }
        let mut secret = [0; 32];
        replica.platform.random.fill(&mut secret);
        let owner = Owner { name: format!("{}#{}", rule.issuer, identity.subject), is_person: rule.is_person };
        let name = login_token(&owner, &identity.digest);
        let (token, role) = (format!("tidegate_{}", hex::encode(secret)), rule.role);
        let Identity { subject, digest: jwt, expires_at: jwt_expires_at, .. } = identity;
        let login = Login { rule, name: name.clone(), hash: secret_hash(token.as_bytes()), subject, jwt, jwt_expires_at };
        replica.write_as_node(TrustChange::Login(login)).await?;
        let terms = TokenTerms::clone(&replica.read_linearizable().await?.state.trust().terms_of(&name));
        Ok(admin::LoginResponse { token, grant: Some((&TokenGrant { name, hash: None, role, terms }).into()) })
    }
}

fn refused(error: Error) -> RequestError {
    let (code, class) = match error {
        Error::Refused(_) => ("LOGIN_REFUSED", ErrorClass::Unauthenticated),
        Error::Unavailable(_) => ("PROVIDER_UNAVAILABLE", ErrorClass::FailedPrecondition),
    };
    RequestError::Relayed { code: code.to_owned(), message: error.to_string(), class }
}
