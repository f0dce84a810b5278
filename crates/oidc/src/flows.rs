//! How a person gets an ID token: the device flow (RFC 8628) in a terminal, and the code flow with PKCE (RFC 7636) in a browser.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ring::digest::{SHA256, digest};
use serde_json::Value;
use tidegate_http::Client;
use tokio::time::{Instant, sleep};

use crate::error::Error;
use crate::file::Provider;
use crate::transport::{discover, encode, field, request, send};

const POLL_INTERVAL_S: u64 = 5;
const WAIT_S_MAX: u64 = 1_800;

/// Calls `show` with a URL and a code, and returns the ID token once the person has confirmed that code there.
///
/// # Errors
/// The provider is unreachable or refuses, or the code expires.
pub async fn device_flow(
    client: &Client,
    issuer: &str,
    (client_id, scope): (&str, &str),
    show: impl FnOnce(&str, &str),
) -> Result<String, Error> {
    let metadata = discover(client, issuer).await?;
    let grant =
        send(client, request(field(&metadata, "device_authorization_endpoint")?, &[("client_id", client_id), ("scope", scope)])?)
            .await?;
    let form = [
        ("grant_type", "urn:ietf:params:oauth:grant-type:device_code"),
        ("device_code", field(&grant, "device_code")?),
        ("client_id", client_id),
    ];
    let poll = request(field(&metadata, "token_endpoint")?, &form)?;
    show(field(&grant, "verification_uri_complete").or_else(|_| field(&grant, "verification_uri"))?, field(&grant, "user_code")?);
    let seconds = |name: &str, default| Duration::from_secs(grant[name].as_u64().unwrap_or(default).clamp(1, WAIT_S_MAX));
    let (deadline, mut interval) = (Instant::now() + seconds("expires_in", WAIT_S_MAX), seconds("interval", POLL_INTERVAL_S));
    while Instant::now() < deadline {
        sleep(interval).await;
        let response = send(client, poll.clone()).await?;
        match response["error"].as_str() {
            Some("authorization_pending") => {}
            Some("slow_down") => interval += Duration::from_secs(POLL_INTERVAL_S),
            Some(_) | None => return field(&response, "id_token").map(str::to_owned),
        }
    }
    Err(Error::Refused("the code was not confirmed in time; log in again".to_owned()))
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
        hashed(&format!("{parameter} {} {}", self.issuer, self.secret))
    }

    pub(crate) fn url(&self, provider: &Provider, metadata: &Value) -> Result<String, Error> {
        let query = encode(&[
            ("response_type", "code"),
            ("client_id", provider.client_id.as_deref().unwrap_or_default()),
            ("redirect_uri", self.redirect_uri),
            ("scope", &provider.scope()),
            ("state", &self.derived("state")),
            ("nonce", &self.derived("nonce")),
            ("code_challenge", &hashed(&self.derived("code_verifier"))),
            ("code_challenge_method", "S256"),
        ]);
        let endpoint = field(metadata, "authorization_endpoint")?;
        Ok(format!("{endpoint}{}{query}", if endpoint.contains('?') { '&' } else { '?' }))
    }

    pub(crate) async fn exchange(
        &self,
        client: &Client,
        provider: &Provider,
        metadata: &Value,
        code: &str,
    ) -> Result<String, Error> {
        let (id, verifier) = (provider.client_id.as_deref().unwrap_or_default(), self.derived("code_verifier"));
        let form = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", self.redirect_uri),
            ("client_id", id),
            ("code_verifier", &verifier),
        ];
        let mut request = request(field(metadata, "token_endpoint")?, &form)?;
        let basic =
            |secret: &String| format!("Basic {}", STANDARD.encode(encode(&[(id, secret)]).replacen('=', ":", 1))).parse().ok();
        request.headers.extend(provider.client_secret.as_ref().and_then(basic).map(|value| (http::header::AUTHORIZATION, value)));
        field(&send(client, request).await?, "id_token").map(str::to_owned)
    }
}

fn hashed(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(digest(&SHA256, text.as_bytes()))
}
