//! How a person gets an ID token: the device flow (RFC 8628) in a terminal, and the code flow in a browser. `oauth2` runs both, with PKCE.

use std::pin::Pin;
use std::sync::Mutex;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use oauth2::basic::{BasicErrorResponse, BasicRevocationErrorResponse, BasicTokenIntrospectionResponse, BasicTokenType};
use oauth2::{
    AsyncHttpClient, AuthUrl, AuthorizationCode, ClientId, CsrfToken, DeviceAuthorizationUrl, ErrorResponse, ExtraTokenFields,
    HttpRequest, HttpResponse, PkceCodeChallenge, PkceCodeVerifier, RedirectUrl, RequestTokenError, Scope,
    StandardDeviceAuthorizationResponse, StandardRevocableToken, StandardTokenResponse, TokenUrl,
};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::Error;
use crate::file::Provider;
use crate::transport::{self, field, retry, unavailable};

const WAIT_MAX: Duration = Duration::from_secs(1_800);
const POLL_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// `oauth2` needs a URL, and the caller of [`device_flow`] chooses the real one.
const NOWHERE: &str = "https://provider.invalid";

#[derive(Clone, Debug, Deserialize, Serialize)]
struct IdToken {
    id_token: Option<String>,
}

impl ExtraTokenFields for IdToken {}

type Tokens = StandardTokenResponse<IdToken, BasicTokenType>;
type Client = oauth2::Client<
    BasicErrorResponse,
    Tokens,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
>;

/// Calls `show` with a URL and a code, and returns the ID token once the person has confirmed that code there. `send` delivers a form
/// as [`post_device_form`] does. Its errors are retried.
///
/// # Errors
/// The provider is unreachable or refuses, or the code expires.
pub async fn device_flow<F: Future<Output = Result<(u16, Vec<u8>), Error>>>(
    send: impl Fn(Vec<u8>) -> F,
    (client_id, scope): (&str, &str),
    show: impl FnOnce(&str, &str),
) -> Result<String, Error> {
    let client = Client::new(ClientId::new(client_id.to_owned()))
        .set_device_authorization_url(DeviceAuthorizationUrl::new(NOWHERE.to_owned()).map_err(unavailable)?)
        .set_token_uri(TokenUrl::new(NOWHERE.to_owned()).map_err(unavailable)?);
    let (send, (challenge, verifier)) = (&send, PkceCodeChallenge::new_random_sha256());
    let begin = |request: HttpRequest| async move { retry(|| send(request.body().clone())).await.and_then(response) };
    let grant: StandardDeviceAuthorizationResponse = client
        .exchange_device_code()
        .add_scope(Scope::new(scope.to_owned()))
        .add_extra_param("code_challenge", challenge.as_str())
        .add_extra_param("code_challenge_method", challenge.method().as_str())
        .request_async(&begin)
        .await
        .map_err(failure)?;
    let url = grant.verification_uri_complete().map_or(grant.verification_uri().as_str(), |url| url.secret().as_str());
    show(url, grant.user_code().secret());
    // `oauth2` retries a failed poll silently, until the code expires.
    let last_failure = &Mutex::new(None);
    let poll = |request: HttpRequest| async move {
        let result = send(request.into_body()).await.and_then(response);
        last_failure.lock().into_iter().for_each(|mut last| *last = result.as_ref().err().cloned());
        result
    };
    let wait = |interval: Duration| tokio::time::sleep(interval.max(POLL_INTERVAL_MIN));
    let request = client.exchange_device_access_token(&grant).add_extra_param("code_verifier", verifier.secret());
    let tokens = request.request_async(&poll, wait, Some(grant.expires_in().min(WAIT_MAX))).await;
    id_token(tokens.map_err(|error| last_failure.lock().ok().and_then(|mut last| last.take()).unwrap_or_else(|| failure(error)))?)
}

/// Sends a form of the device flow to the endpoint that it belongs to, as the provider's client. Returns the status and the body.
///
/// # Errors
/// The form is of another flow, or the provider has a temporary failure.
pub async fn post_device_form(
    http: &tidegate_http::Client,
    provider: &Provider,
    metadata: &Value,
    form: &[u8],
) -> Result<(u16, Vec<u8>), Error> {
    const FORWARDED: [&str; 5] = ["grant_type", "device_code", "code_challenge", "code_challenge_method", "code_verifier"];
    let mut form: Vec<_> = form_urlencoded::parse(form).into_owned().filter(|(name, _)| FORWARDED.contains(&&**name)).collect();
    let grants = Vec::from_iter(form.iter().filter(|(name, _)| name == "grant_type").map(|(_, grant)| grant.as_str()));
    let endpoint = match grants[..] {
        [] => "device_authorization_endpoint",
        ["urn:ietf:params:oauth:grant-type:device_code"] => "token_endpoint",
        _ => return Err(Error::Refused("only the device flow is forwarded".to_owned())),
    };
    form.extend((endpoint != "token_endpoint").then(|| ("scope".to_owned(), provider.scope())));
    transport::post(http, provider, metadata, endpoint, form).await
}

/// One sign-in of a browser. Everything derives from a secret in its cookie, so any node can finish it.
#[derive(Clone, Copy)]
pub struct CodeFlow<'a> {
    /// The provider.
    pub issuer: &'a str,
    /// Where the provider sends the browser back to.
    pub redirect_uri: &'a str,
    /// Random, and known only to the browser.
    pub secret: &'a str,
}

impl CodeFlow<'_> {
    /// The value of `state`, `nonce` or `code_verifier`.
    pub(crate) fn derived(&self, parameter: &str) -> String {
        URL_SAFE_NO_PAD.encode(digest(&SHA256, format!("{parameter} {} {}", self.issuer, self.secret).as_bytes()))
    }

    pub(crate) fn url(&self, provider: &Provider, metadata: &Value) -> Result<String, Error> {
        let endpoint = AuthUrl::new(field(metadata, "authorization_endpoint")?.to_owned()).map_err(unavailable)?;
        let client = self.client(provider)?.set_auth_uri(endpoint);
        let request = client
            .authorize_url(|| CsrfToken::new(self.derived("state")))
            .add_scope(Scope::new(provider.scope()))
            .add_extra_param("nonce", self.derived("nonce"))
            .set_pkce_challenge(PkceCodeChallenge::from_code_verifier_sha256(&self.verifier()));
        Ok(request.url().0.into())
    }

    pub(crate) async fn exchange(
        &self,
        http: &tidegate_http::Client,
        provider: &Provider,
        metadata: &Value,
        code: &str,
    ) -> Result<String, Error> {
        let client = self.client(provider)?.set_token_uri(TokenUrl::new(NOWHERE.to_owned()).map_err(unavailable)?);
        let request = client.exchange_code(AuthorizationCode::new(code.to_owned())).set_pkce_verifier(self.verifier());
        let endpoint = TokenEndpoint { http: http.clone(), provider: provider.clone(), metadata: metadata.clone() };
        let exchange: Pin<Box<dyn Future<Output = _> + Send + '_>> = Box::pin(request.request_async(&endpoint));
        id_token(exchange.await.map_err(failure)?)
    }

    fn client(&self, provider: &Provider) -> Result<Client, Error> {
        let redirect = RedirectUrl::new(self.redirect_uri.to_owned()).map_err(unavailable)?;
        Ok(Client::new(ClientId::new(provider.client_id.clone().unwrap_or_default())).set_redirect_uri(redirect))
    }

    fn verifier(&self) -> PkceCodeVerifier {
        PkceCodeVerifier::new(self.derived("code_verifier"))
    }
}

/// A type of its own, because the compiler cannot tell that the future of a closure is `Send`.
struct TokenEndpoint {
    http: tidegate_http::Client,
    provider: Provider,
    metadata: Value,
}

impl<'c> AsyncHttpClient<'c> for TokenEndpoint {
    type Error = Error;
    type Future = Pin<Box<dyn Future<Output = Result<HttpResponse, Error>> + Send + 'c>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        let form = Vec::from_iter(form_urlencoded::parse(request.body()).into_owned().filter(|(name, _)| name != "client_id"));
        Box::pin(async move {
            let post = || transport::post(&self.http, &self.provider, &self.metadata, "token_endpoint", form.clone());
            retry(post).await.and_then(response)
        })
    }
}

fn response((status, body): (u16, Vec<u8>)) -> Result<HttpResponse, Error> {
    http::Response::builder().status(status).body(body).map_err(unavailable)
}

fn id_token(tokens: Tokens) -> Result<String, Error> {
    let missing = || Error::Unavailable("its response has no id_token; the client must be an OpenID Connect client".to_owned());
    tokens.extra_fields().id_token.clone().ok_or_else(missing)
}

fn failure<E: ErrorResponse>(error: RequestTokenError<Error, E>) -> Error {
    match error {
        RequestTokenError::Request(error) => error,
        RequestTokenError::ServerResponse(refusal) => {
            Error::Refused(format!("the identity provider refused: {:.500}", refusal.to_string().escape_debug().to_string()))
        }
        // The body may hold tokens.
        RequestTokenError::Parse(cause, _) => Error::Unavailable(format!("its response is malformed at {}", cause.path())),
        RequestTokenError::Other(cause) => Error::Unavailable(cause),
    }
}
