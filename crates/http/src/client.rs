//! Sends requests: chooses the route, applies the guard, and follows redirects.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http::header::AUTHORIZATION;
use hyper_util::client::proxy::matcher::Intercept;
use rustls::ClientConfig;
use tidegate_platform::tls::{ClientTls, KnownTime, system_ca_file};
use tidegate_platform::{ConnectTls, KeyPair, Platform, TlsError, causes};
use tokio::time::Instant;

use crate::error::{Error, ErrorKind};
use crate::guard::Guard;
use crate::proxy::Proxies;
use crate::request::Request;
use crate::resolver::{Lookup, Resolver, system_lookup};
use crate::response::{Response, within};
use crate::url::Url;

/// The settings of a [`Client`].
#[derive(Clone, Debug)]
pub struct Config {
    /// The `User-Agent` header.
    pub user_agent: &'static str,
    /// A PEM file of CAs that replace those of the system. Reloaded when it changes.
    pub ca: Option<PathBuf>,
    /// The client certificate.
    pub identity: Option<KeyPair>,
    /// Set on a device, whose clock may be behind or unset.
    pub known_time: Option<Arc<KnownTime>>,
    /// Time limit for DNS, TCP, the proxy tunnel and the TLS handshake.
    pub connect_timeout: Duration,
    /// Idle connections that stay open per host.
    pub idle_connections_max: usize,
    /// Restricts the addresses that requests may reach.
    pub guard: Option<Guard>,
}

impl Config {
    /// System CAs, no guard, and one connection per request.
    #[must_use]
    pub fn new(connect_timeout: Duration) -> Self {
        let user_agent = concat!("tidegate/", env!("CARGO_PKG_VERSION"));
        Self { user_agent, ca: None, identity: None, known_time: None, connect_timeout, idle_connections_max: 0, guard: None }
    }
}

/// An HTTP/1.1 client. Clones share their connections.
#[derive(Clone, Debug)]
pub struct Client {
    config: Config,
    proxies: Arc<Proxies>,
    lookup: Lookup,
    tls: ClientTls,
    pools: Arc<Mutex<BTreeMap<Route, Pool>>>,
}

/// Each route has its own pool, because proxy and guard depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Route {
    is_https: bool,
    is_proxied: bool,
}

/// A reqwest client, and the TLS configuration that it was built with.
type Pool = (reqwest::Client, Arc<ClientConfig>);

impl Client {
    /// Reads the proxy variables and the CAs. On a system without usable CAs, only `https://` requests fail.
    ///
    /// # Errors
    /// [`Config::ca`] cannot be loaded.
    pub fn new(config: Config, platform: &Platform) -> Result<Self, TlsError> {
        Self::with_environment(config, platform, |name| std::env::var(name).ok(), system_lookup)
    }

    pub(crate) fn with_environment(
        config: Config,
        platform: &Platform,
        env: impl Fn(&str) -> Option<String>,
        lookup: Lookup,
    ) -> Result<Self, TlsError> {
        let system =
            || env("SSL_CERT_FILE").filter(|path| !path.is_empty()).map(PathBuf::from).or_else(|| system_ca_file(&*platform.vfs));
        let loaded = config.ca.clone().or_else(system).map(|authority| {
            let settings = ConnectTls { authority, identity: config.identity.clone(), protocols: vec!["http/1.1".to_owned()] };
            ClientTls::load(settings, Arc::clone(&platform.vfs), Arc::clone(&platform.clock), config.known_time.clone())
        });
        let tls = match loaded {
            Some(Err(error)) if config.ca.is_none() && config.identity.is_none() => {
                tracing::warn!(error = causes(&error), "cannot load the system CAs: https:// requests will fail");
                ClientTls::without_cas()?
            }
            loaded => loaded.unwrap_or_else(ClientTls::without_cas)?,
        };
        Ok(Self { config, proxies: Arc::new(Proxies::new(env)), lookup, tls, pools: Arc::default() })
    }

    /// Sends a request, and returns when the response headers have arrived.
    ///
    /// # Errors
    /// No response arrived. A 4xx or 5xx status is not an error.
    pub async fn send(&self, mut request: Request) -> Result<Response, Error> {
        let timeouts = request.timeouts;
        let deadline = timeouts.total.map(|total| Instant::now() + total);
        let mut followed = 0;
        loop {
            let url = request.url.clone();
            let inner = within(&url, timeouts.headers, deadline, self.send_once(request.clone())).await??;
            match request.redirect(inner.status(), inner.headers(), followed)? {
                Some(next) => (request, followed) = (next, followed + 1),
                None => return Ok(Response { url, inner, stall: timeouts.stall, deadline }),
            }
        }
    }

    async fn send_once(&self, request: Request) -> Result<reqwest::Response, Error> {
        let Request { method, url, mut headers, body, is_direct, .. } = request;
        // A proxy resolves the name again, past the guard. Only TLS then proves that it reached the intended host.
        let may_proxy = !is_direct && (url.is_https() || self.config.guard.is_none());
        let proxy = self.proxies.select(&url).filter(|_| may_proxy);
        let route = Route { is_https: url.is_https(), is_proxied: proxy.is_some() };
        let via = proxy.as_ref().and_then(|proxy| proxy.uri().authority()).map(|proxy| format!(" via proxy {proxy}"));
        let peer = url.host_port() + &via.unwrap_or_default();
        self.check(&url, route).await.map_err(|error| Error::new(ErrorKind::Connect, format!("{peer}: {error}")))?;
        if let Some(credentials) = url.basic_auth {
            headers.entry(AUTHORIZATION).or_insert(credentials);
        }
        let failed = |error| Error::transport(&peer, error);
        self.pool(route, proxy)
            .map_err(failed)?
            .request(method, url.target)
            .headers(headers)
            .body(body)
            .send()
            .await
            .map_err(failed)
    }

    /// Requires CAs for HTTPS, and guards the hosts that never pass the [`Resolver`]: addresses, and names sent to a proxy.
    async fn check(&self, url: &Url, route: Route) -> io::Result<()> {
        if route.is_https && !self.tls.has_cas() {
            return Err(io::Error::other("no trusted CAs: install the system's CA certificates, or set SSL_CERT_FILE"));
        }
        let Some(guard) = &self.config.guard else { return Ok(()) };
        match url.ip() {
            Some(ip) => guard.check(ip, route.is_https),
            // The proxy may pick any of the addresses.
            None if route.is_proxied => (self.lookup)(url.host().to_owned())
                .await?
                .iter()
                .try_for_each(|address| guard.check(address.ip(), route.is_https)),
            None => Ok(()),
        }
    }

    /// The pool of a route. It is rebuilt when the CA file has changed.
    fn pool(&self, route: Route, proxy: Option<Intercept>) -> reqwest::Result<reqwest::Client> {
        let tls = self.tls.current();
        let mut pools = self.pools.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((pool, _)) = pools.get(&route).filter(|(_, built_with)| Arc::ptr_eq(built_with, &tls)) {
            return Ok(pool.clone());
        }
        // The proxy itself may have a private address.
        let guard = self.config.guard.clone().filter(|_| !route.is_proxied);
        let mut builder = reqwest::Client::builder()
            .tls_backend_preconfigured(ClientConfig::clone(&tls))
            .dns_resolver(Resolver { lookup: self.lookup, guard, is_https: route.is_https })
            .user_agent(self.config.user_agent)
            .connect_timeout(self.config.connect_timeout)
            // The default would end a stalled connection before the request's own timeout.
            .tcp_user_timeout(None)
            .pool_max_idle_per_host(self.config.idle_connections_max)
            .redirect(reqwest::redirect::Policy::none())
            .http1_only()
            .no_proxy();
        if let Some(selected) = proxy {
            let mut proxy = reqwest::Proxy::all(selected.uri().to_string())?;
            if let Some(credentials) = selected.basic_auth() {
                proxy = proxy.custom_http_auth(credentials.clone());
            }
            builder = builder.proxy(proxy);
        }
        let pool = builder.build()?;
        pools.insert(route, (pool.clone(), tls));
        Ok(pool)
    }
}
