//! Validates merged settings into a [`Config`], reporting all errors together.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidegate_consensus::{Retention, SettingsError, Timing};
use tidegate_model::Digest;
use tidegate_process::LogFormat;
use tidegate_store::ArchiveBounds;

use super::Problem;
use super::fragment::{Fragment, Raw};
use super::log_filter::log_filter;
use super::settings::Setting;
use super::types::{Advertised, Config, Limits, Listen, Tls, TlsFiles};
use super::value;
use crate::limits::{CONFIG_ARCHIVE_AGE_MAX, CONFIG_ERASURE_DELAY_MAX, PAYLOAD_GC_GRACE};

/// An invalid configuration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
pub struct ConfigError {
    /// All errors; never empty.
    pub problems: Vec<Problem>,
}

/// The highest node id that has default ports.
const DEFAULT_PORT_NODE_MAX: u64 = 99;

struct Validator<'a> {
    merged: &'a Fragment,
    problems: Vec<Problem>,
}

impl Config {
    /// Merges `fragments` over the defaults, later ones winning, and validates the result. Also returns the merged fragment.
    pub fn load(fragments: impl IntoIterator<Item = Fragment>) -> Result<(Self, Fragment), ConfigError> {
        let merged = fragments.into_iter().fold(Fragment::defaults(), Fragment::merge);
        let mut validator = Validator { merged: &merged, problems: Vec::new() };
        let config = validator.config();
        let problems = validator.problems;
        match config {
            Some(config) if problems.is_empty() => Ok((config, merged)),
            _ => Err(ConfigError { problems }),
        }
    }
}

impl Validator<'_> {
    fn problem(&mut self, key: &str, rule: impl Into<String>) {
        let problem = self.merged.problem(key, rule.into());
        if !self.problems.contains(&problem) {
            self.problems.push(problem);
        }
    }

    /// Parses an optional setting, recording a problem if it is invalid.
    fn get<T>(&mut self, key: &str, parse: impl FnOnce(&Raw) -> Result<T, String>) -> Option<T> {
        debug_assert!(Setting::find(key).is_some(), "{key} is not in the table");
        parse(&self.merged.get(key)?.raw).map_err(|rule| self.problem(key, rule)).ok()
    }

    /// Parses a required setting.
    fn require<T>(&mut self, key: &str, parse: impl FnOnce(&Raw) -> Result<T, String>) -> Option<T> {
        if self.merged.get(key).is_none() {
            self.problem(key, "must be set");
        }
        self.get(key, parse)
    }

    fn path(&mut self, key: &str) -> Option<PathBuf> {
        let home = self.merged.home.as_deref();
        self.get(key, |raw| value::path(raw, home))
    }

    /// Reads a group of settings. Returns `None` if one of them has a problem.
    fn group<T>(&mut self, read: impl FnOnce(&mut Self) -> T) -> Option<T> {
        let before = self.problems.len();
        Some(read(self)).filter(|_| self.problems.len() == before)
    }

    /// For a [`group`](Self::group): an invalid value reads as zero.
    fn duration(&mut self, key: &str) -> Duration {
        self.require(key, value::duration).unwrap_or_default()
    }

    /// Likewise.
    fn number<T: TryFrom<u64> + Default>(&mut self, key: &str, min: u64, max: u64) -> T {
        self.require(key, |raw| value::number(raw, min, max)).and_then(|number| number.try_into().ok()).unwrap_or_default()
    }

    fn config(&mut self) -> Option<Config> {
        let node = self.require("node.id", |raw| value::number(raw, 1, u64::MAX));
        let home = self.merged.home.as_deref();
        let data_dir = self.require("node.data_dir", |raw| value::path(raw, home));
        let cluster_name = self.require("cluster.name", value::text);
        let epoch = self.require("cluster.epoch", |raw| value::number(raw, 1, u64::from(u32::MAX)));
        let insecure = self.require("insecure", value::switch);
        let public_url = self.get("protocols.public_url", |raw| value::text(raw)?.parse());
        let all_protocols = self.require("protocols.all", value::switch);
        let are_products_public = self.require("products.public", value::switch);
        let console_url = self.get("console.url", |raw| value::text(raw)?.parse());
        let is_console_anonymous = self.require("console.anonymous", value::switch);
        let is_auth_required = self.require("auth.required", value::switch);
        let tls = self.tls(data_dir.as_deref());
        let listen = self.listen(node);
        let limits = self.group(Self::limits);
        let timing = self.group(Self::timing);
        let retention = self.group(Self::retention);
        let event_archive = self.event_archive();
        let erasure_delay = self.require("storage.erasure_delay", |raw| value::duration_within(raw, CONFIG_ERASURE_DELAY_MAX));
        let fleet_cache_bytes = self.require("storage.fleet_cache_bytes", |raw| value::number(raw, 64 << 10, 1 << 40));
        let payload_cache_bytes = self.require("payloads.cache_bytes", |raw| value::number(raw, 64 << 20, 1 << 50));
        let payload_gc_grace = self.payload_gc_grace();
        let max_staleness = self.require("freshness.max_staleness", value::duration);
        let log_level = self.require("log.level", |raw| log_filter(&value::text(raw)?));
        let log_format = self.require("log.format", |raw| value::word(raw, &["text", "json"]));
        let advertise = self.advertise(listen);
        let bootstrap = self.bootstrap(node, &advertise, listen);
        let cluster_name = cluster_name?;
        let config = Config {
            node: node?,
            data_dir: data_dir?,
            cluster_id: cluster_id(&cluster_name),
            cluster_name,
            epoch: epoch?,
            bootstrap,
            listen: listen?,
            advertise,
            tls,
            insecure: insecure?,
            max_staleness: max_staleness?,
            timing: timing?,
            retention: retention?,
            event_archive: event_archive?,
            erasure_delay: erasure_delay?,
            fleet_cache_bytes: fleet_cache_bytes?,
            payload_bucket: self.get("payloads.bucket", value::bucket),
            payload_cache_bytes: payload_cache_bytes?,
            payload_gc_grace: payload_gc_grace?,
            providers_file: self.path("auth.providers"),
            is_auth_required: is_auth_required? || !listen?.admin.ip().is_loopback(),
            prometheus_file: self.path("prometheus.file"),
            webhooks_file: self.path("webhooks.file"),
            all_protocols: all_protocols?,
            are_products_public: are_products_public?,
            public_url,
            cup_keys: self.path("protocols.cup_keys"),
            limits: limits?,
            console_url,
            is_console_anonymous: is_console_anonymous?,
            log_level: log_level?,
            log_format: if log_format?.as_str() == "json" { LogFormat::Json } else { LogFormat::Text },
        };
        self.check_plaintext(&config);
        self.check_console(&config);
        self.check_raft(&config);
        Some(config)
    }

    fn listen(&mut self, node: Option<u64>) -> Option<Listen> {
        let mut address = |key: &str, base: u64| -> Option<SocketAddr> {
            if self.merged.get(key).is_some() {
                return self.get(key, value::socket_address);
            }
            let node = node?;
            if node > DEFAULT_PORT_NODE_MAX {
                self.problem(key, format!("must be set for node ids above {DEFAULT_PORT_NODE_MAX}"));
                return None;
            }
            let port = u16::try_from(base + node).expect("at most 7600 + 99");
            Some(SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port))
        };
        let (device, admin, peer) =
            (address("listen.device", 7_400), address("listen.admin", 7_500), address("listen.peer", 7_600));
        let status = self.get("listen.status", value::socket_address);
        let console = self.get("listen.console", value::socket_address);
        let listen = Listen { device: device?, admin: admin?, peer: peer?, status, console };
        let mut taken = Vec::new();
        for (name, address) in listen.all().into_iter().filter_map(|(name, address)| Some((name, address?))) {
            for (other, others) in &taken {
                if address == *others && address.port() != 0 {
                    self.problem(&format!("listen.{name}"), format!("{address} must differ from listen.{other} {others}"));
                }
            }
            taken.push((name, address));
        }
        Some(listen)
    }

    fn advertise(&mut self, listen: Option<Listen>) -> Advertised {
        let mut advertised = |key: &str, bound: Option<SocketAddr>, is_port_needed: bool| {
            let advertised = self.get(key, |raw| value::host_port(&value::text(raw)?));
            if let (None, None, Some(bound)) = (&advertised, self.merged.get(key), bound) {
                if bound.ip().is_unspecified() {
                    self.problem(key, format!("must be set when listening on {bound}, which others cannot connect to"));
                } else if is_port_needed && bound.port() == 0 {
                    self.problem(key, format!("must be set when listening on {bound}, whose port the system chooses"));
                }
            }
            advertised
        };
        Advertised {
            device: advertised("advertise.device", listen.map(|l| l.device), false),
            admin: advertised("advertise.admin", listen.map(|l| l.admin), false),
            peer: advertised("advertise.peer", listen.map(|l| l.peer), true),
        }
    }

    /// A node added later may keep the list of the first voters, and waits to be joined. If its id is one of theirs, a missing
    /// address is a typo that would keep the cluster from forming.
    fn bootstrap(&mut self, node: Option<u64>, advertise: &Advertised, listen: Option<Listen>) -> Vec<String> {
        let bootstrap = self.get("cluster.bootstrap", value::host_ports).unwrap_or_default();
        let own = advertise.peer.clone().or_else(|| listen.map(|l| l.peer.to_string()));
        let is_first_voter = node.is_some_and(|node| node <= bootstrap.len() as u64);
        if let Some(own) = own.filter(|own| is_first_voter && !bootstrap.contains(own)) {
            let rule = format!("must name this node's own peer address {own}; a replacement node needs a new node.id");
            self.problem("cluster.bootstrap", rule);
        }
        bootstrap
    }

    fn tls(&mut self, data_dir: Option<&Path>) -> Tls {
        let auto = data_dir.filter(|_| self.get("tls.auto", value::switch) == Some(true));
        let names = self.get("tls.names", value::text).unwrap_or_default();
        let names = Vec::from_iter(names.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned));
        if !names.is_empty() && auto.is_none() {
            self.problem("tls.names", "needs tls.auto");
        } else if !names.iter().all(|name| tidegate_keyring::is_valid_name(name)) {
            self.problem("tls.names", "must be IP addresses or DNS names, without ports or wildcards");
        }
        let (device_proxy_ca, merged) = (self.path("tls.device.proxy_ca"), self.merged);
        if device_proxy_ca.is_some() && merged.get("tls.device.client_ca").is_none() {
            self.problem("tls.device.proxy_ca", "needs tls.device.client_ca");
        }
        let auto_if = |listen: &str| auto.filter(|_| merged.get(listen).is_some());
        Tls {
            device: self.tls_files("device", Some("client_ca"), auto),
            admin: self.tls_files("admin", Some("client_ca"), auto),
            peer: self.tls_files("peer", Some("ca"), auto),
            status: self.tls_files("status", None, auto_if("listen.status")),
            console: self.tls_files("console", None, auto_if("listen.console")),
            auto: auto.map(|_| names),
            device_proxy_ca,
        }
    }

    /// `auto` is the data directory, if the listener uses the node's automatic certificate unless it has its own.
    fn tls_files(&mut self, listener: &str, ca: Option<&str>, auto: Option<&Path>) -> Option<TlsFiles> {
        let key_of = |name: &str| format!("tls.{listener}.{name}");
        let (mut cert, mut key) = (self.path(&key_of("cert")), self.path(&key_of("key")));
        let mut ca_path = ca.and_then(|ca| self.path(&key_of(ca)));
        if let (Some(dir), None, None) = (auto, &cert, &key) {
            let file = dir.join(if listener == "peer" { Tls::AUTO_PEER_CERTIFICATE } else { Tls::AUTO_CERTIFICATE });
            (cert, key) = (Some(file.clone()), Some(file));
            ca_path = ca_path.or_else(|| (listener == "peer").then(|| dir.join(Tls::AUTO_PEER_CAS)));
        }
        let is_admin = listener == "admin";
        let is_client_required =
            if is_admin { self.get(&key_of("client_required"), value::switch).unwrap_or(false) } else { listener == "peer" };
        let (cert, key) = match (cert, key) {
            (Some(cert), Some(key)) => (cert, key),
            (None, None) => {
                if let Some(ca) = ca.filter(|_| ca_path.is_some()) {
                    self.problem(&key_of(ca), format!("needs {} and {}", key_of("cert"), key_of("key")));
                } else if is_admin && is_client_required {
                    self.problem(&key_of("client_required"), format!("needs {} and {}", key_of("cert"), key_of("key")));
                }
                return None;
            }
            (cert, _) => {
                let (has, lacks) = if cert.is_some() { ("cert", "key") } else { ("key", "cert") };
                self.problem(&key_of(has), format!("needs {} as well", key_of(lacks)));
                return None;
            }
        };
        if is_client_required && ca_path.is_none() {
            let ca = key_of(ca.expect("only listeners with a CA require client certificates"));
            self.problem(&ca, "must be set: client certificates are required");
        }
        Some(TlsFiles { cert, key, ca: ca_path, is_client_required })
    }

    fn timing(&mut self) -> Timing {
        Timing {
            heartbeat: self.duration("raft.heartbeat"),
            election_min: self.duration("raft.election_min"),
            election_max: self.duration("raft.election_max"),
            quorum_loss_probe: self.duration("raft.quorum_loss_probe"),
            probe: self.duration("freshness.probe"),
        }
    }

    fn retention(&mut self) -> Retention {
        Retention {
            snapshot_entries: self.number("storage.snapshot_entries", 1, u64::MAX),
            log_entries_kept: self.number("storage.log_entries_kept", 0, u64::MAX),
            segment_bytes: self.number("storage.segment_bytes", 1 << 20, 1 << 30),
            ..Retention::production()
        }
    }

    fn payload_gc_grace(&mut self) -> Option<Duration> {
        let (min, max) = PAYLOAD_GC_GRACE.into_inner();
        self.require("payloads.gc_grace", |raw| {
            let grace = value::duration_within(raw, max)?;
            if grace < min { Err(format!("must be at least {min:?}")) } else { Ok(grace) }
        })
    }

    fn event_archive(&mut self) -> Option<ArchiveBounds> {
        let bytes_max = self.require("storage.event_archive_bytes", |raw| value::number(raw, 16 << 20, 1 << 40));
        let age_max = self.require("storage.event_archive_age", |raw| value::duration_within(raw, CONFIG_ARCHIVE_AGE_MAX));
        Some(ArchiveBounds { bytes_max: bytes_max?, age_max: age_max? })
    }

    fn limits(&mut self) -> Limits {
        Limits {
            device_in_flight: self.number("limits.device_in_flight", 1, 1_000_000),
            device_connections: self.number("limits.device_connections", 1, 1_000_000),
            admin_in_flight: self.number("limits.admin_in_flight", 1, 100_000),
            admin_connections: self.number("limits.admin_connections", 1, 100_000),
            write_timeout: self.duration("limits.write_timeout"),
            read_timeout: self.duration("limits.read_timeout"),
            drain: self.duration("limits.drain"),
        }
    }

    /// Non-loopback listeners need TLS unless `insecure` is set.
    fn check_plaintext(&mut self, config: &Config) {
        if config.tls.status.is_some() && config.listen.status.is_none() {
            self.problem("tls.status.cert", "needs listen.status");
        }
        if config.insecure {
            return;
        }
        for ((name, address), (_, files)) in config.listen.all().into_iter().zip(config.tls.all()) {
            if let Some(address) = address.filter(|address| files.is_none() && !address.ip().is_loopback()) {
                self.problem(&format!("listen.{name}"), format!("{address} is not loopback: it needs TLS, or `insecure = true`"));
            }
        }
    }

    fn check_console(&mut self, config: &Config) {
        if config.tls.console.is_some() && config.listen.console.is_none() {
            self.problem("tls.console.cert", "needs listen.console");
        }
        let is_local = config.listen.console.is_some_and(|address| address.ip().is_loopback()) && config.console_url.is_none();
        if config.is_console_anonymous && !is_local {
            self.problem("console.anonymous", "needs a loopback address in listen.console, and no console.url");
        }
    }

    /// Attributes the errors of the Raft settings to their keys.
    fn check_raft(&mut self, config: &Config) {
        if let Err(error) = config.consensus_settings(String::new(), String::new()).validate() {
            let key = match &error {
                SettingsError::NodeZero => "node.id",
                SettingsError::EpochZero => "cluster.epoch",
                SettingsError::HeartbeatTooLong { .. } => "raft.heartbeat",
                SettingsError::ElectionRange { .. } => "raft.election_min",
                SettingsError::QuorumLossProbe { .. } => "raft.quorum_loss_probe",
                SettingsError::StalenessTooShort { .. } => "freshness.max_staleness",
                SettingsError::ProbeInterval { .. } => "freshness.probe",
                SettingsError::NoSnapshots => "storage.snapshot_entries",
            };
            self.problem(key, error.to_string());
        }
    }
}

fn cluster_id(name: &str) -> u128 {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&Digest::of("cluster-id", name.as_bytes()).0[..16]);
    u128::from_be_bytes(bytes)
}
