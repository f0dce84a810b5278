//! `POST` and `GET /v1/check`: JSON or a query in, JSON out.

use std::borrow::Cow;

use bytes::Bytes;
use futures_util::FutureExt as _;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, ETAG, IF_NONE_MATCH};
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use http_body::Body as HttpBody;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use siphasher::sip128::{Hasher128, SipHasher13};
use tidegate_check::{BadRequest, CheckAnswer, CheckRequest};
use tidegate_eligibility::Reason;

use crate::body::Body;
use crate::check_service::{CheckService, Checking};
use crate::limits;
use crate::problem::Refusal;
use crate::request_origin::RequestOrigin;

/// A response with its reason code, for the metrics.
pub(crate) type Decided = (Reason, Response<Body>);

/// Reads a body, subject to a size limit and a timeout.
pub(crate) async fn read_body<B>(body: &mut B, max: usize) -> Result<Bytes, Refusal>
where
    B: HttpBody<Data = Bytes> + Unpin + Send,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    // `Content-Length`.
    if body.size_hint().lower() > max as u64 {
        return Err(Refusal::BodyTooLarge { max });
    }
    let mut reading = std::pin::pin!(Limited::new(body, max).collect());
    // The body has usually arrived, which saves the timer.
    let read = match reading.as_mut().now_or_never() {
        Some(read) => Ok(read),
        None => Box::pin(tokio::time::timeout(limits::BODY_WAIT_MAX, reading)).await,
    };
    match read {
        Err(_) => Err(Refusal::BodyTooSlow { max_s: limits::BODY_WAIT_MAX.as_secs() }),
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(Refusal::BodyTooLarge { max }),
        Ok(Err(error)) => Err(Refusal::InvalidRequest { field: None, rule: format!("body broke off: {error}") }),
    }
}

/// Handles `POST /v1/check`, ignoring conditional headers.
pub(crate) fn post<'a>(
    check_service: &'a CheckService,
    body: &[u8],
    origin: RequestOrigin<'a>,
) -> Result<Checking<'a, Decided>, Refusal> {
    if is_too_deep(body) {
        let rule = format!("body must nest at most {} deep", limits::BODY_DEPTH_MAX);
        return Err(Refusal::InvalidRequest { field: None, rule });
    }
    let asked = tidegate_check::request_from_json(body).map_err(refusal)?;
    Ok(decide(check_service, asked, Tagging::Never, origin))
}

/// Whether JSON nests beyond [`limits::BODY_DEPTH_MAX`], which no valid request does.
fn is_too_deep(body: &[u8]) -> bool {
    let mut depth = 0_usize;
    let mut bytes = body.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth = depth.saturating_sub(1),
            b'"' => skip_text(&mut bytes),
            _ => {} // Scalars and white space do not nest.
        }
        if depth > limits::BODY_DEPTH_MAX {
            return true;
        }
    }
    false
}

/// Skips to the closing quote of a string.
fn skip_text(bytes: &mut std::slice::Iter<'_, u8>) {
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
) -> Result<Checking<'a, Decided>, Refusal> {
    if query.len() > limits::QUERY_BYTES_MAX {
        return Err(Refusal::QueryTooLong { max: limits::QUERY_BYTES_MAX });
    }
    let asked = tidegate_check::request_from_query(query).map_err(refusal)?;
    // A nonce or a trace needs a new response.
    let tagging = if asked.nonce.is_some() || asked.explain { Tagging::Never } else { Tagging::Compare(origin.headers) };
    Ok(decide(check_service, asked, tagging, origin))
}

/// Whether the answer gets an entity tag.
enum Tagging<'a> {
    Never,
    /// With one, compared with what these headers name.
    Compare(&'a HeaderMap),
}

fn decide<'a>(
    check_service: &'a CheckService,
    asked: CheckRequest,
    tagging: Tagging<'a>,
    origin: RequestOrigin<'a>,
) -> Checking<'a, Decided> {
    check_service.check(asked, origin.device_token(), move |answer| {
        let response = match tagging {
            Tagging::Never => whole(answer, None, origin),
            Tagging::Compare(headers) => tagged(answer, headers, origin),
        };
        (answer.reason, response)
    })
}

/// What a request that breaks a rule is answered, whichever way it came.
pub(crate) fn refusal(bad: BadRequest) -> Refusal {
    match bad {
        BadRequest::TooLarge { max, .. } => Refusal::BodyTooLarge { max },
        BadRequest::Malformed { rule } => Refusal::InvalidRequest { field: None, rule },
        BadRequest::Field { field, rule } => Refusal::InvalidRequest { field: Some(field), rule: rule.into_owned() },
    }
}

fn whole(answer: &CheckAnswer<'_>, tag: Option<HeaderValue>, origin: RequestOrigin<'_>) -> Response<Body> {
    let json = match origin.absolute(answer.artifacts) {
        Cow::Borrowed(_) => answer.to_json(),
        Cow::Owned(artifacts) => CheckAnswer { artifacts: &artifacts, ..answer.clone() }.to_json(),
    };
    let mut response = Response::new(Body::whole(json));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    finish(response, tag)
}

fn tagged(answer: &CheckAnswer<'_>, headers: &HeaderMap, origin: RequestOrigin<'_>) -> Response<Body> {
    let tag = entity_tag(answer);
    let is_known = headers.get_all(IF_NONE_MATCH).iter().any(|value| names(value, &tag));
    let tag = HeaderValue::from_str(&tag).expect("an entity tag is plain ASCII");
    if !is_known {
        return whole(answer, Some(tag), origin);
    }
    let mut response = Response::new(Body::whole(Bytes::new()));
    *response.status_mut() = StatusCode::NOT_MODIFIED;
    finish(response, Some(tag))
}

fn finish(mut response: Response<Body>, tag: Option<HeaderValue>) -> Response<Body> {
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if let Some(tag) = tag {
        headers.insert(ETAG, tag);
    }
    response
}

/// A weak ETag of the decision, equal on all nodes. It excludes the fields that vary per response: staleness, node, retry delay
/// and expiry.
fn entity_tag(answer: &CheckAnswer<'_>) -> String {
    let mut covered = String::with_capacity(512);
    CheckAnswer { expires_at: None, ..answer.clone() }.write_decision(&mut covered);
    let mut hasher = SipHasher13::new();
    std::hash::Hasher::write(&mut hasher, covered.as_bytes());
    format!("W/\"{:032x}\"", hasher.finish128().as_u128())
}

/// Whether an `If-None-Match` value names the tag, by the weak comparison of RFC 9110.
fn names(value: &HeaderValue, tag: &str) -> bool {
    let opaque = tag.trim_start_matches("W/");
    let Ok(value) = value.to_str() else { return false };
    value.split(',').map(str::trim).any(|named| named == "*" || named.trim_start_matches("W/") == opaque)
}
