//! Arguments of `edge`. It authenticates to its upstreams with the global connection flags.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use tidegate_server::config::{self, duration, log_filter};

/// Expands `~`, which shells do not do after `--flag=` or in environment files.
fn path(text: &str) -> Result<PathBuf, String> {
    config::path(text, std::env::var("HOME").ok().as_deref())
}

/// Edge settings. Every flag has an environment variable.
#[derive(Debug, Args)]
pub struct Edge {
    /// Admin endpoints to replicate from: any nodes or edges of one cluster
    #[arg(
        long,
        required = true,
        value_delimiter = ',',
        env = "TIDEGATE_EDGE_UPSTREAM",
        hide_env_values = true,
        value_name = "URL[,URL...]"
    )]
    pub upstream: Vec<String>,
    /// Products to replicate; defaults to all
    #[arg(long, value_delimiter = ',', env = "TIDEGATE_EDGE_PRODUCT", value_name = "ID[,ID...]")]
    pub product: Vec<String>,
    /// Name of this edge in responses; defaults to `edge-` and four random hex digits
    #[arg(long, env = "TIDEGATE_EDGE_NAME", value_name = "NAME")]
    pub name: Option<String>,
    /// Data directory
    #[arg(long, env = "TIDEGATE_EDGE_DATA_DIR", default_value = ".tidegate-edge", value_name = "DIR", value_parser = path)]
    pub data_dir: PathBuf,
    /// Listen address for devices
    #[arg(long, env = "TIDEGATE_EDGE_LISTEN_DEVICE", default_value = "127.0.0.1:7400", value_name = "ADDRESS:PORT")]
    pub listen_device: SocketAddr,
    /// Listen address for downstream edges
    #[arg(long, env = "TIDEGATE_EDGE_LISTEN_ADMIN", default_value = "127.0.0.1:7500", value_name = "ADDRESS:PORT")]
    pub listen_admin: SocketAddr,
    /// Listen address for the status page and metrics, which need no token; without it, neither is served
    #[arg(long, env = "TIDEGATE_EDGE_LISTEN_STATUS", value_name = "ADDRESS:PORT")]
    pub listen_status: Option<SocketAddr>,
    /// PEM certificate chain of the device listener
    #[arg(long, env = "TIDEGATE_EDGE_TLS_DEVICE_CERT", value_name = "FILE", value_parser = path, requires = "tls_device_key")]
    pub tls_device_cert: Option<PathBuf>,
    /// PEM private key of the device listener
    #[arg(long, env = "TIDEGATE_EDGE_TLS_DEVICE_KEY", value_name = "FILE", value_parser = path, requires = "tls_device_cert")]
    pub tls_device_key: Option<PathBuf>,
    /// Obtain and renew the certificate of the device listener from the cluster; needs the token from `tidegate join`
    #[arg(long, env = "TIDEGATE_EDGE_TLS_AUTO", conflicts_with = "tls_device_cert")]
    pub tls_auto: bool,
    /// PEM CA certificates that verify the client certificates of devices; needs `trust set --require-edge-role on`
    #[arg(long, env = "TIDEGATE_EDGE_TLS_DEVICE_CLIENT_CA", value_name = "FILE", value_parser = path)]
    pub tls_device_client_ca: Option<PathBuf>,
    /// PEM CA certificates of the proxies that may forward those in the header Client-Cert
    #[arg(long, env = "TIDEGATE_EDGE_TLS_DEVICE_PROXY_CA", value_name = "FILE", value_parser = path, requires = "tls_device_client_ca")]
    pub tls_device_proxy_ca: Option<PathBuf>,
    /// PEM certificate chain of the admin listener
    #[arg(long, env = "TIDEGATE_EDGE_TLS_ADMIN_CERT", value_name = "FILE", value_parser = path, requires = "tls_admin_key")]
    pub tls_admin_cert: Option<PathBuf>,
    /// PEM private key of the admin listener
    #[arg(long, env = "TIDEGATE_EDGE_TLS_ADMIN_KEY", value_name = "FILE", value_parser = path, requires = "tls_admin_cert")]
    pub tls_admin_key: Option<PathBuf>,
    /// PEM CA certificates; the admin listener then requires a client certificate issued by them
    #[arg(long, env = "TIDEGATE_EDGE_TLS_ADMIN_CLIENT_CA", value_name = "FILE", value_parser = path, requires = "tls_admin_cert")]
    pub tls_admin_client_ca: Option<PathBuf>,
    /// PEM certificate chain of the status listener
    #[arg(long, env = "TIDEGATE_EDGE_TLS_STATUS_CERT", value_name = "FILE", value_parser = path, requires = "tls_status_key")]
    pub tls_status_cert: Option<PathBuf>,
    /// PEM private key of the status listener
    #[arg(long, env = "TIDEGATE_EDGE_TLS_STATUS_KEY", value_name = "FILE", value_parser = path, requires = "tls_status_cert")]
    pub tls_status_key: Option<PathBuf>,
    /// Allow listeners without TLS on addresses other than loopback
    #[arg(long, env = "TIDEGATE_EDGE_INSECURE")]
    pub insecure: bool,
    /// Enable all updater protocols for products that do not set `protocols`
    #[arg(long, env = "TIDEGATE_EDGE_PROTOCOLS_ALL")]
    pub protocols_all: bool,
    /// Base URL of links for devices, e.g. `https://updates.example/ota`; by default from the Host and X-Forwarded-* headers
    #[arg(long, env = "TIDEGATE_EDGE_PROTOCOLS_PUBLIC_URL", value_name = "URL")]
    pub protocols_public_url: Option<tidegate_edge::PublicUrl>,
    /// Directory of CUP keys (NUMBER.pem) for signing Omaha responses
    #[arg(long, env = "TIDEGATE_EDGE_PROTOCOLS_CUP_KEYS", value_name = "DIR", value_parser = path)]
    pub protocols_cup_keys: Option<PathBuf>,
    /// Size of the cache for uploaded files; the least recently used are evicted
    #[arg(long, env = "TIDEGATE_EDGE_PAYLOAD_BYTES", default_value_t = 10 << 30, value_name = "BYTES")]
    pub payload_bytes: u64,
    /// Maximum age of the snapshot that update checks are served from
    #[arg(long, env = "TIDEGATE_EDGE_MAX_STALENESS", default_value = "5s", value_name = "TIME", value_parser = duration)]
    pub max_staleness: Duration,
    /// Interval of the freshness probe
    #[arg(long, env = "TIDEGATE_EDGE_PROBE", default_value = "200ms", value_name = "TIME", value_parser = duration)]
    pub probe: Duration,
    /// Time allowed for in-flight requests at shutdown
    #[arg(long, env = "TIDEGATE_EDGE_DRAIN", default_value = "10s", value_name = "TIME", value_parser = duration)]
    pub drain: Duration,
    /// Log level: error, warn, info, debug, trace or off; also per module, e.g. `info,tidegate_distribution=debug`
    #[arg(long, env = "TIDEGATE_EDGE_LOG_LEVEL", default_value = "info", value_name = "FILTER", value_parser = log_filter)]
    pub log_level: String,
    /// Log format
    #[arg(long, env = "TIDEGATE_EDGE_LOG_FORMAT", default_value = "text", value_name = "FORMAT", value_parser = ["text", "json"])]
    pub log_format: String,
    /// Exit when standard input closes, so that no edge outlives a test
    #[arg(long, hide = true)]
    pub stop_with_stdin: bool,
}
