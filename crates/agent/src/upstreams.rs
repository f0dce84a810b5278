//! Sends checks and reports, failing over between upstreams.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Method, StatusCode};
use serde::{Deserialize, Serialize};
use tidegate_http::{Client, Request, Timeouts, Url};
use tidegate_platform::freshness::whole_ms;

use crate::limits::{REDIRECTS_MAX, RESPONSE_BYTES_MAX, RESPONSE_TIMEOUT};
use crate::machine::Batch;
use crate::messages::{CheckRequest, CheckResponse, Event};
use crate::text::for_event;

/// The reason code of an upstream that is cut off from the cluster. Another one may be up to date.
const STALE: &str = "SNAPSHOT_STALE";
/// Cap on a server's `Retry-After`.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The upstreams of a device.
#[derive(Clone)]
pub struct Upstreams {
    /// The HTTP client.
    pub client: Client,
    /// Their base URLs.
    pub urls: Arc<[Url]>,
    /// Id of the product.
    pub product: Arc<str>,
    /// Device key.
    pub device: Arc<str>,
    /// The device token, as an `Authorization` value.
    pub token: Option<HeaderValue>,
}

/// The response to a report.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Receipt {
    /// Events that the cluster did not admit as evidence.
    pub discarded: u32,
}

/// An event as it is sent.
#[derive(Serialize)]
struct Sent<'a> {
    product: &'a str,
    device: &'a str,
    #[serde(flatten)]
    event: &'a Event,
}

#[derive(Serialize)]
struct Report<'a> {
    events: Vec<Sent<'a>>,
}

/// Why a check or report failed.
#[derive(Debug)]
pub struct UpstreamError {
    /// Human-readable detail.
    pub message: String,
    /// Whether the request itself is invalid, so that no upstream would accept it.
    pub is_rejection: bool,
    /// The delay that the server requested.
    pub retry_after_ms: Option<i64>,
}

impl UpstreamError {
    fn new(message: impl ToString) -> Self {
        Self { message: message.to_string(), is_rejection: false, retry_after_ms: None }
    }

    /// This error, with the longest delay that it or an earlier one requested.
    fn after(self, earlier: &Self) -> Self {
        Self { retry_after_ms: self.retry_after_ms.max(earlier.retry_after_ms), ..self }
    }
}

/// A response, and the index of the upstream that sent it.
pub type UpstreamResult<T> = Result<(T, usize), UpstreamError>;

impl Upstreams {
    /// Checks for an update, starting with upstream `first`.
    ///
    /// # Errors
    /// The last error, if all upstreams failed.
    pub async fn check(&self, request: &CheckRequest, first: usize) -> UpstreamResult<CheckResponse> {
        let mut last = Err(UpstreamError::new("no upstream is configured"));
        for (index, url) in self.rotation(first) {
            let response = self.post(url.append("/v1/check"), request).await.and_then(|body| {
                serde_json::from_slice::<CheckResponse>(&body)
                    .map_err(|error| UpstreamError::new(format!("{url}: invalid check response: {error}")))
            });
            match response {
                Ok(response) if response.reason != STALE => return Ok((response, index)),
                Ok(stale) => last = Ok((stale, index)),
                // A stale response is better than none.
                Err(error) => last = last.map_err(|earlier| error.after(&earlier)),
            }
        }
        last
    }

    /// Reports events, starting with upstream `first`.
    ///
    /// # Errors
    /// The first rejection, or else the last refusal or error if all upstreams failed.
    pub async fn report(&self, batch: &Batch, first: usize) -> UpstreamResult<Receipt> {
        let events = batch.0.iter().map(|event| Sent { product: &self.product, device: &self.device, event }).collect();
        let report = Report { events };
        let mut last = UpstreamError::new("no upstream is configured");
        for (index, url) in self.rotation(first) {
            match self.post(url.append("/v1/events"), &report).await {
                Ok(body) => return Ok((serde_json::from_slice(&body).unwrap_or_default(), index)),
                Err(error) if error.is_rejection => return Err(error),
                // A refusal with a delay says more than a failure to reach another upstream.
                Err(error) if error.retry_after_ms.is_none() && last.retry_after_ms.is_some() => {}
                Err(error) => last = error.after(&last),
            }
        }
        Err(last)
    }

    fn rotation(&self, first: usize) -> impl Iterator<Item = (usize, &Url)> {
        self.urls.iter().enumerate().cycle().skip(first).take(self.urls.len())
    }

    async fn post(&self, url: Url, body: &impl Serialize) -> Result<Bytes, UpstreamError> {
        let body = serde_json::to_vec(body).map_err(UpstreamError::new)?.into();
        let timeouts = Timeouts { headers: RESPONSE_TIMEOUT, stall: RESPONSE_TIMEOUT, total: Some(2 * RESPONSE_TIMEOUT) };
        let mut request = Request { body, redirects_max: REDIRECTS_MAX, ..Request::new(Method::POST, url, timeouts) };
        request.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        request.headers.extend(self.token.clone().map(|token| (AUTHORIZATION, token)));
        let mut response = self.client.send(request).await.map_err(UpstreamError::new)?;
        let body = response.bytes(RESPONSE_BYTES_MAX).await.map_err(UpstreamError::new)?;
        let status = response.status();
        if status.is_success() {
            return Ok(body);
        }
        Err(UpstreamError {
            message: format!("{} returned {status}{}", response.url, detail(&body)),
            is_rejection: matches!(status, StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE),
            retry_after_ms: response.retry_after().map(|delay| whole_ms(delay.min(RETRY_AFTER_MAX))),
        })
    }
}

/// The code and detail of a problem document.
fn detail(body: &[u8]) -> String {
    let problem: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
    let fields = ["code", "detail"].map(|field| problem[field].as_str().unwrap_or_default());
    fields.iter().filter(|text| !text.is_empty()).map(|text| format!(": {}", for_event(text))).collect()
}
