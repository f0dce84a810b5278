//! JSON requests to a provider.

use std::time::Duration;

use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderValue, Method};
use serde_json::Value;
use tidegate_http::{Client, Request, Timeouts};

use crate::error::Error;

/// Two requests fit into a client's default timeout.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(4);
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// The provider's metadata.
pub(crate) async fn discover(client: &Client, issuer: &str) -> Result<Value, Error> {
    let metadata =
        send(client, request(&format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/')), &[])?).await?;
    match field(&metadata, "issuer")? {
        own if own == issuer => Ok(metadata),
        own => Err(Error::Unavailable(format!("its issuer is {own:?}, not {issuer:?}"))),
    }
}

/// A POST of a form, or a GET if that is empty.
pub(crate) fn request(url: &str, form: &[(&str, &str)]) -> Result<Request, Error> {
    let mut request = Request::new(Method::GET, url.parse().map_err(unavailable)?, Timeouts::total(TIMEOUT));
    request.headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
    if !form.is_empty() {
        (request.method, request.body) = (Method::POST, encode(form).into());
        request.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"));
    }
    Ok(request)
}

pub(crate) fn encode(form: &[(&str, &str)]) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish()
}

/// The response may be an OAuth error, which [`field`] reports.
pub(crate) async fn send(client: &Client, request: Request) -> Result<Value, Error> {
    let mut response = client.send(request).await.map_err(unavailable)?;
    let body = response.bytes(RESPONSE_BYTES_MAX).await.map_err(unavailable)?;
    let json = serde_json::from_slice(&body).ok().filter(|_| !response.status().is_server_error());
    json.ok_or_else(|| Error::Unavailable(format!("{} returned {} without usable JSON", response.url, response.status())))
}

pub(crate) fn field<'v>(response: &'v Value, name: &str) -> Result<&'v str, Error> {
    response[name].as_str().ok_or_else(|| match response["error"].as_str() {
        Some(code) => Error::Refused(format!(
            "the identity provider refused: {code:?} {:?}",
            response["error_description"].as_str().unwrap_or_default()
        )),
        None => Error::Unavailable(format!("its response has no {name}")),
    })
}

fn unavailable(error: tidegate_http::Error) -> Error {
    Error::Unavailable(error.to_string())
}
