//! Delivers a message: one signed POST, to a permitted address.

use std::time::Duration;

use http::header::{CONTENT_TYPE, InvalidHeaderValue};
use http::{Method, StatusCode};
use tidegate_http::{Client, Config, Guard, Request, Timeouts};
use tidegate_model::Timestamp;
use tidegate_platform::{Platform, TlsError};

use crate::body::Message;
use crate::file::{Format, Webhook, Webhooks};

/// Time limit of one delivery attempt.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Bytes of a response that are drained before the connection is closed.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;
/// Cap on a receiver's `Retry-After`.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(600);

/// Why a delivery failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct SendError {
    /// Human-readable; names no more of the URL than host and port.
    pub reason: String,
    /// Whether a retry is unlikely to help.
    pub is_final: bool,
    /// The delay that the receiver requested.
    pub retry_after: Option<Duration>,
}

/// The HTTP client for the receivers of one configuration file.
pub struct Sender(Client);

impl Sender {
    /// Uses the CAs and allowed networks of the file.
    ///
    /// # Errors
    /// A receiver needs the CA file, and it cannot be loaded.
    pub fn new(webhooks: &Webhooks, platform: &Platform) -> Result<Self, TlsError> {
        let ca = webhooks.ca.clone().filter(|_| webhooks.webhooks.iter().any(|webhook| webhook.endpoint.is_https()));
        let guard = Some(Guard { allowed: webhooks.allow.clone() });
        Client::new(Config { ca, guard, ..Config::new(TIMEOUT) }, platform).map(Self)
    }

    /// Makes one delivery attempt.
    ///
    /// # Errors
    /// The receiver did not respond with a 2xx status.
    pub async fn send(&self, webhook: &Webhook, message: &Message, at: Timestamp) -> Result<(), SendError> {
        let failed = |reason, is_final| SendError { reason, is_final, retry_after: None };
        let request = request(webhook, message, at).map_err(|error| failed(error.to_string(), true))?;
        let mut response = self.0.send(request).await.map_err(|error| failed(error.to_string(), false))?;
        // Some receivers abort their handler if the client disconnects early.
        drop(response.bytes(RESPONSE_BYTES_MAX).await);
        classify(response.status(), response.retry_after())
    }
}

/// Follows no redirects: whoever receives a signed message can replay it.
fn request(webhook: &Webhook, message: &Message, at: Timestamp) -> Result<Request, InvalidHeaderValue> {
    let secs = at.as_millis() / 1_000;
    let media_type = match webhook.format {
        Format::CloudEvent => "application/cloudevents+json; charset=utf-8",
        Format::Text => "application/json",
    };
    let mut request = Request::new(Method::POST, webhook.endpoint.clone(), Timeouts::total(TIMEOUT));
    request.headers.insert(CONTENT_TYPE, media_type.parse()?);
    request.headers.insert("webhook-id", message.id.parse()?);
    request.headers.insert("webhook-timestamp", secs.into());
    request.headers.insert("webhook-signature", webhook.secret.sign(&message.id, secs, &message.body).parse()?);
    request.body = message.body.clone().into();
    Ok(request)
}

fn classify(status: StatusCode, retry_after: Option<Duration>) -> Result<(), SendError> {
    if status.is_success() {
        return Ok(());
    }
    let is_transient = matches!(
        status,
        StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_EARLY | StatusCode::TOO_MANY_REQUESTS | StatusCode::CONFLICT
    );
    Err(SendError {
        reason: format!("the receiver returned {status}"),
        is_final: !status.is_server_error() && !is_transient,
        retry_after: retry_after.map(|delay| delay.min(RETRY_AFTER_MAX)),
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn only_transient_statuses_are_retried() {
        let outcome = |code: u16, retry_after| classify(StatusCode::from_u16(code).unwrap(), retry_after);
        assert_eq!([outcome(200, None), outcome(204, None)], [Ok(()), Ok(())]);
        for (code, is_final) in
            [(301, true), (400, true), (404, true), (410, true), (408, false), (429, false), (500, false), (503, false)]
        {
            assert_eq!(outcome(code, None).unwrap_err().is_final, is_final, "{code}");
        }
        assert_eq!(outcome(429, Some(Duration::from_secs(30))).unwrap_err().retry_after, Some(Duration::from_secs(30)));
        assert_eq!(outcome(503, Some(Duration::from_secs(99999))).unwrap_err().retry_after, Some(RETRY_AFTER_MAX));
    }
}
