//! Request errors, and their only mapping to HTTP and gRPC statuses. Error codes are stable.

use http::header::{ACCEPT_ENCODING, ALLOW, RETRY_AFTER};
use http::{HeaderValue, Response, StatusCode};
use tidegate_check::{BadRequest, Problem, ProblemField};
use tonic::Code;

use crate::body::Body;
use crate::response::respond;

/// The result of an HTTP handler.
pub(crate) type HttpResult = Result<Response<Body>, Refusal>;

/// Why a request got no decision.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("{}{rule}", .field.as_ref().map(|field| format!("{field}: ")).unwrap_or_default())]
    InvalidRequest { field: Option<String>, rule: String },
    #[error("{0}")]
    Unauthenticated(String),
    #[error("no product has this id")]
    UnknownProduct,
    #[error("{}", .why.as_ref().map_or("this node has no snapshot to decide on yet".to_owned(), |why| format!("this node is not ready: {why}")))]
    NotReady { why: Option<String>, retry_after_s: u64 },
    /// The node is ready, but lacks something for this request.
    #[error("{why}")]
    Unavailable { why: String, retry_after_s: u64 },
    #[error("body must be <= {max} bytes")]
    BodyTooLarge { max: usize },
    #[error("Content-Encoding {coding:?} must be gzip, or omitted")]
    UnsupportedEncoding { coding: String },
    #[error("query must be <= {max} bytes")]
    QueryTooLong { max: usize },
    #[error("body must arrive within {max_s} s")]
    BodyTooSlow { max_s: u64 },
    #[error("{in_flight_max} checks are waiting already")]
    Overloaded { in_flight_max: usize, retry_after_s: u64 },
    #[error("the event log is busy or has no leader; retry later")]
    TooManyEvents { retry_after_s: u64 },
    #[error("product {product} is near or over its fleet quota")]
    QuotaFull { product: String, retry_after_s: u64 },
    #[error("no node can ingest events now")]
    EventsUnavailable { retry_after_s: u64 },
    #[error("nothing is served at this path")]
    NotFound,
    #[error("this path only allows {allow}")]
    MethodNotAllowed { allow: &'static str },
}

impl Refusal {
    /// An invalid request, where no single field is at fault.
    pub(crate) fn malformed(rule: impl Into<String>) -> Self {
        Self::InvalidRequest { field: None, rule: rule.into() }
    }

    pub(crate) fn field(field: impl Into<String>, rule: impl Into<String>) -> Self {
        Self::InvalidRequest { field: Some(field.into()), rule: rule.into() }
    }

    /// Error code, HTTP status, gRPC status and title.
    fn mapping(&self) -> (&'static str, u16, Code, &'static str) {
        match self {
            Self::InvalidRequest { .. } => ("INVALID_REQUEST", 400, Code::InvalidArgument, "invalid request"),
            Self::Unauthenticated(_) => ("UNAUTHENTICATED", 401, Code::Unauthenticated, "unauthenticated"),
            Self::UnknownProduct => ("UNKNOWN_PRODUCT", 404, Code::NotFound, "unknown product"),
            Self::NotReady { .. } | Self::Unavailable { .. } => ("NOT_READY", 503, Code::Unavailable, "not ready"),
            Self::BodyTooLarge { .. } => ("BODY_TOO_LARGE", 413, Code::ResourceExhausted, "body too large"),
            Self::UnsupportedEncoding { .. } => ("UNSUPPORTED_ENCODING", 415, Code::InvalidArgument, "unsupported encoding"),
            Self::QueryTooLong { .. } => ("QUERY_TOO_LONG", 414, Code::InvalidArgument, "query too long"),
            Self::BodyTooSlow { .. } => ("BODY_TOO_SLOW", 408, Code::DeadlineExceeded, "body too slow"),
            Self::Overloaded { .. } => ("OVERLOADED", 503, Code::ResourceExhausted, "overloaded"),
            Self::TooManyEvents { .. } => ("BUSY", 429, Code::ResourceExhausted, "overloaded"),
            Self::QuotaFull { .. } => ("BUSY", 429, Code::ResourceExhausted, "quota exceeded"),
            Self::EventsUnavailable { .. } => ("NO_LEADER", 503, Code::Unavailable, "not ready"),
            Self::NotFound => ("NOT_FOUND", 404, Code::Unimplemented, "not found"),
            Self::MethodNotAllowed { .. } => ("METHOD_NOT_ALLOWED", 405, Code::InvalidArgument, "method not allowed"),
        }
    }

    pub(crate) fn code(&self) -> &'static str {
        self.mapping().0
    }

    fn retry_after_s(&self) -> Option<u64> {
        match self {
            Self::NotReady { retry_after_s, .. }
            | Self::Unavailable { retry_after_s, .. }
            | Self::Overloaded { retry_after_s, .. }
            | Self::TooManyEvents { retry_after_s }
            | Self::QuotaFull { retry_after_s, .. }
            | Self::EventsUnavailable { retry_after_s } => Some(*retry_after_s),
            _ => None, // A retry would fail too.
        }
    }

    /// The problem document.
    pub(crate) fn to_json(&self) -> String {
        let detail = self.to_string();
        let field = match self {
            Self::InvalidRequest { field: Some(field), rule } => Some(ProblemField { field, rule }),
            _ => None, // No other refusal is about a field.
        };
        let (code, status, _, title) = self.mapping();
        Problem { status, code, title, detail: &detail, fields: field.as_slice() }.to_json()
    }

    /// The `application/problem+json` response.
    pub(crate) fn to_http(&self) -> Response<Body> {
        let status = StatusCode::from_u16(self.mapping().1).expect("the mapping has valid statuses");
        let mut response = respond(status, Problem::MEDIA_TYPE, self.to_json());
        let headers = response.headers_mut();
        if let Some(seconds) = self.retry_after_s() {
            headers.insert(RETRY_AFTER, HeaderValue::from(seconds));
        }
        match self {
            Self::Unauthenticated(_) => drop(headers.insert(http::header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"))),
            Self::MethodNotAllowed { allow } => drop(headers.insert(ALLOW, HeaderValue::from_static(allow))),
            Self::UnsupportedEncoding { .. } => drop(headers.insert(ACCEPT_ENCODING, HeaderValue::from_static("gzip"))),
            _ => {} // No further headers.
        }
        response
    }

    /// The refusal as a gRPC status; the stable code leads the message, as in `NOT_READY: ...`.
    pub(crate) fn to_grpc(&self) -> tonic::Status {
        let (code, _, status, _) = self.mapping();
        tonic::Status::new(status, format!("{code}: {self}"))
    }
}

impl From<tidegate_signing::Unproven> for Refusal {
    fn from(cause: tidegate_signing::Unproven) -> Self {
        Self::Unauthenticated(cause.to_string())
    }
}

impl From<BadRequest> for Refusal {
    fn from(bad: BadRequest) -> Self {
        match bad {
            BadRequest::TooLarge { max, .. } => Self::BodyTooLarge { max },
            BadRequest::Malformed { rule } => Self::InvalidRequest { field: None, rule },
            BadRequest::Field { field, rule } => Self::InvalidRequest { field: Some(field), rule: rule.into_owned() },
        }
    }
}
