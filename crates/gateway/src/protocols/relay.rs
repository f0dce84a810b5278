//! Relays stateful requests from an edge to a node.

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use tidegate_dialects::Route;

use super::{ProtocolHandler, ProtocolRequest, header};
use crate::body::Body;
use crate::gateway::Gateway;
use crate::memory::Relayed;
use crate::problem::Refusal;

/// Forwarded request headers.
const HEADERS: [&str; 6] =
    ["accept", "authorization", "content-type", "fleet-lock-protocol", "if-none-match", "x-forwarded-proto"];

/// The node's response; `Err` if none is reachable, and `None` if this process is a node.
pub(super) async fn relayed(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> Option<Result<Response<Body>, ()>> {
    let given = HEADERS.iter().filter_map(|name| Some(((*name).to_owned(), header(http.headers, name)?.to_owned())));
    let mut headers: Vec<(String, String)> = given.collect();
    let host = http.authority.or_else(|| header(http.headers, "host")).unwrap_or("localhost");
    headers.push(("host".to_owned(), host.to_owned()));
    if headers.iter().all(|(name, _)| name != "x-forwarded-proto") {
        headers.push(("x-forwarded-proto".to_owned(), if handler.has_tls { "https" } else { "http" }.to_owned()));
    }
    let query = if http.query.is_empty() { String::new() } else { format!("?{}", http.query) };
    let request = Relayed {
        method: http.method.to_string(),
        path: format!("{}{query}", http.path),
        status: 0,
        headers,
        body: Bytes::copy_from_slice(http.body),
    };
    let answer = handler.checks.source().relay(request)?.await;
    Some(answer.map_err(|refused| tracing::debug!(?refused, "no node answers for this edge")).map(read))
}

fn read(answer: Relayed) -> Response<Body> {
    let mut response = Response::new(Body::whole(answer.body));
    *response.status_mut() = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::BAD_GATEWAY);
    for (name, value) in answer.headers {
        if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), HeaderValue::try_from(value)) {
            response.headers_mut().insert(name, value);
        }
    }
    response
}

/// The side of the node.
pub(crate) async fn answer(gateway: &Gateway, relayed: Relayed) -> Relayed {
    let mut request = Request::builder().method(relayed.method.as_str()).uri(&relayed.path);
    for (name, value) in &relayed.headers {
        request = request.header(name, value);
    }
    let response = match request.body(Full::new(relayed.body)) {
        Ok(request) if Route::of(request.uri().path()).is_some_and(|(route, _)| route.is_stateful()) => {
            Box::pin(gateway.handle(request)).await
        }
        Ok(_) | Err(_) => Refusal::NotFound.to_http(),
    };
    let (head, body) = response.into_parts();
    let text = |(name, value): (&HeaderName, &HeaderValue)| Some((name.to_string(), value.to_str().ok()?.to_owned()));
    Relayed {
        status: head.status.as_u16(),
        headers: head.headers.iter().filter_map(text).collect(),
        body: body.collect().await.map(|body| body.to_bytes()).unwrap_or_default(),
        ..Relayed::default()
    }
}
