//! Relays stateful requests from an edge to a node.

use std::collections::BTreeMap;

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Response, StatusCode};
use tidegate_proto::edge::v1::{RelayRequest, RelayResponse};

use super::{ProtocolHandler, ProtocolRequest};
use crate::body::Body;
use crate::request_origin::FORWARDED_PREFIX;
use crate::response::header;

/// Forwarded request headers.
const HEADERS: [&str; 6] = ["accept", "authorization", "content-type", "fleet-lock-protocol", "if-none-match", "x-men-signature"];

/// Marks a request from an edge that serves files only at `/v1/payloads/SHA256`. Newer edges always send their path prefix.
pub(crate) const OLD_EDGE: &str = "x-tidegate-old-edge";

/// The node's response; `Err` if none is reachable, and `None` if this process is a node.
pub(super) async fn relayed(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> Option<Result<Response<Body>, ()>> {
    let response = handler.checks.source().relay(&|| to_relay_request(handler, http))?;
    Some(response.await.map_err(|refused| tracing::debug!(?refused, "cannot relay a device request")).map(to_http))
}

fn to_relay_request(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> RelayRequest {
    let given = HEADERS.iter().filter_map(|name| Some(((*name).to_owned(), header(http.headers, name)?.to_owned())));
    let mut headers: BTreeMap<String, String> = given.collect();
    let base_url = http.origin(handler).base_url();
    let (scheme, rest) = base_url.split_once("://").expect("a base URL has a scheme");
    let (host, prefix) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let origin = [("x-forwarded-proto", scheme), ("host", host), (FORWARDED_PREFIX, prefix)];
    headers.extend(origin.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let query = if http.query.is_empty() { String::new() } else { format!("?{}", http.query) };
    RelayRequest {
        method: http.method.to_string(),
        path: format!("{}{query}", http.path),
        headers,
        body: Bytes::copy_from_slice(http.body),
    }
}

pub(crate) fn to_http(relayed: RelayResponse) -> Response<Body> {
    let mut response = Response::new(Body::full(relayed.body));
    let status = u16::try_from(relayed.status).unwrap_or_default();
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY);
    for (name, value) in relayed.headers {
        if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), HeaderValue::try_from(value)) {
            response.headers_mut().insert(name, value);
        }
    }
    response
}
