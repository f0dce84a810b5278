//! The table of node settings. File keys, environment variables and flags all derive from it.

/// The syntax of a setting's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Any text.
    Text,
    /// A path; a leading `~/` is the home directory.
    Path,
    /// `ADDRESS:PORT` to bind.
    SocketAddress,
    /// `HOST:PORT` to connect to.
    HostPort,
    /// An integer.
    Number,
    /// A duration, such as `200ms`, `5s` or `1m30s`.
    Duration,
    /// `true` or `false`.
    Switch,
    /// A list of `HOST:PORT`, comma-separated in flags and variables.
    HostPorts,
    /// One of these words.
    Word(&'static [&'static str]),
}

/// One setting.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// Dotted key in the file. Flag and environment variable derive from it.
    pub key: &'static str,
    /// The syntax of its value.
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
    setting("node.id", Kind::Number, None, "id of this node, never reused within its cluster; has to be set"),
    setting("node.data_dir", Kind::Path, None, "folder of everything that this node keeps; has to be set"),
    setting("cluster.name", Kind::Text, Some("tidegate"), "name of the cluster; the same on all of its nodes"),
    setting("cluster.epoch", Kind::Number, Some("1"), "epoch of the cluster, raised by restore and by quorum-loss recovery"),
    setting(
        "cluster.bootstrap",
        Kind::HostPorts,
        None,
        "peer addresses of the first voters; the node named first starts the cluster, once; absent: wait for `cluster init` or `join`",
    ),
    setting("listen.device", Kind::SocketAddress, None, "where devices are served; default 127.0.0.1:7400 + node id"),
    setting("listen.admin", Kind::SocketAddress, None, "where operators and edges are served; default 127.0.0.1:7500 + node id"),
    setting("listen.peer", Kind::SocketAddress, None, "where other nodes are served; default 127.0.0.1:7600 + node id"),
    setting(
        "listen.status",
        Kind::SocketAddress,
        None,
        "where the dashboard, its data and the metrics are served, instead of where devices are; absent: there",
    ),
    setting("advertise.device", Kind::HostPort, None, "how devices reach this node; default: where it listens"),
    setting("advertise.admin", Kind::HostPort, None, "how operators reach this node; default: where it listens"),
    setting("advertise.peer", Kind::HostPort, None, "how other nodes reach this node; default: where it listens"),
    setting("tls.device.cert", Kind::Path, None, "PEM certificate chain of the device listener"),
    setting("tls.device.key", Kind::Path, None, "PEM private key of the device listener"),
    setting("tls.admin.cert", Kind::Path, None, "PEM certificate chain of the admin listener"),
    setting("tls.admin.key", Kind::Path, None, "PEM private key of the admin listener"),
    setting("tls.admin.client_ca", Kind::Path, None, "PEM authorities of client certificates on the admin listener"),
    setting("tls.admin.client_required", Kind::Switch, Some("false"), "refuse admin clients without a certificate"),
    setting("tls.peer.cert", Kind::Path, None, "PEM certificate chain of this node among its peers, as server and as client"),
    setting("tls.peer.key", Kind::Path, None, "PEM private key of this node among its peers"),
    setting("tls.peer.ca", Kind::Path, None, "PEM authorities of the other nodes' certificates; peers have to show one"),
    setting("tls.status.cert", Kind::Path, None, "PEM certificate chain of the status listener"),
    setting("tls.status.key", Kind::Path, None, "PEM private key of the status listener"),
    setting("insecure", Kind::Switch, Some("false"), "allow listeners without TLS on addresses other than loopback"),
    setting("freshness.max_staleness", Kind::Duration, Some("5s"), "oldest snapshot that a check may be answered from"),
    setting("freshness.probe", Kind::Duration, Some("200ms"), "interval of the freshness probe"),
    setting("raft.heartbeat", Kind::Duration, Some("100ms"), "interval of the leader's heartbeats"),
    setting("raft.election_min", Kind::Duration, Some("500ms"), "shortest silence before a follower campaigns"),
    setting("raft.election_max", Kind::Duration, Some("1s"), "longest silence before a follower campaigns"),
    setting("raft.quorum_loss_probe", Kind::Duration, Some("2500ms"), "silence of a leader that lost its majority"),
    setting("storage.snapshot_entries", Kind::Number, Some("50000"), "log entries after which a snapshot is written"),
    setting("storage.log_entries_kept", Kind::Number, Some("20000"), "log entries kept behind a snapshot"),
    setting("storage.segment_bytes", Kind::Number, Some("16777216"), "bytes of one log segment"),
    setting(
        "storage.event_archive_bytes",
        Kind::Number,
        Some("1073741824"),
        "bytes of install events that are kept to be read back; the oldest go first",
    ),
    setting("storage.event_archive_age", Kind::Duration, Some("30d"), "how long install events are kept to be read back"),
    setting(
        "payloads.bucket",
        Kind::Text,
        None,
        "s3://BUCKET/PREFIX that keeps the files of bundles, the same on every node; absent: the nodes keep them on their own disks",
    ),
    setting(
        "payloads.cache_bytes",
        Kind::Number,
        Some("10737418240"),
        "bytes of the files in payloads.bucket that a node keeps on its disk; those that were asked for last stay",
    ),
    setting("payloads.gc_grace", Kind::Duration, Some("24h"), "how long a file must have been unused before it is deleted"),
    setting(
        "protocols.all",
        Kind::Switch,
        Some("false"),
        "let products that name no `protocols` speak those of all other updaters",
    ),
    setting(
        "protocols.cup_keys",
        Kind::Path,
        None,
        "folder with the keys NUMBER.pem that answers to Omaha clients are signed by; absent: none is signed",
    ),
    setting(
        "webhooks.file",
        Kind::Path,
        None,
        "TOML file with the receivers of webhooks, the same on every node; absent: nobody is told",
    ),
    setting("limits.device_in_flight", Kind::Number, Some("4096"), "checks that wait at once; more are shed"),
    setting("limits.device_connections", Kind::Number, Some("8192"), "device connections at once; further ones are closed"),
    setting("limits.admin_in_flight", Kind::Number, Some("1024"), "admin calls worked on at once; more are refused"),
    setting("limits.admin_connections", Kind::Number, Some("4096"), "admin connections at once; more wait to be accepted"),
    setting("limits.write_timeout", Kind::Duration, Some("10s"), "longest wait for a write before its outcome is unknown"),
    setting("limits.read_timeout", Kind::Duration, Some("5s"), "longest wait for a linearizable read"),
    setting("limits.drain", Kind::Duration, Some("10s"), "longest wait for running calls at shutdown"),
    setting(
        "log.level",
        Kind::Text,
        Some("info,openraft=warn,openraft::core::heartbeat=error"),
        "what is logged: error, warn, info, debug, trace or off, also by module, such as `info,tidegate_server=debug`",
    ),
    setting("log.format", Kind::Word(&["text", "json"]), Some("text"), "form of a log line"),
];
