//! Requests to a provider.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Method, StatusCode};
use serde_json::Value;
use tidegate_http::{Client, Request, Timeouts};
use tokio::time::Instant;

use crate::error::Error;
use crate::file::Provider;

/// Two requests fit into a client's default timeout.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(4);
const RETRY_DELAYS: [Duration; 2] = [Duration::from_millis(200), Duration::from_millis(800)];
/// No retry begins after a failure that took this long.
const RETRY_WINDOW: Duration = Duration::from_secs(2);
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// The provider's metadata.
///
/// # Errors
/// It does not respond, or names another issuer.
pub async fn discover(client: &Client, issuer: &str) -> Result<Value, Error> {
    let metadata = get(client, &format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'))).await?;
    match field(&metadata, "issuer")? {
        own if own == issuer => Ok(metadata),
        own => Err(Error::Unavailable(format!("its issuer is {own:?}, not {issuer:?}"))),
    }
}

pub(crate) async fn get(client: &Client, url: &str) -> Result<Value, Error> {
    let request = request(Method::GET, url)?;
    Ok(retry(|| send(client, request.clone())).await?.1)
}

/// Posts a form to an endpoint of the metadata, and adds the client's id and secret. The response may be an OAuth error.
pub(crate) async fn post(
    client: &Client,
    provider: &Provider,
    metadata: &Value,
    endpoint: &str,
    mut form: Vec<(String, String)>,
) -> Result<(u16, Vec<u8>), Error> {
    let (mut request, id) = (request(Method::POST, field(metadata, endpoint)?)?, provider.client_id.clone().unwrap_or_default());
    let methods = metadata["token_endpoint_auth_methods_supported"].as_array();
    match &provider.client_secret {
        Some(secret) if methods.is_none_or(|methods| methods.iter().any(|method| method == "client_secret_basic")) => {
            let pair = STANDARD.encode(encode(&[(id.clone(), secret.clone())]).replacen('=', ":", 1));
            request.headers.extend(format!("Basic {pair}").parse().ok().map(|value| (AUTHORIZATION, value)));
        }
        secret => form.extend(secret.clone().map(|secret| ("client_secret".to_owned(), secret))),
    }
    form.push(("client_id".to_owned(), id));
    request.body = encode(&form).into();
    request.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"));
    let (status, mut body) = send(client, request).await?;
    // Tidegate needs only the ID token.
    if let Some(fields) = body.as_object_mut().filter(|fields| fields.contains_key("id_token")) {
        fields.retain(|name, _| name == "id_token");
        fields.extend([("access_token", ""), ("token_type", "bearer")].map(|(name, value)| (name.to_owned(), value.into())));
    }
    Ok((status.as_u16(), body.to_string().into_bytes()))
}

/// Repeats `attempt` after a temporary failure.
pub(crate) async fn retry<T, F: Future<Output = Result<T, Error>>>(attempt: impl Fn() -> F) -> Result<T, Error> {
    let began = Instant::now();
    for delay in RETRY_DELAYS {
        match attempt().await {
            Err(Error::Unavailable(_)) if began.elapsed() < RETRY_WINDOW => tokio::time::sleep(delay).await,
            result => return result,
        }
    }
    attempt().await
}

pub(crate) fn field<'v>(response: &'v Value, name: &str) -> Result<&'v str, Error> {
    response[name].as_str().ok_or_else(|| Error::Unavailable(format!("its metadata has no {name}")))
}

fn request(method: Method, url: &str) -> Result<Request, Error> {
    let mut request = Request::new(method, url.parse().map_err(unavailable)?, Timeouts::total(TIMEOUT));
    request.headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
    Ok(request)
}

/// Fails on a temporary error: no response, a 5xx, a 429 other than `slow_down`, or a body that is not JSON.
async fn send(client: &Client, request: Request) -> Result<(StatusCode, Value), Error> {
    let mut response = client.send(request).await.map_err(unavailable)?;
    let (body, status) = (response.bytes(RESPONSE_BYTES_MAX).await.map_err(unavailable)?, response.status());
    let is_temporary =
        |json: &Value| status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS && json["error"] != "slow_down";
    let json = serde_json::from_slice(&body).ok().filter(|json| !is_temporary(json));
    json.map(|json| (status, json))
        .ok_or_else(|| Error::Unavailable(format!("{} returned {status} without usable JSON", response.url)))
}

fn encode(form: &[(String, String)]) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish()
}

pub(crate) fn unavailable(cause: impl ToString) -> Error {
    Error::Unavailable(cause.to_string())
}
