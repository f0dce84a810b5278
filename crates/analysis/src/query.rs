//! One instant query of the Prometheus HTTP API.

use std::collections::BTreeMap;

use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, StatusCode};
use serde::Deserialize;
use tidegate_controller::{DueQuery, Series};
use tidegate_http::{Request, Timeouts};

use crate::endpoints::{Endpoints, TIMEOUT};

/// The size of a response: some thousand series.
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;
/// Characters of a server's error, and of a series' labels, that a status shows.
const SHOWN_CHARS_MAX: usize = 200;

/// Why a query has no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum QueryError {
    #[error("the leader's prometheus.file has no such endpoint for product {0}")]
    UnknownEndpoint(String),
    #[error(transparent)]
    Http(#[from] tidegate_http::Error),
    #[error("the server returned {0}")]
    Status(StatusCode),
    #[error("Prometheus refused it: {0}")]
    Refused(String),
    #[error("the result may be partial: {0}")]
    Partial(String),
    #[error("it must return an instant vector or a scalar of numbers")]
    ResultType,
    #[error("the response is not that of a Prometheus server; check the endpoint's url")]
    Malformed,
}

#[derive(Deserialize)]
#[serde(tag = "status", rename_all = "lowercase")]
enum Response {
    Success {
        data: serde_json::Value,
        /// Prometheus and Thanos name the stores that did not answer here. Remarks on the query go to `infos`.
        #[serde(default)]
        warnings: Vec<String>,
        /// The same for VictoriaMetrics.
        #[serde(default, rename = "isPartial")]
        is_partial: bool,
    },
    Error {
        error: String,
    },
}

#[derive(Deserialize)]
#[serde(tag = "resultType", content = "result", rename_all = "lowercase")]
enum Data {
    Vector(Vec<Element>),
    Scalar((f64, String)),
}

#[derive(Deserialize)]
struct Element {
    metric: BTreeMap<String, String>,
    value: (f64, String),
}

impl Endpoints {
    /// Follows no redirect, which could lead the headers elsewhere.
    pub(crate) async fn run(&self, query: &DueQuery) -> Result<Vec<Series>, QueryError> {
        let found = self.find(&query.endpoint, query.product.as_str());
        let (endpoint, client) = found.ok_or_else(|| QueryError::UnknownEndpoint(query.product.to_string()))?;
        let mut request = Request::new(Method::POST, endpoint.url.append("/api/v1/query"), Timeouts::total(TIMEOUT));
        request.headers.clone_from(&endpoint.headers);
        request.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"));
        request.body = form_urlencoded::Serializer::new(String::new()).append_pair("query", &query.promql).finish().into();
        let mut response = client.send(request).await?;
        parse(response.status(), &response.bytes(RESPONSE_BYTES_MAX).await?)
    }
}

fn parse(status: StatusCode, body: &[u8]) -> Result<Vec<Series>, QueryError> {
    let data = match serde_json::from_slice(body) {
        Ok(Response::Error { error }) => return Err(QueryError::Refused(shown(&error))),
        _ if !status.is_success() => return Err(QueryError::Status(status)),
        Ok(Response::Success { warnings, .. }) if !warnings.is_empty() => {
            return Err(QueryError::Partial(shown(&warnings.join("; "))));
        }
        Ok(Response::Success { is_partial: true, .. }) => {
            return Err(QueryError::Partial("some stores did not answer".to_owned()));
        }
        Ok(Response::Success { data, .. }) => serde_json::from_value(data).map_err(|_| QueryError::ResultType)?,
        Err(_) => return Err(QueryError::Malformed),
    };
    let elements = match data {
        Data::Vector(elements) => elements,
        Data::Scalar(value) => vec![Element { metric: BTreeMap::new(), value }],
    };
    let series = |Element { metric, value: (_, value) }| {
        let labels = Vec::from_iter(metric.iter().map(|(name, value)| format!("{name}={value:?}"))).join(", ");
        let labels = if labels.is_empty() { labels } else { format!("{{{}}}", shown(&labels)) };
        Ok(Series { labels, value: value.parse().map_err(|_| QueryError::ResultType)? })
    };
    elements.into_iter().map(series).collect()
}

fn shown(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(SHOWN_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_numbers_of_a_successful_response_are_a_result() {
        let success =
            |kind: &str, result: &str| format!(r#"{{"status":"success","data":{{"resultType":"{kind}","result":{result}}}}}"#);
        let with = |member: &str| success("scalar", r#"[1,"0"]"#).replacen('{', &format!("{{{member},"), 1);
        for (status, body, expected) in [
            (
                200,
                success("vector", r#"[{"metric":{"a":"b"},"value":[1.5,"+Inf"]},{"metric":{},"value":[1,"NaN"]}]"#),
                r#"{a="b"}inf NaN"#,
            ),
            (200, success("scalar", r#"[1,"1e-3"]"#), "0.001"),
            (200, success("vector", "[]"), ""),
            (200, with(r#""warnings":["store eu is down"]"#), "the result may be partial: store eu is down"),
            (200, with(r#""isPartial":true"#), "the result may be partial: some stores did not answer"),
            (200, with(r#""warnings":[],"isPartial":false,"infos":["metric might not be a counter"]"#), "0"),
            (200, success("matrix", "[]"), "it must return an instant vector or a scalar of numbers"),
            (200, "<html>".to_owned(), "the response is not that of a Prometheus server; check the endpoint's url"),
            (400, r#"{"status":"error","error":"parse\nerror"}"#.to_owned(), "Prometheus refused it: parse error"),
            (503, success("scalar", r#"[1,"0"]"#), "the server returned 503 Service Unavailable"),
        ] {
            let result = parse(StatusCode::from_u16(status).unwrap_or_default(), body.as_bytes());
            let shown =
                |series: Vec<Series>| Vec::from_iter(series.iter().map(|it| format!("{}{}", it.labels, it.value))).join(" ");
            assert_eq!(result.map_or_else(|error| error.to_string(), shown), expected);
        }
    }
}
