//! The base URL under which a device reaches this process, for absolute URLs.

use std::borrow::Cow;

use http::uri::Authority;
use http::{HeaderMap, Request};
use tidegate_check::{CheckResponse, Download, absolute_urls};

use crate::admission::DeviceToken;
use crate::public_url::PublicUrl;
use crate::response::header;

/// The path that a proxy has removed from the request.
pub(crate) const FORWARDED_PREFIX: &str = "x-forwarded-prefix";

/// How devices reach this process, as far as it is configured.
#[derive(Clone, Debug)]
pub(crate) struct Listener {
    pub(crate) has_tls: bool,
    pub(crate) public_url: Option<PublicUrl>,
}

/// The parts of a request that determine its base URL and device token.
#[derive(Clone, Copy)]
pub(crate) struct RequestOrigin<'r> {
    pub(crate) listener: &'r Listener,
    /// The HTTP/2 `:authority`.
    pub(crate) authority: Option<&'r str>,
    pub(crate) headers: &'r HeaderMap,
    pub(crate) token: TokenSource<'r>,
}

/// Where a request carries its device token.
#[derive(Clone, Copy)]
pub(crate) enum TokenSource<'r> {
    /// In `Authorization`.
    Header,
    /// In this query, or else in `Authorization`.
    Query(&'r str),
    /// The protocol has unwrapped this secret, which may be empty.
    Secret(&'r str),
}

impl<'r> RequestOrigin<'r> {
    pub(crate) fn of<B>(request: &'r Request<B>, listener: &'r Listener) -> Self {
        Self {
            listener,
            authority: request.uri().authority().map(Authority::as_str),
            headers: request.headers(),
            token: TokenSource::Header,
        }
    }

    /// The device token that the request carries.
    pub(crate) fn device_token(&self) -> DeviceToken {
        let bearer = |secret: &str| DeviceToken::new(&["Bearer ", secret].concat());
        match self.token {
            TokenSource::Query(query) if let Some(secret) = tidegate_dialects::omaha::device_token(query) => bearer(&secret),
            TokenSource::Header | TokenSource::Query(_) => DeviceToken::from_headers(self.headers),
            TokenSource::Secret("") => DeviceToken::default(),
            TokenSource::Secret(secret) => bearer(secret),
        }
    }

    /// Scheme, host and path prefix as the device sees them: the public URL, or else what the request and its proxies say.
    pub(crate) fn base_url(&self) -> String {
        if let Some(url) = &self.listener.public_url {
            return url.as_str().to_owned();
        }
        // Each proxy of a chain appends its value.
        let first = |name: &str| Some(header(self.headers, name)?.split(',').next()?.trim());
        let own = if self.listener.has_tls { "https" } else { "http" };
        let scheme = first("x-forwarded-proto").filter(|scheme| matches!(*scheme, "http" | "https")).unwrap_or(own);
        let forwarded = first("x-forwarded-host").filter(|host| !host.contains('@') && host.parse::<Authority>().is_ok());
        let direct = self.authority.or_else(|| header(self.headers, "host"));
        // Proxies often leave the port out of the forwarded host.
        let forwarded =
            forwarded.filter(|host| direct.and_then(|direct| direct.rsplit_once(':')).is_none_or(|(name, _)| name != *host));
        let is_path = |path: &&str| path.starts_with('/') && !path.contains(['?', '#', ' ', '"', '<', '>', '\\']);
        let prefix = first(FORWARDED_PREFIX).filter(is_path).unwrap_or_default().trim_end_matches('/');
        [scheme, "://", forwarded.or(direct).unwrap_or("localhost"), prefix].concat()
    }

    /// Encodes a response in which the URLs of hosted files are absolute.
    pub(crate) fn with_absolute_urls<T>(&self, response: &CheckResponse<'_>, encode: impl FnOnce(&CheckResponse<'_>) -> T) -> T {
        if let Some(download) = response.download {
            let download = Download { artifacts: absolute_urls(&download.artifacts, || self.base_url()), ..download.clone() };
            return encode(&CheckResponse { download: Some(&download), ..response.clone() });
        }
        match absolute_urls(response.artifacts, || self.base_url()) {
            Cow::Borrowed(_) => encode(response),
            Cow::Owned(artifacts) => encode(&CheckResponse { artifacts: &artifacts, ..response.clone() }),
        }
    }
}
