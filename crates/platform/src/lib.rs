//! The seams: every way in which Tidegate touches the machine it runs on, as traits with their std/tokio implementations.
//!
//! Clock, randomness, files, sockets and spawning come through here, so that `tests/sim` can run the product deterministically
//! with other implementations. Start with [`Platform`], which `main` hands down.

pub mod access;
pub mod backoff;
mod blocking_threads;
pub mod build;
pub mod causes;
pub mod clock;
pub mod connection_workers;
pub mod csv;
pub mod escape;
pub mod freshness;
mod handshake;
mod known_nodes;
pub mod limits;
pub mod net;
pub mod random;
pub mod rate_limit;
mod rewind;
pub mod runtime_thread;
pub mod shared_port;
pub mod spawn;
pub mod systemd;
pub mod text;
pub mod tls;
pub mod vfs;

use std::sync::Arc;

pub use backoff::{Backoff, full_jitter};
pub use causes::causes;
pub use clock::{BootTime, Clock, SystemClock};
pub use connection_workers::ConnectionWorker;
pub use freshness::Freshness;
pub use known_nodes::KnownNodes;
pub use net::{Accepted, Io, Listener, Network, PeerIdentity, TcpNetwork};
pub use random::{OsRandom, Random, SeededRandom};
pub use rate_limit::RateLimit;
pub use runtime_thread::RuntimeThread;
pub use spawn::{RuntimeSpawner, Spawner, TokioSpawner, unless_stopped};
pub use tls::{ClientCertificates, ConnectTls, KeyPair, ListenTls, TlsError, TlsNetwork};
pub use vfs::{OpenMode, StdVfs, Vfs, VfsFile};

/// All seams of one process.
#[derive(Clone)]
pub struct Platform {
    /// Boot and wall clock.
    pub clock: Arc<dyn Clock>,
    /// Source of salts, ids, nonces and jitter.
    pub random: Arc<dyn Random>,
    /// Files.
    pub vfs: Arc<dyn Vfs>,
    /// Sockets.
    pub network: Arc<dyn Network>,
    /// Tasks and blocking work.
    pub spawner: Arc<dyn Spawner>,
}

impl Platform {
    /// The real machine: system clocks, OS randomness, files, TCP and tokio.
    #[must_use]
    pub fn system() -> Self {
        Self {
            clock: Arc::new(SystemClock::new()),
            random: Arc::new(OsRandom),
            vfs: Arc::new(StdVfs),
            network: Arc::new(TcpNetwork),
            spawner: Arc::new(TokioSpawner),
        }
    }
}
