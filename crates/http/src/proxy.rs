//! Chooses the proxy for a URL from `HTTP_PROXY`, `HTTPS_PROXY`, `ALL_PROXY` and `NO_PROXY`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use hyper_util::client::proxy::matcher::{Intercept, Matcher};

use crate::url::Url;

#[derive(Debug)]
pub(crate) struct Proxies(Matcher);

impl Proxies {
    /// Reads the variables through `env`. The lowercase name wins, and an empty value counts as unset.
    pub(crate) fn new(env: impl Fn(&str) -> Option<String>) -> Self {
        let read = |name: &str| [&name.to_lowercase(), name].into_iter().filter_map(&env).find(|value| !value.trim().is_empty());
        let [http, https, all] = ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"].map(|variable| {
            let Some(value) = read(variable) else { return String::new() };
            let value = if value.contains("://") { value } else { format!("http://{}", value.trim()) };
            let url = reqwest::Url::parse(&value).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
            url.map(String::from).unwrap_or_else(|| {
                tracing::warn!(variable, "ignoring the proxy: not an http:// or https:// URL");
                String::new()
            })
        });
        // Like curl, take a list that is set as complete, apart from `is_local`.
        let mut exempt = read("NO_PROXY").unwrap_or_else(|| "127.0.0.0/8".to_owned());
        // The matcher applies `*` to host names only.
        if exempt.split(',').any(|entry| entry.trim() == "*") {
            exempt.push_str(",0.0.0.0/0,::/0");
        }
        Self(Matcher::builder().http(http).https(https).all(all).no(exempt).build())
    }

    pub(crate) fn select(&self, url: &Url) -> Option<Intercept> {
        self.0.intercept(&url.origin().parse().ok()?).filter(|_| !is_local(url))
    }
}

/// Whether the host would mean another machine to a proxy. This includes the endpoints of cloud credentials.
fn is_local(url: &Url) -> bool {
    match url.ip() {
        Some(ip) if ip == Ipv4Addr::LOCALHOST || ip == Ipv6Addr::LOCALHOST || ip.is_unspecified() => true,
        Some(IpAddr::V4(ip)) => ip.is_link_local(),
        Some(IpAddr::V6(ip)) => ip.is_unicast_link_local() || matches!(ip.segments(), [0xfd00, 0xec2, ..]),
        None => url.host().trim_end_matches('.').rsplit('.').next() == Some("localhost"),
    }
}
