//! Asks upstreams and reports to them, in turn: the one that worked last comes first.

use std::sync::Arc;
use std::time::Duration;

use http::{HeaderValue, StatusCode, Uri};
use serde::{Deserialize, Serialize};

use crate::answer::{Answer, Event, Question};
use crate::machine::Batch;
use crate::web::{Web, WebError};

/// Reason of an answer that a node gives which has lost sight of the others. Another one may know more.
const STALE: &str = "SNAPSHOT_STALE";

/// The upstreams of a device.
#[derive(Clone)]
pub struct Upstreams {
    /// Makes the requests.
    pub web: Web,
    /// Their URLs.
    pub urls: Arc<[Uri]>,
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

/// An answer, and the number of the upstream that gave it.
pub type Answered<T> = Result<(T, usize), WebError>;

impl Upstreams {
    /// Asks whether there is an update, `first` first.
    ///
    /// # Errors
    /// Those of the last upstream that was asked; none has answered.
    pub async fn check(&self, question: &Question, first: usize) -> Answered<Answer> {
        let body = serde_json::to_vec(question).map_err(|error| WebError::new(error.to_string()))?;
        let mut last = Err(WebError::new("there is no upstream"));
        for number in self.in_turn(first) {
            let url = at(&self.urls[number], "/v1/check")?;
            let answer = self.web.post(&url, self.token.as_ref(), body.clone()).await.and_then(|body| {
                serde_json::from_slice::<Answer>(&body)
                    .map_err(|error| WebError::new(format!("{url}: no answer to a check: {error}")))
            });
            match answer {
                Ok(answer) if answer.reason != STALE => return Ok((answer, number)),
                Ok(stale) => last = Ok((stale, number)),
                // An answer of any kind is better than none.
                Err(error) => last = last.or(Err(error)),
            }
        }
        last
    }

    /// Hands events over, to `first` first.
    ///
    /// # Errors
    /// No upstream has taken them. The first one that says they break a rule is believed.
    pub async fn report(&self, batch: &Batch, first: usize) -> Answered<Receipt> {
        let events = batch.0.iter().map(|event| Sent { product: &self.product, device: &self.device, event }).collect();
        let body = serde_json::to_vec(&Report { events }).map_err(|error| WebError::new(error.to_string()))?;
        let mut last = WebError::new("there is no upstream");
        for number in self.in_turn(first) {
            match self.web.post(&at(&self.urls[number], "/v1/events")?, self.token.as_ref(), body.clone()).await {
                Ok(body) => return Ok((serde_json::from_slice(&body).unwrap_or_default(), number)),
                Err(error) if is_refusal(&error) => return Err(error),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    fn in_turn(&self, first: usize) -> impl Iterator<Item = usize> + use<> {
        let count = self.urls.len();
        (0..count).map(move |step| (first + step) % count)
    }
}

/// Whether an upstream says that what was sent breaks a rule.
#[must_use]
pub fn is_refusal(error: &WebError) -> bool {
    matches!(error.status, Some(StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE))
}

/// A pause that a server asked for, as the machine counts it.
#[must_use]
pub fn retry_after_ms(error: &WebError) -> Option<i64> {
    let longest = Duration::from_secs(24 * 3_600);
    error.retry_after.and_then(|pause| i64::try_from(pause.min(longest).as_millis()).ok())
}

/// A path below the URL of an upstream, which may have one of its own.
fn at(upstream: &Uri, path: &str) -> Result<Uri, WebError> {
    let base = upstream.to_string();
    let url = format!("{}{path}", base.trim_end_matches('/'));
    url.parse().map_err(|_| WebError::new(format!("{url} is no URL")))
}
