//! TLS over any network: [`TlsNetwork`] decorates a [`Network`].
//!
//! PEM files are reloaded on request, and when a new connection finds them changed (checked at most once a second). An invalid
//! file is logged, and the previous certificates stay in use. Handshakes run concurrently under a timeout, so a silent client
//! blocks no others. Plaintext HTTP gets an explanatory error.

mod certificate;
mod check;
mod client;
mod config;
mod devices;
mod error;
mod files;
mod following;
mod host;
mod known_time;
mod pem;
mod pinning;
mod plaintext;
mod validity;
mod verifier;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use check::{Defect, Part};
pub use client::ClientTls;
pub use devices::{ClientRole, DeviceCas, DeviceCertificate, DeviceVerifier};
pub use error::TlsError;
pub use following::following_ca_file;
pub use known_time::KnownTime;
pub use pinning::{PinError, ca_pin, fetch_pinned_ca, is_ca};
use rustls_pki_types::{CertificateDer, ServerName};
use tokio_rustls::{TlsAcceptor, TlsConnector};
pub use validity::ValidityError;

use self::certificate::Certificate;
use self::config::Reloaded;
use crate::clock::Clock;
use crate::handshake::with_handshake;
use crate::limits::{TLS_HANDSHAKE_TIMEOUT, TLS_HANDSHAKES_PENDING_MAX, WARNING_INTERVAL};
use crate::net::{Accepted, Io, Listener, NetFuture, Network, PeerIdentity};
use crate::rate_limit::RateLimit;
use crate::vfs::Vfs;

/// A certificate chain and its key, as PEM files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyPair {
    /// Certificate chain, leaf first.
    pub certificate: PathBuf,
    /// Private key (PKCS#8, PKCS#1 or SEC1).
    pub key: PathBuf,
}

/// A listener's client authentication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientCertificates {
    /// No certificate is requested.
    Ignored,
    /// A certificate is verified if the client presents one.
    Optional {
        /// PEM file of CAs.
        authority: PathBuf,
    },
    /// Likewise, for devices and the proxies before them.
    Devices(DeviceCas),
    /// A valid certificate is required.
    Required {
        /// PEM file of CAs.
        authority: PathBuf,
    },
}

impl ClientCertificates {
    fn ca_file(&self) -> Option<&Path> {
        match self {
            Self::Ignored => None,
            Self::Optional { authority } | Self::Required { authority } => Some(authority),
            Self::Devices(cas) => Some(&cas.devices),
        }
    }

    fn proxy_ca_file(&self) -> Option<&Path> {
        if let Self::Devices(cas) = self { cas.proxies.as_deref() } else { None }
    }
}

/// Server-side TLS settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenTls {
    /// The server certificate.
    pub identity: KeyPair,
    /// Client authentication.
    pub clients: ClientCertificates,
    /// ALPN protocols, preferred first: `h2`, `http/1.1`.
    pub protocols: Vec<String>,
}

/// The system's CA bundle, at the paths of common distributions.
#[must_use]
pub fn system_ca_file(vfs: &dyn Vfs) -> Option<PathBuf> {
    let places =
        ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"];
    places.iter().map(PathBuf::from).find(|path| vfs.exists(path).unwrap_or(false))
}

/// Client-side TLS settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectTls {
    /// PEM file of trusted CAs.
    pub authority: PathBuf,
    /// The client certificate.
    pub identity: Option<KeyPair>,
    /// ALPN protocols.
    pub protocols: Vec<String>,
}

/// TLS over another network. A direction without settings stays plaintext.
pub struct TlsNetwork {
    inner: Arc<dyn Network>,
    listen: Option<Arc<Reloaded<ListenTls>>>,
    connect: Option<Arc<Reloaded<ConnectTls>>>,
    clock: Arc<dyn Clock>,
}

impl TlsNetwork {
    /// Loads the files; later changes are picked up automatically.
    ///
    /// # Errors
    /// [`TlsError`] names the file that cannot be used and why.
    pub fn new(
        inner: Arc<dyn Network>,
        vfs: Arc<dyn Vfs>,
        clock: Arc<dyn Clock>,
        listen: Option<ListenTls>,
        connect: Option<ConnectTls>,
    ) -> Result<Self, TlsError> {
        let host = || host::Host { vfs: Arc::clone(&vfs), clock: Arc::clone(&clock), known_time: None };
        let listen = listen.map(|settings| Reloaded::open(settings, host()));
        let connect = connect.map(|settings| Reloaded::open(settings, host()));
        Ok(Self { inner, listen: listen.transpose()?.map(Arc::new), connect: connect.transpose()?.map(Arc::new), clock })
    }

    /// Reloads from these settings, or else the current ones, for new connections. Cannot enable TLS for a plaintext direction.
    ///
    /// # Errors
    /// [`TlsError`] names the invalid file; that direction keeps its certificates.
    pub fn reload(&self, listen: Option<ListenTls>, connect: Option<ConnectTls>) -> Result<(), TlsError> {
        let listened = self.listen.as_ref().map_or(Ok(()), |side| side.reload(listen));
        let connected = self.connect.as_ref().map_or(Ok(()), |side| side.reload(connect));
        listened.and(connected)
    }

    /// The certificates in use that are expired or not yet valid.
    #[must_use]
    pub fn validity_errors(&self) -> Vec<ValidityError> {
        let listen = self.listen.iter().flat_map(|side| side.validity_errors());
        let mut validity_errors: Vec<ValidityError> =
            listen.chain(self.connect.iter().flat_map(|side| side.validity_errors())).collect();
        validity_errors.sort_by(|a, b| (&a.path, a.line).cmp(&(&b.path, b.line)));
        validity_errors.dedup();
        validity_errors
    }

    /// The expiry of the server certificate, in Unix milliseconds.
    #[must_use]
    pub fn expires_at_ms(&self) -> Option<i64> {
        self.listen.as_ref()?.expiry()
    }

    /// The expiry of each CA file for devices, by the name of its setting under `tls`.
    #[must_use]
    pub fn device_ca_expiries(&self) -> Vec<(&'static str, i64)> {
        self.listen.as_ref().map(|side| side.device_ca_expiries()).unwrap_or_default()
    }

    fn decorate(&self, inner: Box<dyn Listener>) -> Box<dyn Listener> {
        let Some(config) = self.listen.clone() else { return inner };
        let (clock, warnings) = (Arc::clone(&self.clock), Arc::new(RateLimit::new(WARNING_INTERVAL)));
        with_handshake(inner, TLS_HANDSHAKES_PENDING_MAX, move |accepted| {
            handshake(accepted, TlsAcceptor::from(config.current()), Arc::clone(&clock), Arc::clone(&warnings))
        })
    }
}

impl Network for TlsNetwork {
    fn connect<'a>(&'a self, authority: &'a str) -> NetFuture<'a, Box<dyn Io>> {
        Box::pin(async move {
            let Some(connect) = &self.connect else { return self.inner.connect(authority).await };
            let config = connect.current();
            let name = ServerName::try_from(host_of(authority).to_owned()).map_err(std::io::Error::other)?;
            let io = self.inner.connect(authority).await?;
            let handshake = TlsConnector::from(config).connect(name, io);
            let stream = tokio::time::timeout(TLS_HANDSHAKE_TIMEOUT, handshake).await??;
            Ok(Box::new(stream) as Box<dyn Io>)
        })
    }

    fn listen(&self, addr: SocketAddr) -> NetFuture<'_, Box<dyn Listener>> {
        Box::pin(async move { Ok(self.decorate(self.inner.listen(addr).await?)) })
    }

    fn listen_with_workers(&self, addr: SocketAddr, unpinned: usize) -> NetFuture<'_, Box<dyn Listener>> {
        Box::pin(async move { Ok(self.decorate(self.inner.listen_with_workers(addr, unpinned).await?)) })
    }
}

/// `host` of `host:port`, without the brackets of an IPv6 address.
#[must_use]
pub fn host_of(authority: &str) -> &str {
    let host = authority.rsplit_once(':').map_or(authority, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

/// The server side of a TLS handshake. `warnings` limits the warnings about plaintext clients.
async fn handshake(
    accepted: Accepted,
    acceptor: TlsAcceptor,
    clock: Arc<dyn Clock>,
    warnings: Arc<RateLimit>,
) -> Option<Accepted> {
    let Accepted { io, peer, worker, .. } = accepted;
    let warn = move || {
        if let Some(left_out) = warnings.admit(clock.boot()) {
            tracing::warn!(%peer, left_out, "plain HTTP request on a TLS listener: use https://");
        }
    };
    // On the connection's worker: in the accept loop, all handshakes of a listener would share one core.
    let handshake = async move { acceptor.accept(plaintext::reject(io, warn).await?).await };
    match worker.run(async { tokio::time::timeout(TLS_HANDSHAKE_TIMEOUT, handshake).await }).await? {
        Ok(Ok(stream)) => {
            let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
            let names = |leaf: &CertificateDer<'_>| Certificate::read(leaf).map(|read| read.names()).unwrap_or_default();
            let identity = chain
                .first()
                .map(|leaf| PeerIdentity { names: names(leaf), chain: chain.iter().map(|it| it.to_vec()).collect() });
            Some(Accepted { io: Box::new(stream), peer, identity, worker })
        }
        Ok(Err(error)) => {
            tracing::debug!(%peer, %error, "TLS handshake failed");
            None
        }
        Err(_) => {
            tracing::debug!(%peer, limit = ?TLS_HANDSHAKE_TIMEOUT, "TLS handshake timed out");
            None
        }
    }
}

#[cfg(test)]
#[path = "tls/tests.rs"]
mod tests;
