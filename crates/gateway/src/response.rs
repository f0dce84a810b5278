//! Builds HTTP responses, and reads the request headers that they depend on.

use bytes::Bytes;
use http::header::{CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE, ETAG, IF_NONE_MATCH};
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use http_body::Body as _;
use siphasher::sip128::SipHasher13;

use crate::body::Body;

pub(crate) const JSON: &str = "application/json";

/// A 200 response without cache headers.
#[inline]
pub(crate) fn of_type(media_type: &'static str, body: impl Into<Bytes>) -> Response<Body> {
    let mut response = Response::new(Body::full(body));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    response
}

/// Turns a `GET` response into a `HEAD` response.
pub(crate) fn head_only(response: Response<Body>) -> Response<Body> {
    let (mut head, body) = response.into_parts();
    if let Some(length) = body.size_hint().exact() {
        head.headers.insert(CONTENT_LENGTH, HeaderValue::from(length));
    }
    Response::from_parts(head, Body::full(Bytes::new()))
}

/// A response that must not be cached.
#[inline]
pub(crate) fn respond(status: StatusCode, media_type: &'static str, body: impl Into<Bytes>) -> Response<Body> {
    let mut response = of_type(media_type, body);
    *response.status_mut() = status;
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// A response with an ETag, or 304 if the client has it already.
pub(crate) fn tagged(headers: &HeaderMap, media_type: &'static str, body: String) -> Response<Body> {
    TaggedBody::new(body).into_response(headers, media_type)
}

/// A body with its ETag. Clones share the bytes.
#[derive(Clone)]
pub(crate) struct TaggedBody {
    tag: HeaderValue,
    bytes: Bytes,
}

impl TaggedBody {
    pub(crate) fn new(body: String) -> Self {
        Self { tag: HeaderValue::try_from(etag(&body)).expect("an ETag is ASCII"), bytes: body.into() }
    }

    /// See [`tagged`].
    pub(crate) fn into_response(self, headers: &HeaderMap, media_type: &'static str) -> Response<Body> {
        let mut response = if if_none_match(headers).any(|cached| self.tag == cached) {
            respond(StatusCode::NOT_MODIFIED, media_type, "")
        } else {
            of_type(media_type, self.bytes)
        };
        response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("private, no-cache"));
        response.headers_mut().insert(ETAG, self.tag);
        response
    }
}

/// A quoted hash of `content`, equal on all nodes.
pub(crate) fn etag(content: &str) -> String {
    format!("\"{:032x}\"", SipHasher13::new().hash(content.as_bytes()).as_u128())
}

/// The tags in `If-None-Match`, without `W/`, for the weak comparison of RFC 9110.
pub(crate) fn if_none_match(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    let values = headers.get_all(IF_NONE_MATCH).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).map(|tag| tag.trim().trim_start_matches("W/"))
}

/// The trimmed value of a header, unless it is empty.
pub(crate) fn header<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    headers.get(name).and_then(|value| value.to_str().ok()).map(str::trim).filter(|text| !text.is_empty())
}
