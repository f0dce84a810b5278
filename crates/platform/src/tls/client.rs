//! A client TLS configuration for libraries that open their own connections.

use std::fmt;
use std::sync::Arc;

use rustls::{ClientConfig, RootCertStore};

use super::ConnectTls;
use super::config::Reloaded;
use super::error::TlsError;
use super::host::{Host, provider};
use super::known_time::KnownTime;
use crate::clock::Clock;
use crate::vfs::Vfs;

/// A rustls configuration that is reloaded when its files change.
#[derive(Clone)]
pub struct ClientTls(Source);

#[derive(Clone)]
enum Source {
    Files(Arc<Reloaded<ConnectTls>>),
    NoCas(Arc<ClientConfig>),
}

impl ClientTls {
    /// Loads the files. A device, whose clock may be behind or unset, passes its `known_time`.
    ///
    /// # Errors
    /// A file is unreadable or invalid.
    pub fn load(
        settings: ConnectTls,
        vfs: Arc<dyn Vfs>,
        clock: Arc<dyn Clock>,
        known_time: Option<Arc<KnownTime>>,
    ) -> Result<Self, TlsError> {
        Ok(Self(Source::Files(Arc::new(Reloaded::open(settings, Host { vfs, clock, known_time })?))))
    }

    /// A configuration that trusts no server.
    ///
    /// # Errors
    /// [`TlsError::Versions`].
    pub fn without_cas() -> Result<Self, TlsError> {
        let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
        let config = builder.map_err(TlsError::Versions)?.with_root_certificates(RootCertStore::empty()).with_no_client_auth();
        Ok(Self(Source::NoCas(Arc::new(config))))
    }

    /// Whether any CA is trusted.
    #[must_use]
    pub fn has_cas(&self) -> bool {
        matches!(self.0, Source::Files(_))
    }

    /// The active configuration: the same `Arc` until a file changes.
    #[must_use]
    pub fn current(&self) -> Arc<ClientConfig> {
        match &self.0 {
            Source::Files(files) => files.current(),
            Source::NoCas(config) => Arc::clone(config),
        }
    }
}

impl fmt::Debug for ClientTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientTls").finish_non_exhaustive()
    }
}
