//! The console of one node, and the addresses under which browsers reach it.

use std::net::SocketAddr;
use std::sync::Arc;

use tidegate_admin::Admin;
use tidegate_platform::Platform;

use crate::release_index::IndexCache;

/// The console of one node.
pub struct Console {
    pub(crate) admin: Arc<Admin>,
    pub(crate) platform: Platform,
    pub(crate) options: Options,
    pub(crate) index: IndexCache,
}

impl Console {
    /// A console over these operations.
    #[must_use]
    pub fn new(admin: Arc<Admin>, platform: Platform, options: Options) -> Self {
        Self { admin, platform, options, index: IndexCache::default() }
    }
}

/// The settings of the console.
#[derive(Clone, Debug)]
pub struct Options {
    /// The name of the cluster.
    pub cluster: String,
    /// The id of this node.
    pub node: u64,
    /// The address of the listener.
    pub address: SocketAddr,
    /// The node's own host name.
    pub host: Option<String>,
    /// The address behind a proxy or load balancer.
    pub url: Option<Origin>,
    /// Whether the listener has TLS.
    pub has_tls: bool,
    /// Whether a cluster without tokens needs no sign-in.
    pub is_anonymous: bool,
}

impl Options {
    /// The URL for links to the console.
    #[must_use]
    pub fn link(&self) -> String {
        match (&self.url, self.host.as_ref().filter(|_| !self.address.ip().is_loopback())) {
            (Some(url), _) => format!("{}/", url.text),
            (None, Some(host)) => format!("{}://{host}:{}/", self.scheme(), self.address.port()),
            (None, None) => format!("{}://{}/", self.scheme(), self.address),
        }
    }

    pub(crate) fn scheme(&self) -> &'static str {
        if self.has_tls { "https" } else { "http" }
    }

    /// Whether browsers use HTTPS.
    pub(crate) fn is_secure(&self) -> bool {
        self.url.as_ref().map_or(self.has_tls, |url| url.text.starts_with("https:"))
    }
}

/// A scheme, host and port, spelled as browsers send them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    pub(crate) text: String,
    pub(crate) host: String,
}

impl std::str::FromStr for Origin {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let rule = || "must be https://HOST or https://HOST:PORT (or http://), without a path".to_owned();
        let uri: http::Uri = text.trim().to_ascii_lowercase().parse().map_err(|_| rule())?;
        let (Some(scheme @ ("http" | "https")), Some(host), "/", None) = (uri.scheme_str(), uri.host(), uri.path(), uri.query())
        else {
            return Err(rule());
        };
        let port = uri.port_u16().filter(|port| *port != if scheme == "http" { 80 } else { 443 });
        Ok(Self {
            text: format!("{scheme}://{host}{}", port.map(|port| format!(":{port}")).unwrap_or_default()),
            host: host.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_is_spelled_as_browsers_do() {
        let parse = |text: &str| text.parse::<Origin>().ok().map(|origin| origin.text);
        assert_eq!(parse(" HTTPS://Ota.Example:443/").as_deref(), Some("https://ota.example"));
        assert_eq!(parse("http://[::1]:443").as_deref(), Some("http://[::1]:443"));
        for invalid in ["ota.example", "https://ota.example/console", "ftp://ota.example", "null", ""] {
            assert_eq!(parse(invalid), None, "{invalid}");
        }
    }
}
