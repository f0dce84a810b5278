//! HTTP requests over the network seam, to upstreams and to where the files of releases are.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST, RETRY_AFTER, USER_AGENT};
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tidegate_platform::{ConnectTls, Io, Network, Platform, Spawner, TlsError, TlsNetwork, causes, system_authorities};

use crate::limits::{ANSWER_BYTES_MAX, ANSWER_WAIT_MAX};

/// Why a request has no usable answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct WebError {
    /// For people.
    pub message: String,
    /// Status of the answer, if there was one.
    pub status: Option<StatusCode>,
    /// When to ask again, if the server said so.
    pub retry_after: Option<Duration>,
}

impl WebError {
    /// Without an answer.
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), status: None, retry_after: None }
    }
}

/// Makes requests.
#[derive(Clone)]
pub struct Web {
    plain: Arc<dyn Network>,
    encrypted: Option<Arc<TlsNetwork>>,
    spawner: Arc<dyn Spawner>,
}

impl Web {
    /// Trusts the servers that `authority` certifies, else those that the system trusts. Without either, only `http://` works.
    ///
    /// # Errors
    /// The file of authorities cannot be used.
    pub fn new(platform: &Platform, authority: Option<std::path::PathBuf>) -> Result<Self, TlsError> {
        let is_chosen = authority.is_some();
        let encrypted = authority.or_else(|| system_authorities(&*platform.vfs)).map(|authority| {
            let connect = ConnectTls { authority, identity: None, protocols: vec!["http/1.1".to_owned()] };
            let (network, vfs, clock) = (Arc::clone(&platform.network), Arc::clone(&platform.vfs), Arc::clone(&platform.clock));
            TlsNetwork::new(network, vfs, clock, None, Some(connect))
        });
        let encrypted = match encrypted.transpose() {
            Err(error) if !is_chosen => {
                tracing::warn!(error = causes(&error), "the authorities of the system cannot be used: https needs --ca");
                None
            }
            made => made?.map(Arc::new),
        };
        Ok(Self { plain: Arc::clone(&platform.network), encrypted, spawner: Arc::clone(&platform.spawner) })
    }

    /// Sends one request and returns the answer as soon as its head is there.
    ///
    /// # Errors
    /// There is no connection, or no answer in time.
    pub async fn send(&self, mut request: Request<Full<Bytes>>) -> Result<Response<Incoming>, WebError> {
        let url = request.uri().clone();
        let asking = async {
            let io = self.connect(&url).await?;
            let failed = |error: hyper::Error| WebError::new(format!("{url}: {}", causes(&error)));
            let (mut sender, connection) = http1::handshake(TokioIo::new(io)).await.map_err(failed)?;
            // It ends with the answer, and what becomes of that is told there.
            self.spawner.spawn("agent connection", Box::pin(async { drop(connection.await) }));
            let authority = url.authority().map_or("", |authority| authority.as_str());
            let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
            let host = host.parse().map_err(|_| WebError::new(format!("{url}: no host")))?;
            request.headers_mut().insert(HOST, host);
            let agent = concat!("tidegate-agent/", env!("CARGO_PKG_VERSION"));
            request.headers_mut().insert(USER_AGENT, HeaderValue::from_static(agent));
            let target = url.path_and_query().map_or("/", |path| path.as_str());
            *request.uri_mut() = target.parse().map_err(|_| WebError::new(format!("{url}: no path")))?;
            sender.send_request(request).await.map_err(failed)
        };
        let answered = tokio::time::timeout(ANSWER_WAIT_MAX, asking).await;
        answered.unwrap_or_else(|_| Err(WebError::new(format!("{url}: no answer within {ANSWER_WAIT_MAX:?}"))))
    }

    async fn connect(&self, url: &Uri) -> Result<Box<dyn Io>, WebError> {
        let (network, port): (&dyn Network, u16) = match (url.scheme_str(), &self.encrypted) {
            (Some("http"), _) => (&*self.plain, 80),
            (Some("https"), Some(encrypted)) => (&**encrypted, 443),
            (Some("https"), None) => return Err(WebError::new(format!("{url}: no trusted authorities, name a file with --ca"))),
            _ => return Err(WebError::new(format!("{url}: must begin with http:// or https://"))), // Nothing else is spoken here.
        };
        let authority = format!("{}:{}", url.host().unwrap_or_default(), url.port_u16().unwrap_or(port));
        network.connect(&authority).await.map_err(|error| WebError::new(format!("{authority}: {error}")))
    }

    /// Posts JSON and reads the whole answer.
    ///
    /// # Errors
    /// There is none in time, or its status is no success.
    pub async fn post(&self, url: &Uri, authorization: Option<&HeaderValue>, body: Vec<u8>) -> Result<Bytes, WebError> {
        let mut request = Request::builder().method(Method::POST).uri(url.clone()).header(CONTENT_TYPE, "application/json");
        if let Some(authorization) = authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let request = request.body(Full::new(Bytes::from(body))).map_err(|error| WebError::new(error.to_string()))?;
        let (head, body) = self.send(request).await?.into_parts();
        let reading = tokio::time::timeout(ANSWER_WAIT_MAX, Limited::new(body, ANSWER_BYTES_MAX).collect()).await;
        let body = match reading {
            Ok(Ok(body)) => body.to_bytes(),
            Ok(Err(error)) => return Err(WebError::new(format!("{url}: the answer broke off: {}", causes(&*error)))),
            Err(_) => return Err(WebError::new(format!("{url}: the answer did not end within {ANSWER_WAIT_MAX:?}"))),
        };
        if head.status.is_success() {
            return Ok(body);
        }
        let retry_after = head.headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.trim().parse().ok());
        Err(WebError {
            message: format!("{url} answered {}{}", head.status, detail(&body)),
            status: Some(head.status),
            retry_after: retry_after.map(Duration::from_secs),
        })
    }
}

/// What a problem document says, for people.
fn detail(body: &[u8]) -> String {
    let Ok(problem) = serde_json::from_slice::<serde_json::Value>(body) else { return String::new() };
    let said = ["code", "detail"].map(|field| problem[field].as_str().unwrap_or_default());
    said.iter().filter(|text| !text.is_empty()).map(|text| format!(": {}", crate::text::for_event(text))).collect()
}

/// Where a relative path leads from another one, without the dots.
fn beside(base: &str, found: &str) -> String {
    let (path, query) = found.split_at(found.find(['?', '#']).unwrap_or(found.len()));
    let mut parts: Vec<&str> = base.split('/').collect();
    parts.pop();
    for part in path.split('/') {
        match part {
            "." => {}
            // Nothing is above the root.
            ".." => parts.truncate(parts.len().saturating_sub(1).max(1)),
            part => parts.push(part),
        }
    }
    parts.join("/") + query
}

/// Where a URL leads that was found in the answer of `base`.
///
/// # Errors
/// It is no URL of HTTP.
pub fn resolve(base: &Uri, found: &str) -> Result<Uri, WebError> {
    let scheme = base.scheme_str().unwrap_or("http");
    let authority = base.authority().map_or("", |authority| authority.as_str());
    let absolute = if found.contains("://") {
        found.to_owned()
    } else if let Some(rest) = found.strip_prefix("//") {
        format!("{scheme}://{rest}")
    } else if found.starts_with('/') {
        format!("{scheme}://{authority}{found}")
    } else {
        format!("{scheme}://{authority}{}", beside(base.path(), found))
    };
    let bad = || WebError::new(format!("{} is no URL that begins with http:// or https://", crate::text::harmless(&absolute)));
    let url: Uri = absolute.parse().map_err(|_| bad())?;
    let is_web = matches!(url.scheme_str(), Some("http" | "https")) && url.host().is_some_and(|host| !host.is_empty());
    if is_web { Ok(url) } else { Err(bad()) }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn urls_are_found_from_where_they_were_named() {
        let base: Uri = "https://edge:7400/a/b?c".parse().unwrap();
        for (found, leads_to) in [
            ("/files/x", "https://edge:7400/files/x"),
            ("x?y=1", "https://edge:7400/a/x?y=1"),
            ("./x/../y", "https://edge:7400/a/y"),
            ("../../../x/", "https://edge:7400/x/"),
            ("//cdn/x", "https://cdn/x"),
            ("http://cdn/x", "http://cdn/x"),
        ] {
            assert_eq!(resolve(&base, found).unwrap().to_string(), leads_to);
        }
        for bad in ["file:///etc/passwd", "ftp://a/b", "http://", "http://a b/", "gopher://x"] {
            assert!(resolve(&base, bad).is_err(), "{bad}");
        }
    }
}
