//! Requests, and the rules for following redirects.

use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, LOCATION};
use http::{HeaderMap, Method, StatusCode};

use crate::error::{Error, ErrorKind};
use crate::url::Url;

/// A request and its limits.
#[derive(Clone, Debug)]
pub struct Request {
    /// The method.
    pub method: Method,
    /// Its credentials are sent as basic auth, unless `headers` has an `Authorization`.
    pub url: Url,
    /// Request headers.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
    /// Time limits.
    pub timeouts: Timeouts,
    /// Redirects to follow. With 0, a redirect is returned as the response; a signed request needs that.
    pub redirects_max: usize,
    /// Whether the proxy variables are ignored.
    pub is_direct: bool,
}

/// The time limits of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// Until the response headers arrive, including connecting and uploading. Restarts at each redirect.
    pub headers: Duration,
    /// Between two chunks of the response body.
    pub stall: Duration,
    /// Until the end of the response body, including all redirects.
    pub total: Option<Duration>,
}

impl Timeouts {
    /// One limit for the entire exchange.
    #[must_use]
    pub const fn total(limit: Duration) -> Self {
        Self { headers: limit, stall: limit, total: Some(limit) }
    }
}

impl Request {
    /// A request without headers or body that follows no redirects.
    #[must_use]
    pub fn new(method: Method, url: Url, timeouts: Timeouts) -> Self {
        Self { method, url, headers: HeaderMap::new(), body: Bytes::new(), timeouts, redirects_max: 0, is_direct: false }
    }

    /// The next request, if the response is a redirect. `followed` counts the redirects so far.
    pub(crate) fn redirect(mut self, status: StatusCode, headers: &HeaderMap, followed: usize) -> Result<Option<Self>, Error> {
        let location = headers.get(LOCATION).filter(|_| status.is_redirection() && self.redirects_max > 0);
        let Some(location) = location else { return Ok(None) };
        let url = self.url.join(&String::from_utf8_lossy(location.as_bytes()))?;
        let drops_token = !url.is_same_origin(&self.url) && self.headers.remove(AUTHORIZATION).is_some();
        let cause = if followed >= self.redirects_max {
            "too many redirects"
        } else if self.method.is_safe() {
            // Downloads are verified by digest, but the response to a POST is trusted.
            return Ok(Some(Self { url, ..self }));
        } else if !matches!(status, StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT) {
            "only 307 and 308 preserve the request body"
        } else if self.url.is_https() && !url.is_https() {
            "it downgrades HTTPS to HTTP"
        } else if drops_token {
            // A report without its token would be acknowledged and discarded.
            "the token is not sent to another origin"
        } else {
            return Ok(Some(Self { url, ..self }));
        };
        let (from, to) = (self.url.host_port(), url.origin());
        Err(Error::new(ErrorKind::Redirect, format!("{from}: refused a {} redirect to {to}: {cause}", status.as_u16())))
    }
}
