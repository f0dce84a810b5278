//! The scheme and host under which a device reaches this process, for absolute URLs.

use std::borrow::Cow;

use http::header::HOST;
use http::uri::Authority;
use http::{HeaderMap, Request};
use tidegate_check::{CheckResponse, absolute_urls};

use crate::admission::DeviceToken;

/// The parts of a request that determine its base URL and device token.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestOrigin<'r> {
    /// Whether devices reach this process by `https`.
    pub(crate) has_tls: bool,
    /// The HTTP/2 `:authority`.
    pub(crate) authority: Option<&'r str>,
    pub(crate) headers: &'r HeaderMap,
    /// The query of an Omaha request, which may carry the device token; empty on other routes.
    pub(crate) omaha_query: &'r str,
}

impl<'r> RequestOrigin<'r> {
    pub(crate) fn of<B>(request: &'r Request<B>, has_tls: bool) -> Self {
        Self { has_tls, authority: request.uri().authority().map(Authority::as_str), headers: request.headers(), omaha_query: "" }
    }

    /// The device token that the request carries.
    pub(crate) fn device_token(&self) -> DeviceToken {
        match tidegate_dialects::omaha::device_token(self.omaha_query) {
            Some(secret) => DeviceToken::new(&format!("Bearer {secret}")),
            None => DeviceToken::from_headers(self.headers),
        }
    }

    /// Scheme and host as the device sees them. Honors `X-Forwarded-Proto`.
    pub(crate) fn base_url(&self) -> String {
        let text = |name: &str| self.headers.get(name).and_then(|value| value.to_str().ok()).map(str::trim);
        let own = if self.has_tls { "https" } else { "http" };
        let forwarded = text("x-forwarded-proto").filter(|scheme| matches!(*scheme, "http" | "https"));
        let host = self.authority.or_else(|| text(HOST.as_str())).filter(|host| !host.is_empty()).unwrap_or("localhost");
        [forwarded.unwrap_or(own), "://", host].concat()
    }

    /// Encodes a response in which the URLs of hosted files are absolute.
    pub(crate) fn with_absolute_urls<T>(&self, response: &CheckResponse<'_>, encode: impl FnOnce(&CheckResponse<'_>) -> T) -> T {
        match absolute_urls(response.artifacts, || self.base_url()) {
            Cow::Borrowed(_) => encode(response),
            Cow::Owned(artifacts) => encode(&CheckResponse { artifacts: &artifacts, ..response.clone() }),
        }
    }
}
