//! `POST` and `GET /v1/check`: JSON or a query in, JSON out.

use bytes::Bytes;
use futures_util::FutureExt as _;
use http::header::{CACHE_CONTROL, ETAG};
use http::{HeaderValue, Response, StatusCode};
use http_body_util::{BodyExt, LengthLimitError, Limited};

use tidegate_check::CheckResponse;
use tidegate_eligibility::Reason;

use crate::body::{Body, RequestBody};
use crate::check_service::{CheckFuture, CheckService};
use crate::coding::Coding;
use crate::limits;
use crate::problem::Refusal;
use crate::request_origin::RequestOrigin;
use crate::response::{JSON, etag, if_none_match, respond};

/// A response with its reason code, for the metrics.
pub(crate) type CheckResult = (Reason, Response<Body>);

/// Reads and decodes a body, subject to a size limit and a timeout.
pub(crate) async fn read_body<B: RequestBody>(body: &mut B, coding: Coding, max: usize) -> Result<Bytes, Refusal> {
    // `Content-Length`.
    if body.size_hint().lower() > max as u64 {
        return Err(Refusal::BodyTooLarge { max });
    }
    let mut reading = std::pin::pin!(Limited::new(body, max).collect());
    // The body has usually arrived, which saves the timer.
    let read = match reading.as_mut().now_or_never() {
        Some(read) => Ok(read),
        None => Box::pin(tokio::time::timeout(limits::BODY_TIMEOUT, reading)).await,
    };
    match read {
        Err(_) => Err(Refusal::BodyTooSlow { max_s: limits::BODY_TIMEOUT.as_secs() }),
        Ok(Ok(body)) => coding.decoded(body.to_bytes(), max),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(Refusal::BodyTooLarge { max }),
        Ok(Err(error)) => Err(Refusal::InvalidRequest { field: None, rule: format!("cannot read the body: {error}") }),
    }
}

/// Handles `POST /v1/check`, ignoring conditional headers.
pub(crate) fn post<'a>(
    check_service: &'a CheckService,
    body: &[u8],
    origin: RequestOrigin<'a>,
) -> Result<CheckFuture<'a, CheckResult>, Refusal> {
    require_shallow(body)?;
    let request = tidegate_check::request_from_json(body)?;
    Ok(check_service.check(request, origin.device_token(), move |check| (check.reason, to_http(check, origin))))
}

/// Refuses JSON that nests beyond [`limits::BODY_DEPTH_MAX`], which no valid request does.
pub(crate) fn require_shallow(body: &[u8]) -> Result<(), Refusal> {
    let mut depth = 0_usize;
    let mut bytes = body.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth = depth.saturating_sub(1),
            b'"' => skip_string(&mut bytes),
            _ => {} // Scalars and white space do not nest.
        }
        if depth > limits::BODY_DEPTH_MAX {
            return Err(Refusal::malformed(format!("body must nest at most {} deep", limits::BODY_DEPTH_MAX)));
        }
    }
    Ok(())
}

/// Skips to the closing quote of a string.
fn skip_string(bytes: &mut std::slice::Iter<'_, u8>) {
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => return,
            b'\\' => {
                bytes.next();
            }
            _ => {} // Part of the text.
        }
    }
}

/// Handles `GET /v1/check`.
pub(crate) fn get<'a>(
    check_service: &'a CheckService,
    query: &str,
    origin: RequestOrigin<'a>,
) -> Result<CheckFuture<'a, CheckResult>, Refusal> {
    if query.len() > limits::QUERY_BYTES_MAX {
        return Err(Refusal::QueryTooLong { max: limits::QUERY_BYTES_MAX });
    }
    let request = tidegate_check::request_from_query(query)?;
    // A nonce or a trace needs a new response.
    let is_conditional = request.nonce.is_none() && !request.explain;
    Ok(check_service.check(request, origin.device_token(), move |check| {
        (check.reason, if is_conditional { conditional(check, origin) } else { to_http(check, origin) })
    }))
}

fn to_http(check: &CheckResponse<'_>, origin: RequestOrigin<'_>) -> Response<Body> {
    respond(StatusCode::OK, JSON, origin.with_absolute_urls(check, |check| check.to_json()))
}

/// Adds a weak ETag of the decision, or responds with 304. The tag is equal on all nodes, because it excludes staleness, node,
/// retry delay and expiry.
fn conditional(check: &CheckResponse<'_>, origin: RequestOrigin<'_>) -> Response<Body> {
    let mut decision = String::with_capacity(512);
    CheckResponse { expires_at: None, ..check.clone() }.write_decision(&mut decision);
    let tag = etag(&decision);
    let mut response = if if_none_match(origin.headers).any(|cached| cached == "*" || cached == tag) {
        let mut response = Response::new(Body::default());
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        response
    } else {
        to_http(check, origin)
    };
    response.headers_mut().insert(ETAG, HeaderValue::try_from(["W/", &tag].concat()).expect("an ETag is ASCII"));
    response
}
