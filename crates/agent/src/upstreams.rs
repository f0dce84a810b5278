//! Sends checks and reports, failing over between upstreams.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Method, StatusCode};
use serde::{Deserialize, Serialize};
use tidegate_http::{Client, Request, Timeouts, Url};
use tidegate_platform::KnownNodes;
use tidegate_platform::freshness::whole_ms;

use crate::limits::{REDIRECTS_MAX, RESPONSE_BYTES_MAX, RESPONSE_TIMEOUT};
use crate::machine::Batch;
use crate::messages::{CheckRequest, CheckResponse, Event, Phase};
use crate::text::for_event;

/// The reason code of an upstream that is cut off from the cluster. Another one may be up to date.
pub const STALE: &str = "SNAPSHOT_STALE";
/// Cap on a server's `Retry-After`.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The upstreams of a device.
#[derive(Clone)]
pub struct Upstreams {
    /// The HTTP client.
    pub client: Client,
    /// The base URLs of `--upstream`.
    pub configured: Arc<[Url]>,
    /// Further nodes, if those are nodes and the machine has joined.
    pub nodes: Arc<KnownNodes>,
}

/// Who checks and reports.
#[derive(Clone)]
pub struct Identity {
    /// Id of the product.
    pub product: Arc<str>,
    /// Device key.
    pub device: Arc<str>,
    /// The device token, as an `Authorization` value.
    pub token: Option<HeaderValue>,
}

/// A check with its device token.
pub struct Check {
    /// The request.
    pub request: CheckRequest,
    /// See [`Identity::token`].
    pub token: Option<HeaderValue>,
}

#[derive(Serialize)]
struct BatchRequest<'a> {
    checks: Vec<&'a CheckRequest>,
    tokens: BTreeMap<&'a str, &'a str>,
}

#[derive(Deserialize)]
struct BatchResponse {
    results: Vec<BatchResult>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum BatchResult {
    Response(Box<CheckResponse>),
    Error(Problem),
}

/// A problem document.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Problem {
    code: String,
    detail: String,
}

/// The response to a report.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Receipt {
    /// Events that the cluster did not admit as evidence.
    pub discarded: u32,
}

/// The response to an enrolment.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub struct Enrolled {
    /// The device key.
    pub device: String,
    /// Its credential.
    pub credential: String,
    /// For a machine that joins: the device addresses of the nodes.
    pub nodes: Vec<String>,
}

/// An event as it is sent.
#[derive(Serialize)]
struct Sent<'a> {
    product: &'a str,
    device: &'a str,
    #[serde(flatten)]
    event: &'a Event,
    #[serde(skip_serializing_if = "Option::is_none")]
    phase: Option<Phase>,
}

#[derive(Serialize)]
struct Report<'a> {
    events: Vec<Sent<'a>>,
}

/// Why a check or report failed.
#[derive(Clone, Debug)]
pub struct UpstreamError {
    /// Human-readable detail.
    pub message: String,
    /// What the caller can conclude from it.
    pub kind: ErrorKind,
    /// The delay that the server requested.
    pub retry_after_ms: Option<i64>,
}

/// The errors that callers tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// The request itself is invalid, so no upstream would accept it.
    Rejected,
    /// The product does not exist.
    UnknownProduct,
    /// The credential or enrolment token is not accepted.
    Unauthenticated,
    /// The upstream, or a proxy before it, does not serve this route.
    NoRoute,
    /// Anything else.
    Other,
}

impl UpstreamError {
    /// An error of no particular kind.
    pub fn new(message: impl ToString) -> Self {
        Self { message: message.to_string(), kind: ErrorKind::Other, retry_after_ms: None }
    }

    pub(crate) fn of_problem(context: &str, Problem { code, detail }: &Problem) -> Self {
        let parts: String =
            [code, detail].iter().filter(|text| !text.is_empty()).map(|text| format!(": {}", for_event(text))).collect();
        let kind = match code.as_str() {
            "UNKNOWN_PRODUCT" => ErrorKind::UnknownProduct,
            "UNAUTHENTICATED" => ErrorKind::Unauthenticated,
            _ => ErrorKind::Other,
        };
        Self { kind, ..Self::new(format!("{context}{parts}")) }
    }

    /// This error, with the longest delay that it or an earlier one requested.
    fn after(self, earlier: &Self) -> Self {
        Self { retry_after_ms: self.retry_after_ms.max(earlier.retry_after_ms), ..self }
    }
}

/// A response, and the index of the upstream that sent it.
pub type UpstreamResult<T> = Result<(T, usize), UpstreamError>;

impl Upstreams {
    /// Sends checks, starting with upstream `first`. Each result is the first fresh response, else a stale one, else the last error.
    pub async fn check(&self, checks: &[Check], first: usize) -> Vec<UpstreamResult<CheckResponse>> {
        let mut results = vec![Err(UpstreamError::new("no upstream is configured")); checks.len()];
        for (index, url) in self.rotation(first) {
            let is_open =
                |result: &UpstreamResult<CheckResponse>| result.as_ref().map_or(true, |(response, _)| response.reason == STALE);
            let (open, slots): (Vec<_>, Vec<_>) = checks.iter().zip(&mut results).filter(|(_, result)| is_open(result)).unzip();
            for (slot, response) in slots.into_iter().zip(self.check_at(&url, &open).await) {
                match (response, &*slot) {
                    (Ok(response), _) => *slot = Ok((response, index)),
                    (Err(error), Err(earlier)) => *slot = Err(error.after(earlier)),
                    // A stale response is better than none.
                    (Err(_), Ok(_)) => {}
                }
            }
        }
        results
    }

    /// Sends checks to one upstream: in one request, unless it is too old for that.
    async fn check_at(&self, url: &Url, checks: &[&Check]) -> Vec<Result<CheckResponse, UpstreamError>> {
        if checks.len() > 1 {
            match self.check_batch(url, checks).await {
                Ok(results) => return results,
                Err(error) if error.kind == ErrorKind::NoRoute => {}
                Err(error) => return vec![Err(error); checks.len()],
            }
        }
        let mut results = Vec::new();
        for check in checks {
            let body = self.post(url.append("/v1/check"), &check.request, check.token.as_ref()).await;
            results.push(body.and_then(|body| serde_json::from_slice(&body).map_err(|error| invalid_response(url, error))));
        }
        results
    }

    async fn check_batch(
        &self,
        url: &Url,
        checks: &[&Check],
    ) -> Result<Vec<Result<CheckResponse, UpstreamError>>, UpstreamError> {
        let tokens = checks.iter().filter_map(|check| {
            Some((check.request.product.as_str(), check.token.as_ref()?.to_str().ok()?.strip_prefix("Bearer ")?))
        });
        let request = BatchRequest { checks: checks.iter().map(|check| &check.request).collect(), tokens: tokens.collect() };
        let body = self.post(url.append("/v1/checks"), &request, None).await?;
        let BatchResponse { results } = serde_json::from_slice(&body).map_err(|error| invalid_response(url, error))?;
        if results.len() != checks.len() {
            return Err(invalid_response(url, format!("{} results for {} checks", results.len(), checks.len())));
        }
        let convert = |result| match result {
            BatchResult::Response(response) => Ok(*response),
            BatchResult::Error(problem) => Err(UpstreamError::of_problem(&format!("{url} refused the check"), &problem)),
        };
        Ok(results.into_iter().map(convert).collect())
    }

    /// Reports events, starting with upstream `first`.
    ///
    /// # Errors
    /// The first rejection, or else the last refusal or error if all upstreams failed.
    pub async fn report(&self, identity: &Identity, batch: &Batch, first: usize) -> UpstreamResult<Receipt> {
        let Identity { product, device, .. } = identity;
        let report =
            Report { events: batch.0.iter().map(|event| Sent { product, device, event, phase: event.phase() }).collect() };
        let mut last = UpstreamError::new("no upstream is configured");
        for (index, url) in self.rotation(first) {
            match self.post(url.append("/v1/events"), &report, identity.token.as_ref()).await {
                Ok(body) => return Ok((serde_json::from_slice(&body).unwrap_or_default(), index)),
                Err(error) if error.kind == ErrorKind::Rejected => return Err(error),
                // A refusal with a delay says more than a failure to reach another upstream.
                Err(error) if error.retry_after_ms.is_none() && last.retry_after_ms.is_some() => {}
                Err(error) => last = error.after(&last),
            }
        }
        Err(last)
    }

    /// Exchanges a join token or a machine credential for a new machine credential. A new device key begins with `name`.
    ///
    /// # Errors
    /// As [`Self::enrol`].
    pub async fn enrol_machine(&self, name: &str, token: &HeaderValue) -> Result<Enrolled, UpstreamError> {
        self.enrol(tidegate_model::JoinRole::Agent.product_name(), Some(name), token, 0).await
    }

    /// Exchanges an enrolment token or a credential for a new credential.
    ///
    /// # Errors
    /// The first refusal, or the last error if all upstreams failed.
    pub async fn enrol(
        &self,
        product: &str,
        name: Option<&str>,
        token: &HeaderValue,
        first: usize,
    ) -> Result<Enrolled, UpstreamError> {
        let mut last = UpstreamError::new("no upstream is configured");
        for (_, url) in self.rotation(first) {
            let url = url.append(&format!("/v1/enrol/{product}"));
            let url = name.and_then(|name| url.join(&format!("?name={name}")).ok()).unwrap_or(url);
            match self.post(url, &serde_json::Map::new(), Some(token)).await {
                Ok(body) => return Ok(serde_json::from_slice(&body).unwrap_or_default()),
                Err(error) if error.kind == ErrorKind::Unauthenticated => return Err(error),
                Err(error) => last = error.after(&last),
            }
        }
        Err(last)
    }

    /// The base URLs of all upstreams.
    pub fn urls(&self) -> Vec<Url> {
        let added = self.nodes.added().into_iter().filter_map(|node| self.configured.first()?.join(&format!("//{node}")).ok());
        self.configured.iter().cloned().chain(added).collect()
    }

    /// The base URL at an index that an earlier response has returned.
    pub fn url(&self, index: usize) -> Url {
        let mut urls = self.urls();
        urls.swap_remove(index % urls.len())
    }

    fn rotation(&self, first: usize) -> impl Iterator<Item = (usize, Url)> + use<> {
        let urls = self.urls();
        let count = urls.len();
        urls.into_iter().enumerate().cycle().skip(first).take(count)
    }

    async fn post(&self, url: Url, body: &impl Serialize, token: Option<&HeaderValue>) -> Result<Bytes, UpstreamError> {
        let body = serde_json::to_vec(body).map_err(UpstreamError::new)?.into();
        let timeouts = Timeouts { headers: RESPONSE_TIMEOUT, stall: RESPONSE_TIMEOUT, total: Some(2 * RESPONSE_TIMEOUT) };
        let mut request = Request { body, redirects_max: REDIRECTS_MAX, ..Request::new(Method::POST, url, timeouts) };
        request.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        request.headers.extend(token.map(|token| (AUTHORIZATION, token.clone())));
        let mut response = self.client.send(request).await.map_err(UpstreamError::new)?;
        let body = response.bytes(RESPONSE_BYTES_MAX).await.map_err(UpstreamError::new)?;
        let status = response.status();
        if status.is_success() {
            return Ok(body);
        }
        let problem = serde_json::from_slice(&body).unwrap_or_default();
        let error = UpstreamError::of_problem(&format!("{} returned {status}", response.url), &problem);
        let kind = match status {
            StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE => ErrorKind::Rejected,
            StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED | StatusCode::FORBIDDEN if error.kind == ErrorKind::Other => {
                ErrorKind::NoRoute
            }
            _ => error.kind,
        };
        Err(UpstreamError {
            kind,
            retry_after_ms: response.retry_after().map(|delay| whole_ms(delay.min(RETRY_AFTER_MAX))),
            ..error
        })
    }
}

fn invalid_response(url: &Url, cause: impl std::fmt::Display) -> UpstreamError {
    UpstreamError::new(format!("{url}: invalid check response: {cause}"))
}
