//! The table of node settings. File keys, environment variables and flags all derive from it.

/// The TOML type in which a setting is printed. Its syntax is checked by validation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A string, such as a path, an address or a duration.
    Text,
    /// An integer.
    Number,
    /// `true` or `false`.
    Switch,
    /// A list of `HOST:PORT`, comma-separated in flags and variables.
    HostPorts,
}

/// One setting.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// Dotted key in the file. Flag and environment variable derive from it.
    pub key: &'static str,
    /// The type of its value.
    pub kind: Kind,
    /// The default. If there is none, `help` says what applies.
    pub default: Option<&'static str>,
    /// A one-line description.
    pub help: &'static str,
}

impl Setting {
    /// The environment variable: `TIDEGATE_` and the key in capitals with underscores.
    #[must_use]
    pub fn env(&self) -> String {
        format!("TIDEGATE_{}", self.key.to_uppercase().replace('.', "_"))
    }

    /// The flag, without its two dashes: the key with dashes.
    #[must_use]
    pub fn flag(&self) -> String {
        self.key.replace(['.', '_'], "-")
    }

    /// The setting of this file key.
    #[must_use]
    pub fn find(key: &str) -> Option<&'static Self> {
        SETTINGS.iter().find(|setting| setting.key == key)
    }
}

const fn setting(key: &'static str, kind: Kind, default: Option<&'static str>, help: &'static str) -> Setting {
    Setting { key, kind, default, help }
}

/// All node settings, in the order of `config print`.
pub const SETTINGS: &[Setting] = &[
    setting("node.id", Kind::Number, None, "id of this node, never reused within its cluster (required)"),
    setting("node.data_dir", Kind::Text, None, "data directory of this node (required)"),
    setting("cluster.name", Kind::Text, Some("tidegate"), "name of the cluster; the same on all of its nodes"),
    setting("cluster.epoch", Kind::Number, Some("1"), "epoch of the cluster, raised by restore and by quorum-loss recovery"),
    setting(
        "cluster.bootstrap",
        Kind::HostPorts,
        None,
        "peer addresses of the initial voters; the first one initializes the cluster; default: wait for `cluster init` or `join`",
    ),
    setting("listen.device", Kind::Text, None, "listen address for devices; default: 127.0.0.1:7400 + node id"),
    setting("listen.admin", Kind::Text, None, "listen address for operators and edges; default: 127.0.0.1:7500 + node id"),
    setting("listen.peer", Kind::Text, None, "listen address for other nodes; default: 127.0.0.1:7600 + node id"),
    setting(
        "listen.status",
        Kind::Text,
        None,
        "listen address for the status page and metrics, which need no token; default: neither is served",
    ),
    setting("listen.console", Kind::Text, None, "listen address for the web console; default: no console"),
    setting(
        "console.url",
        Kind::Text,
        None,
        "address of the console in browsers, e.g. https://tidegate.example; needed behind a proxy or load balancer",
    ),
    setting(
        "console.anonymous",
        Kind::Switch,
        Some("false"),
        "skip the console's sign-in while the cluster has no tokens; loopback only",
    ),
    setting("advertise.device", Kind::Text, None, "address advertised to devices; default: listen.device"),
    setting("advertise.admin", Kind::Text, None, "address advertised to operators; default: listen.admin"),
    setting("advertise.peer", Kind::Text, None, "address advertised to other nodes; default: listen.peer"),
    setting(
        "tls.auto",
        Kind::Switch,
        Some("false"),
        "issue and renew certificates with the CA from `tidegate init`, for each listener without its own",
    ),
    setting("tls.names", Kind::Text, None, "further names of that certificate, comma-separated, e.g. of a load balancer"),
    setting("tls.device.cert", Kind::Text, None, "PEM certificate chain of the device listener"),
    setting("tls.device.key", Kind::Text, None, "PEM private key of the device listener"),
    setting("tls.device.client_ca", Kind::Text, None, "PEM CA certificates that verify the client certificates of devices"),
    setting("tls.device.proxy_ca", Kind::Text, None, "PEM CA certificates of the proxies that may forward those in Client-Cert"),
    setting("tls.admin.cert", Kind::Text, None, "PEM certificate chain of the admin listener"),
    setting("tls.admin.key", Kind::Text, None, "PEM private key of the admin listener"),
    setting("tls.admin.client_ca", Kind::Text, None, "PEM CA certificates that verify admin clients"),
    setting("tls.admin.client_required", Kind::Switch, Some("false"), "refuse admin clients without a certificate"),
    setting("tls.peer.cert", Kind::Text, None, "PEM certificate chain for peer connections, as server and as client"),
    setting("tls.peer.key", Kind::Text, None, "PEM private key for peer connections"),
    setting("tls.peer.ca", Kind::Text, None, "PEM CA certificates that verify other nodes (mutual TLS)"),
    setting("tls.status.cert", Kind::Text, None, "PEM certificate chain of the status listener"),
    setting("tls.status.key", Kind::Text, None, "PEM private key of the status listener"),
    setting("tls.console.cert", Kind::Text, None, "PEM certificate chain of the console listener"),
    setting("tls.console.key", Kind::Text, None, "PEM private key of the console listener"),
    setting("insecure", Kind::Switch, Some("false"), "allow listeners without TLS on addresses other than loopback"),
    setting("freshness.max_staleness", Kind::Text, Some("5s"), "maximum age of the snapshot that serves a check"),
    setting("freshness.probe", Kind::Text, Some("200ms"), "interval of the freshness probe"),
    setting("raft.heartbeat", Kind::Text, Some("100ms"), "interval of the leader's heartbeats"),
    setting("raft.election_min", Kind::Text, Some("500ms"), "minimum election timeout"),
    setting("raft.election_max", Kind::Text, Some("1s"), "maximum election timeout"),
    setting("raft.quorum_loss_probe", Kind::Text, Some("2500ms"), "heartbeat pause of a leader that lost its quorum"),
    setting("storage.snapshot_entries", Kind::Number, Some("50000"), "log entries between snapshots"),
    setting("storage.log_entries_kept", Kind::Number, Some("20000"), "log entries retained behind a snapshot"),
    setting("storage.segment_bytes", Kind::Number, Some("16777216"), "size of a log segment in bytes"),
    setting(
        "storage.event_archive_bytes",
        Kind::Number,
        Some("1073741824"),
        "maximum size of the install event archive; the oldest events are deleted first",
    ),
    setting("storage.event_archive_age", Kind::Text, Some("30d"), "retention period of the install event archive"),
    setting(
        "storage.erasure_delay",
        Kind::Text,
        Some("1h"),
        "how long erasures are batched before they are removed from disk; at most 12h",
    ),
    setting(
        "storage.fleet_cache_bytes",
        Kind::Number,
        Some("268435456"),
        "approximate memory for devices, attempts and event ids; the rest is read from disk",
    ),
    setting(
        "payloads.bucket",
        Kind::Text,
        None,
        "s3://BUCKET/PREFIX for hosted files, the same on every node; default: store them on the nodes' disks",
    ),
    setting("payloads.cache_bytes", Kind::Number, Some("10737418240"), "size of the local LRU cache of payloads.bucket"),
    setting("payloads.gc_grace", Kind::Text, Some("24h"), "how long a file must have been unused before it is deleted"),
    setting(
        "protocols.public_url",
        Kind::Text,
        None,
        "base URL of links for devices, e.g. https://updates.example/ota; default: from the Host and X-Forwarded-* headers",
    ),
    setting(
        "products.public",
        Kind::Switch,
        Some("false"),
        "make new products public unless they say otherwise, as `tidegate dev` does; the same on every node",
    ),
    setting("protocols.all", Kind::Switch, Some("false"), "enable all updater protocols for products without `protocols`"),
    setting(
        "protocols.cup_keys",
        Kind::Text,
        None,
        "directory of keys (NUMBER.pem) that sign Omaha responses; default: unsigned",
    ),
    setting(
        "auth.required",
        Kind::Switch,
        Some("false"),
        "refuse admin requests until `cluster grant-admin` has created a token, also on loopback; set it behind a proxy",
    ),
    setting(
        "auth.providers",
        Kind::Text,
        None,
        "TOML file of OpenID Connect providers, the same on every node; default: no logins",
    ),
    setting(
        "prometheus.file",
        Kind::Text,
        None,
        "TOML file of the Prometheus endpoints that gates may query, the same on every node",
    ),
    setting("webhooks.file", Kind::Text, None, "TOML file of webhook receivers, the same on every node; default: no webhooks"),
    setting("limits.device_in_flight", Kind::Number, Some("4096"), "maximum waiting checks; more are shed"),
    setting("limits.device_connections", Kind::Number, Some("8192"), "maximum device connections; more are closed"),
    setting("limits.admin_in_flight", Kind::Number, Some("1024"), "maximum concurrent admin requests; more are rejected"),
    setting("limits.admin_connections", Kind::Number, Some("4096"), "maximum admin connections; more wait to be accepted"),
    setting("limits.write_timeout", Kind::Text, Some("10s"), "timeout of a write, after which its outcome is unknown"),
    setting("limits.read_timeout", Kind::Text, Some("5s"), "timeout of a linearizable read"),
    setting("limits.drain", Kind::Text, Some("10s"), "how long shutdown waits for requests in flight"),
    setting(
        "log.level",
        Kind::Text,
        Some("info,lsm_tree=warn,openraft=warn,openraft::core::heartbeat=error,openraft::raft::responder=error"),
        "log level (error, warn, info, debug, trace or off), optionally per module, e.g. `info,tidegate_events=debug`",
    ),
    setting("log.format", Kind::Text, Some("text"), "log format: text or json"),
];
