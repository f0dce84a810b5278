//! Request errors, and their only mapping to HTTP and gRPC statuses. Error codes are stable.

use http::header::{ACCEPT_ENCODING, ALLOW, CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderValue, Response, StatusCode};
use tidegate_check::{Problem, ProblemField};

use crate::body::Body;

/// Why a request got no decision.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("{}{rule}", .field.as_ref().map(|field| format!("{field}: ")).unwrap_or_default())]
    InvalidRequest { field: Option<String>, rule: String },
    #[error("no product of this id")]
    UnknownProduct,
    #[error("{}", .why.as_ref().map_or("this node has no snapshot to decide on yet".to_owned(), |why| format!("this node decides nothing now: {why}")))]
    NotReady { why: Option<String>, retry_after_s: u64 },
    #[error("body must be <= {max} bytes")]
    BodyTooLarge { max: usize },
    #[error("Content-Encoding {coding:?} must be gzip, or left out")]
    UnsupportedEncoding { coding: String },
    #[error("query must be <= {max} bytes")]
    QueryTooLong { max: usize },
    #[error("body must arrive within {max_s} s")]
    BodyTooSlow { max_s: u64 },
    #[error("{in_flight_max} checks are waiting already")]
    Overloaded { in_flight_max: usize, retry_after_s: u64 },
    #[error("too many events are on their way already")]
    TooManyEvents { retry_after_s: u64 },
    #[error("no node can take events in now")]
    EventsUnavailable { retry_after_s: u64 },
    #[error("nothing is served at this path")]
    NotFound,
    #[error("this path takes {allow} only")]
    MethodNotAllowed { allow: &'static str },
}

impl Refusal {
    pub(crate) fn code(&self) -> &'static str {
        match self {
            Self::InvalidRequest { .. } => "INVALID_REQUEST",
            Self::UnknownProduct => "UNKNOWN_PRODUCT",
            Self::NotReady { .. } => "NOT_READY",
            Self::BodyTooLarge { .. } => "BODY_TOO_LARGE",
            Self::UnsupportedEncoding { .. } => "UNSUPPORTED_ENCODING",
            Self::QueryTooLong { .. } => "QUERY_TOO_LONG",
            Self::BodyTooSlow { .. } => "BODY_TOO_SLOW",
            Self::Overloaded { .. } => "OVERLOADED",
            Self::TooManyEvents { .. } => "BUSY",
            Self::EventsUnavailable { .. } => "NO_LEADER",
            Self::NotFound => "NOT_FOUND",
            Self::MethodNotAllowed { .. } => "METHOD_NOT_ALLOWED",
        }
    }

    fn status(&self) -> StatusCode {
        match self {
            Self::InvalidRequest { .. } => StatusCode::BAD_REQUEST,
            Self::UnknownProduct | Self::NotFound => StatusCode::NOT_FOUND,
            Self::NotReady { .. } | Self::Overloaded { .. } | Self::EventsUnavailable { .. } => StatusCode::SERVICE_UNAVAILABLE,
            Self::TooManyEvents { .. } => StatusCode::TOO_MANY_REQUESTS,
            Self::BodyTooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            Self::UnsupportedEncoding { .. } => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::QueryTooLong { .. } => StatusCode::URI_TOO_LONG,
            Self::BodyTooSlow { .. } => StatusCode::REQUEST_TIMEOUT,
            Self::MethodNotAllowed { .. } => StatusCode::METHOD_NOT_ALLOWED,
        }
    }

    fn title(&self) -> &'static str {
        match self {
            Self::InvalidRequest { .. } => "the request cannot be judged",
            Self::UnknownProduct => "unknown product",
            Self::NotReady { .. } => "not ready",
            Self::BodyTooLarge { .. } => "body too large",
            Self::UnsupportedEncoding { .. } => "unsupported encoding",
            Self::QueryTooLong { .. } => "query too long",
            Self::BodyTooSlow { .. } => "body too slow",
            Self::Overloaded { .. } | Self::TooManyEvents { .. } => "overloaded",
            Self::EventsUnavailable { .. } => "not ready",
            Self::NotFound => "not found",
            Self::MethodNotAllowed { .. } => "method not allowed",
        }
    }

    fn retry_after_s(&self) -> Option<u64> {
        match self {
            Self::NotReady { retry_after_s, .. }
            | Self::Overloaded { retry_after_s, .. }
            | Self::TooManyEvents { retry_after_s }
            | Self::EventsUnavailable { retry_after_s } => Some(*retry_after_s),
            _ => None, // Nothing gets better by asking again.
        }
    }

    /// The `application/problem+json` response.
    pub(crate) fn to_http(&self) -> Response<Body> {
        let detail = self.to_string();
        let field = match self {
            Self::InvalidRequest { field: Some(field), rule } => Some(ProblemField { field, rule }),
            _ => None, // No other refusal is about a field.
        };
        let problem = Problem {
            status: self.status().as_u16(),
            code: self.code(),
            title: self.title(),
            detail: &detail,
            fields: field.as_slice(),
        };
        let mut response = Response::new(Body::whole(problem.to_json()));
        *response.status_mut() = self.status();
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(Problem::MEDIA_TYPE));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        if let Some(seconds) = self.retry_after_s() {
            headers.insert(RETRY_AFTER, HeaderValue::from(seconds));
        }
        match self {
            Self::MethodNotAllowed { allow } => drop(headers.insert(ALLOW, HeaderValue::from_static(allow))),
            Self::UnsupportedEncoding { .. } => drop(headers.insert(ACCEPT_ENCODING, HeaderValue::from_static("gzip"))),
            _ => {} // Nothing more to say.
        }
        response
    }

    /// The refusal as a gRPC status; the stable code leads the message, as in `NOT_READY: ...`.
    pub(crate) fn to_grpc(&self) -> tonic::Status {
        let message = format!("{}: {self}", self.code());
        match self {
            Self::InvalidRequest { .. }
            | Self::UnsupportedEncoding { .. }
            | Self::QueryTooLong { .. }
            | Self::MethodNotAllowed { .. } => tonic::Status::invalid_argument(message),
            Self::UnknownProduct => tonic::Status::not_found(message),
            Self::NotFound => tonic::Status::unimplemented(message),
            Self::NotReady { .. } | Self::EventsUnavailable { .. } => tonic::Status::unavailable(message),
            Self::BodyTooLarge { .. } | Self::Overloaded { .. } | Self::TooManyEvents { .. } => {
                tonic::Status::resource_exhausted(message)
            }
            Self::BodyTooSlow { .. } => tonic::Status::deadline_exceeded(message),
        }
    }
}
