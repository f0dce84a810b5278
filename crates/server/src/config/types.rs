//! The typed configuration of a node.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use tidegate_consensus::{Retention, Timing};
use tidegate_process::LogFormat;
use tidegate_store::ArchiveBounds;

/// A node's validated settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Id of this node.
    pub node: u64,
    /// The data directory.
    pub data_dir: PathBuf,
    /// Name of the cluster.
    pub cluster_name: String,
    /// Identity of the cluster, derived from its name.
    pub cluster_id: u128,
    /// Epoch of the cluster.
    pub epoch: u64,
    /// Peer addresses of the first voters; empty: wait to be initialised or joined.
    pub bootstrap: Vec<String>,
    /// Listen addresses.
    pub listen: Listen,
    /// Advertised addresses, where they differ from the listen addresses.
    pub advertise: Advertised,
    /// Certificates per listener.
    pub tls: Tls,
    /// Whether listeners without TLS may bind to non-loopback addresses.
    pub insecure: bool,
    /// The maximum age of the snapshot behind a check.
    pub max_staleness: Duration,
    /// Intervals of elections and probes.
    pub timing: Timing,
    /// Snapshot interval and log retention.
    pub retention: Retention,
    /// Retention of the event archive.
    pub event_archive: ArchiveBounds,
    /// How long after an erasure the node begins to remove its data from disk.
    pub erasure_delay: Duration,
    /// Approximate memory for devices, attempts and event ids.
    pub fleet_cache_bytes: u64,
    /// The S3 bucket for hosted files; absent: the nodes' own disks.
    pub payload_bucket: Option<String>,
    /// Size of the local cache of that bucket.
    pub payload_cache_bytes: u64,
    /// How long a file must have been unused before it is deleted.
    pub payload_gc_grace: Duration,
    /// File with the Prometheus endpoints of gates.
    pub prometheus_file: Option<PathBuf>,
    /// File with the receivers of webhooks.
    pub webhooks_file: Option<PathBuf>,
    /// The file with the OpenID Connect providers.
    pub providers_file: Option<PathBuf>,
    /// Whether a cluster without tokens refuses everybody.
    pub is_auth_required: bool,
    /// Whether products without `protocols` are served over all updater protocols.
    pub all_protocols: bool,
    /// Whether a new product is public unless it says otherwise.
    pub are_products_public: bool,
    /// The base URL of links for devices.
    pub public_url: Option<tidegate_gateway::PublicUrl>,
    /// Directory of the keys that sign Omaha responses.
    pub cup_keys: Option<PathBuf>,
    /// Concurrency limits and timeouts.
    pub limits: Limits,
    /// The address of the web console in browsers.
    pub console_url: Option<tidegate_console::Origin>,
    /// Whether the console needs no sign-in while the cluster has no tokens.
    pub is_console_anonymous: bool,
    /// A `tracing` filter.
    pub log_level: String,
    /// The log format.
    pub log_format: LogFormat,
}

/// Addresses to bind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listen {
    /// Devices.
    pub device: SocketAddr,
    /// Operators and edges.
    pub admin: SocketAddr,
    /// Other nodes.
    pub peer: SocketAddr,
    /// Dashboard and metrics; absent: served on the device listener.
    pub status: Option<SocketAddr>,
    /// For the web console.
    pub console: Option<SocketAddr>,
}

/// Advertised addresses; absent: the bound address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Advertised {
    /// Devices.
    pub device: Option<String>,
    /// Operators and edges.
    pub admin: Option<String>,
    /// Other nodes.
    pub peer: Option<String>,
}

/// Certificates per listener; absent: plain text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tls {
    /// Devices.
    pub device: Option<TlsFiles>,
    /// Operators and edges.
    pub admin: Option<TlsFiles>,
    /// Other nodes.
    pub peer: Option<TlsFiles>,
    /// Dashboard and metrics.
    pub status: Option<TlsFiles>,
    /// Of the console listener.
    pub console: Option<TlsFiles>,
    /// With `tls.auto`: the names of the node's certificate, besides the advertised hosts.
    pub auto: Option<Vec<String>>,
    /// The CA certificates of the proxies that may forward device certificates.
    pub device_proxy_ca: Option<PathBuf>,
}

impl Listen {
    /// Each listener's name and address.
    pub(crate) fn all(&self) -> [(&'static str, Option<SocketAddr>); 5] {
        let Self { device, admin, peer, status, console } = *self;
        [("device", Some(device)), ("admin", Some(admin)), ("peer", Some(peer)), ("status", status), ("console", console)]
    }
}

impl Tls {
    /// With `tls.auto`: the node's certificate chain and key, in its data directory.
    pub const AUTO_CERTIFICATE: &str = "tls/node.pem";
    /// Likewise those for the peer port.
    pub const AUTO_PEER_CERTIFICATE: &str = "tls/peer.pem";
    /// Likewise the CAs of its peers.
    pub const AUTO_PEER_CAS: &str = "tls/peer-ca.pem";

    /// Each listener's name and files, in the order of [`Listen::all`].
    pub(crate) fn all(&self) -> [(&'static str, &Option<TlsFiles>); 5] {
        [
            ("device", &self.device),
            ("admin", &self.admin),
            ("peer", &self.peer),
            ("status", &self.status),
            ("console", &self.console),
        ]
    }
}

/// PEM files of one listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// Certificate chain.
    pub cert: PathBuf,
    /// Private key.
    pub key: PathBuf,
    /// CA certificates that verify the other side.
    pub ca: Option<PathBuf>,
    /// Whether clients must present a certificate.
    pub is_client_required: bool,
}

/// Configurable limits; `limits.rs` has the fixed ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Concurrent waiting checks.
    pub device_in_flight: usize,
    /// Concurrent device connections.
    pub device_connections: usize,
    /// Concurrent admin requests.
    pub admin_in_flight: usize,
    /// Concurrent admin connections.
    pub admin_connections: usize,
    /// Timeout of a write.
    pub write_timeout: Duration,
    /// Timeout of a linearizable read.
    pub read_timeout: Duration,
    /// How long shutdown waits for requests in flight.
    pub drain: Duration,
}

impl Config {
    /// The names of the optional settings that are set here, and belong on every node.
    pub(crate) fn shared_settings(&self) -> Vec<&'static str> {
        let all = [
            ("tls.device.client_ca", self.tls.device.as_ref().is_some_and(|files| files.ca.is_some())),
            ("tls.device.proxy_ca", self.tls.device_proxy_ca.is_some()),
            ("payloads.bucket", self.payload_bucket.is_some()),
            ("products.public", self.are_products_public),
            ("protocols.public_url", self.public_url.is_some()),
            ("protocols.cup_keys", self.cup_keys.is_some()),
            ("auth.providers", self.providers_file.is_some()),
            ("prometheus.file", self.prometheus_file.is_some()),
            ("webhooks.file", self.webhooks_file.is_some()),
        ];
        all.into_iter().filter(|(_, is_set)| *is_set).map(|(name, _)| name).collect()
    }

    /// The Raft settings. The advertised admin and device addresses are known only after binding.
    #[must_use]
    pub fn consensus_settings(&self, admin_addr: String, device_addr: String) -> tidegate_consensus::Settings {
        tidegate_consensus::Settings {
            cluster_id: self.cluster_id,
            epoch: self.epoch,
            group: tidegate_replica::limits::GROUP,
            node: self.node,
            data_dir: self.data_dir.clone(),
            listen: self.listen.peer,
            peer_addr: self.peer_addr(),
            admin_addr,
            device_addr,
            supported_version: tidegate_machine::settings::CLUSTER_VERSION_MAX,
            max_staleness: self.max_staleness,
            timing: self.timing,
            retention: self.retention,
        }
    }

    /// The advertised peer address.
    #[must_use]
    pub fn peer_addr(&self) -> String {
        self.advertise.peer.clone().unwrap_or_else(|| self.listen.peer.to_string())
    }
}
