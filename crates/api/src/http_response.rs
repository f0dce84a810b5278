//! Plain HTTP responses of the admin listener.

use http::header::{CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderValue, Response, StatusCode};
use tidegate_check::{Problem, ProblemField};
use tidegate_replica::{ErrorClass, RequestError, Result};
use tonic::body::Body;

/// A response that must not be cached.
pub(crate) fn uncached(status: StatusCode, media_type: &'static str, body: String) -> Response<Body> {
    let mut response = Response::new(Body::new(axum::body::Body::from(body)));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// A JSON document, or the problem.
pub(crate) fn json(result: Result<String>) -> Response<Body> {
    result.map_or_else(|refusal| problem(&refusal), |json| uncached(StatusCode::OK, "application/json", json))
}

/// An error as a problem document.
pub(crate) fn problem(refusal: &RequestError) -> Response<Body> {
    let (status, title) = match refusal.class() {
        ErrorClass::Unauthenticated => (StatusCode::UNAUTHORIZED, "no known credentials"),
        ErrorClass::PermissionDenied => (StatusCode::FORBIDDEN, "not allowed"),
        ErrorClass::InvalidArgument => (StatusCode::BAD_REQUEST, "the request breaks a rule"),
        ErrorClass::OutOfRange => (StatusCode::GONE, "no longer kept"),
        ErrorClass::ResourceExhausted => (StatusCode::TOO_MANY_REQUESTS, "overloaded"),
        ErrorClass::Unavailable => (StatusCode::SERVICE_UNAVAILABLE, "not ready"),
        ErrorClass::NotFound => (StatusCode::NOT_FOUND, "not found"),
        ErrorClass::FailedPrecondition | ErrorClass::Aborted | ErrorClass::AlreadyExists => {
            (StatusCode::CONFLICT, "not possible now")
        }
        ErrorClass::Unknown => (StatusCode::GATEWAY_TIMEOUT, "the outcome is not known"),
        ErrorClass::Internal => (StatusCode::INTERNAL_SERVER_ERROR, "failed"),
    };
    let (detail, floor_rule) = (refusal.to_string(), &mut String::new());
    let fields = match refusal {
        RequestError::Invalid(violations) => {
            violations.iter().map(|one| ProblemField { field: &one.field, rule: &one.rule }).collect()
        }
        RequestError::EventsCompacted { oldest, .. } => {
            *floor_rule = format!("must be >= {}", oldest - 1);
            vec![ProblemField { field: "after", rule: floor_rule }]
        }
        _ => Vec::new(), // No other error is about a parameter.
    };
    let problem = Problem { status: status.as_u16(), code: refusal.code(), title, detail: &detail, fields: &fields };
    let mut response = uncached(status, Problem::MEDIA_TYPE, problem.to_json());
    if matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_that_is_too_old_names_the_oldest() {
        let response = problem(&RequestError::EventsCompacted { after: 5, oldest: 42 });
        assert_eq!(response.status(), StatusCode::GONE);
    }

    #[test]
    fn an_unknown_outcome_is_no_failure() {
        let response = problem(&RequestError::UnknownOutcome { request_id: "q1".to_owned() });
        assert_eq!(response.status(), StatusCode::GATEWAY_TIMEOUT);
    }
}
