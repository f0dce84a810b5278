//! Responses, whose bodies are read under the timeouts of their requests.

use std::time::Duration;

use bytes::Bytes;
use http::header::{AsHeaderName, RETRY_AFTER};
use http::{HeaderMap, StatusCode};
use tokio::time::Instant;

use crate::error::{Error, ErrorKind};
use crate::url::Url;

/// A response whose body is still to be read.
pub struct Response {
    /// The URL that responded, after redirects.
    pub url: Url,
    pub(crate) inner: reqwest::Response,
    pub(crate) stall: Duration,
    pub(crate) deadline: Option<Instant>,
}

impl Response {
    /// The status code.
    #[must_use]
    pub fn status(&self) -> StatusCode {
        self.inner.status()
    }

    /// All headers.
    #[must_use]
    pub fn headers(&self) -> &HeaderMap {
        self.inner.headers()
    }

    /// A header, if it is present and ASCII.
    pub fn header(&self, name: impl AsHeaderName) -> Option<&str> {
        self.headers().get(name)?.to_str().ok()
    }

    /// `Retry-After`, if it is a number of seconds.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        self.header(RETRY_AFTER)?.parse().ok().map(Duration::from_secs)
    }

    /// The next chunk of the body, or `None` at its end.
    ///
    /// # Errors
    /// The connection broke, or a timeout expired.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, Error> {
        let chunk = within(&self.url, self.stall, self.deadline, self.inner.chunk()).await?;
        chunk.map_err(|error| Error::transport(&self.url.host_port(), error))
    }

    /// The rest of the body.
    ///
    /// # Errors
    /// As [`chunk`](Self::chunk), or the body exceeds `bytes_max`.
    pub async fn bytes(&mut self, bytes_max: usize) -> Result<Bytes, Error> {
        let mut body = Vec::new();
        while let Some(chunk) = self.chunk().await? {
            if chunk.len() > bytes_max - body.len() {
                return Err(Error::new(
                    ErrorKind::TooLarge,
                    format!("{}: response exceeds {bytes_max} bytes", self.url.host_port()),
                ));
            }
            body.extend_from_slice(&chunk);
        }
        Ok(body.into())
    }
}

/// Awaits `work` for at most `timeout`, and not past `deadline`.
pub(crate) async fn within<F: Future>(
    url: &Url,
    timeout: Duration,
    deadline: Option<Instant>,
    work: F,
) -> Result<F::Output, Error> {
    let end = Instant::now() + timeout;
    let result = tokio::time::timeout_at(deadline.map_or(end, |deadline| deadline.min(end)), work).await;
    result.map_err(|_| Error::new(ErrorKind::Timeout, format!("{}: request timed out", url.host_port())))
}
