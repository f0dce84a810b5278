//! Listeners and their TLS settings.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use tidegate_platform::limits::CONNECTIONS_BEFORE_WORKERS;
use tidegate_platform::net::NetFuture;
use tidegate_platform::{ConnectTls, ListenTls, Listener, Network, Platform, TlsError, TlsNetwork};

/// An address that cannot be bound.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen at {address} for {listener}")]
pub struct BindError {
    /// Which listener.
    pub listener: &'static str,
    /// The address.
    pub address: SocketAddr,
    /// The cause.
    #[source]
    pub source: io::Error,
}

/// A bound listener.
pub struct Bound {
    /// The listener.
    pub listener: Box<dyn Listener>,
    /// The actual address, with port 0 resolved.
    pub address: SocketAddr,
}

/// The listeners of a process.
pub struct Listeners {
    /// For devices.
    pub device: Bound,
    /// For operators and edges.
    pub admin: Bound,
    /// For the dashboard and the metrics, if they are not served to devices.
    pub status: Option<Bound>,
}

impl Listeners {
    /// Binds them all.
    ///
    /// # Errors
    /// The first address that cannot be bound.
    pub async fn bind(
        networks: &Networks,
        device: SocketAddr,
        admin: SocketAddr,
        status: Option<SocketAddr>,
    ) -> Result<Self, BindError> {
        let (for_devices, for_admin, for_status) = (networks.of("device"), networks.of("admin"), networks.of("status"));
        Ok(Self {
            device: bind("device", device, for_devices.listen_with_workers(device, CONNECTIONS_BEFORE_WORKERS)).await?,
            admin: bind("admin", admin, for_admin.listen_with_workers(admin, 0)).await?,
            status: match status {
                Some(status) => Some(bind("status", status, for_status.listen(status)).await?),
                None => None,
            },
        })
    }
}

async fn bind(listener: &'static str, address: SocketAddr, bound: NetFuture<'_, Box<dyn Listener>>) -> Result<Bound, BindError> {
    let failed = |source| BindError { listener, address, source };
    let bound = bound.await.map_err(failed)?;
    Ok(Bound { address: bound.local_addr().map_err(failed)?, listener: bound })
}

/// The networks of the listeners: plain, or with TLS.
pub struct Networks {
    plain: Arc<dyn Network>,
    tls: Vec<(&'static str, Arc<TlsNetwork>)>,
}

impl Networks {
    /// Without TLS.
    #[must_use]
    pub fn plain(platform: &Platform) -> Self {
        Self { plain: Arc::clone(&platform.network), tls: Vec::new() }
    }

    /// Enables TLS for a listener and, with `connect`, for outgoing connections of its network.
    ///
    /// # Errors
    /// Its certificates cannot be used.
    pub fn add_tls(
        &mut self,
        platform: &Platform,
        listener: &'static str,
        listen: ListenTls,
        connect: Option<ConnectTls>,
    ) -> Result<(), TlsError> {
        let (vfs, clock) = (Arc::clone(&platform.vfs), Arc::clone(&platform.clock));
        let network = TlsNetwork::new(Arc::clone(&self.plain), vfs, clock, Some(listen), connect)?;
        self.tls.push((listener, Arc::new(network)));
        Ok(())
    }

    /// The network of a listener.
    #[must_use]
    pub fn of(&self, listener: &str) -> Arc<dyn Network> {
        let tls = self.tls.iter().find(|(name, _)| *name == listener);
        tls.map_or_else(|| Arc::clone(&self.plain), |(_, network)| Arc::clone(network) as Arc<dyn Network>)
    }

    /// The certificate expiry of each TLS listener, in Unix milliseconds.
    #[must_use]
    pub fn expiries(&self) -> Vec<(&'static str, i64)> {
        self.tls.iter().filter_map(|(listener, network)| Some((*listener, network.expires_at_ms()?))).collect()
    }

    /// Reloads all certificates, from the paths that `files` returns or else the current ones. Invalid files are logged and
    /// ignored. Enabling or disabling TLS needs a restart.
    pub fn reload(&self, files: impl Fn(&str) -> (Option<ListenTls>, Option<ConnectTls>)) {
        for (listener, network) in &self.tls {
            let (listen, connect) = files(listener);
            network.reload_logged(listener, listen, connect);
        }
    }
}
