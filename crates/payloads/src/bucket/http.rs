//! Adapts the shared HTTP client to `object_store`.

use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::stream;
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody, HttpService,
};
use object_store::{ClientConfigKey, ClientOptions};
use tidegate_http::{Client, Config, ErrorKind, Request, Response, Timeouts};
use tidegate_platform::Platform;

use crate::limits::{BUCKET_CONNECTIONS_IDLE_MAX, BUCKET_READ_TIMEOUT, BUCKET_REQUEST_TIMEOUT, BUCKET_THROTTLE_DELAYS};

pub(super) struct Connector(pub(super) Platform);

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Connector")
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let connect_timeout = timeout(options, ClientConfigKey::ConnectTimeout)?.unwrap_or(BUCKET_READ_TIMEOUT);
        let config = Config { idle_connections_max: BUCKET_CONNECTIONS_IDLE_MAX, ..Config::new(connect_timeout) };
        Ok(HttpClient::new(Service {
            client: Client::new(config, &self.0)
                .map_err(|error| object_store::Error::Generic { store: "S3", source: error.into() })?,
            connect_timeout,
            read_timeout: timeout(options, ClientConfigKey::ReadTimeout)?.unwrap_or(BUCKET_READ_TIMEOUT),
            request_timeout: timeout(options, ClientConfigKey::Timeout)?.unwrap_or(BUCKET_REQUEST_TIMEOUT),
        }))
    }
}

fn timeout(options: &ClientOptions, key: ClientConfigKey) -> object_store::Result<Option<Duration>> {
    let Some(text) = options.get_config_value(&key) else { return Ok(None) };
    let parsed = text.parse::<jiff::SignedDuration>().ok().filter(|parsed| parsed.is_positive() && parsed.as_hours() < 24);
    parsed.map(|parsed| Some(parsed.unsigned_abs())).ok_or_else(|| {
        let rule = format!("AWS_{} {text:?} must be a duration below 24h, such as 30s", key.as_ref().to_uppercase());
        object_store::Error::Generic { store: "S3", source: rule.into() }
    })
}

/// Follows no redirects: requests are signed for one host, and may carry a session token.
#[derive(Debug)]
struct Service {
    client: Client,
    connect_timeout: Duration,
    read_timeout: Duration,
    request_timeout: Duration,
}

impl Service {
    /// Waits out throttling, which lasts longer than the retries for other errors should.
    async fn send_throttled(&self, request: Request) -> Result<Response, tidegate_http::Error> {
        for delay in BUCKET_THROTTLE_DELAYS {
            let response = self.client.send(request.clone()).await?;
            if !matches!(response.status().as_u16(), 429 | 503) {
                return Ok(response);
            }
            drop(response);
            tokio::time::sleep(delay).await;
        }
        self.client.send(request).await
    }
}

#[async_trait]
impl HttpService for Service {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        // The server is silent while it receives an upload.
        let headers = if body.is_empty() { self.read_timeout.max(self.connect_timeout) } else { self.request_timeout };
        let timeouts = Timeouts { headers, stall: self.read_timeout, total: Some(self.request_timeout) };
        let url = head.uri.to_string().parse().map_err(convert)?;
        let request = Request { headers: head.headers, body, ..Request::new(head.method, url, timeouts) };
        let response = self.send_throttled(request).await.map_err(convert)?;
        let (status, headers) = (response.status(), response.headers().clone());
        let frames = stream::try_unfold(response, |mut response| async move {
            Ok::<_, HttpError>(response.chunk().await.map_err(convert)?.map(|chunk| (Frame::data(chunk), response)))
        });
        let mut response = HttpResponse::new(HttpResponseBody::new(StreamBody::new(frames)));
        *response.status_mut() = status;
        *response.headers_mut() = headers;
        Ok(response)
    }
}

/// `object_store` decides by the kind whether to retry.
fn convert(error: tidegate_http::Error) -> HttpError {
    let kind = match error.kind {
        ErrorKind::Connect => HttpErrorKind::Connect,
        ErrorKind::Timeout => HttpErrorKind::Timeout,
        ErrorKind::Interrupted => HttpErrorKind::Interrupted,
        ErrorKind::Url | ErrorKind::Redirect | ErrorKind::TooLarge => HttpErrorKind::Unknown,
    };
    HttpError::new(kind, error)
}
