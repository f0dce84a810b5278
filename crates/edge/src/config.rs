//! Edge settings and their validation. The caller reads flags, files and the environment.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use tidegate_model::ProductId;
use tonic::metadata::{Ascii, MetadataValue};

use crate::limits;

/// The TLS files of a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// PEM certificate chain.
    pub cert: PathBuf,
    /// PEM private key.
    pub key: PathBuf,
    /// PEM CA bundle. If set, client certificates are required; on the device listener, they are optional.
    pub client_ca: Option<PathBuf>,
    /// For the device listener: PEM CA bundle of the proxies that may forward the certificates of devices.
    pub proxy_ca: Option<PathBuf>,
}

/// The settings of an edge.
#[derive(Clone, Debug)]
pub struct Config {
    /// The node name in responses.
    pub name: String,
    /// Admin listeners to follow, `host:port`: nodes of one cluster, or edges of it.
    pub upstreams: Vec<String>,
    /// The `authorization` header sent upstream and required from downstream edges.
    pub authorization: Option<String>,
    /// Products to follow; none: all.
    pub products: BTreeSet<ProductId>,
    /// Directory of the disk copy, event queue and file cache.
    pub data_dir: PathBuf,
    /// Where devices are served.
    pub listen_device: SocketAddr,
    /// Where downstream edges are served.
    pub listen_admin: SocketAddr,
    /// Where the dashboard, its data and the metrics are served; absent: where devices are.
    pub listen_status: Option<SocketAddr>,
    /// TLS of the device listener.
    pub tls_device: Option<TlsFiles>,
    /// TLS of the admin listener.
    pub tls_admin: Option<TlsFiles>,
    /// TLS of the status listener.
    pub tls_status: Option<TlsFiles>,
    /// Whether listeners without TLS may be on other addresses than loopback.
    pub is_insecure: bool,
    /// Whether products that list no protocols serve all of them.
    pub serves_all_protocols: bool,
    /// The base URL of links for devices.
    pub public_url: Option<tidegate_gateway::PublicUrl>,
    /// Directory of the keys that sign Omaha responses.
    pub cup_keys: Option<PathBuf>,
    /// Size of the LRU cache for hosted files.
    pub payload_bytes: u64,
    /// The staleness bound for checks.
    pub max_staleness: Duration,
    /// Interval of the freshness probe.
    pub probe_interval: Duration,
    /// Grace period for running calls at shutdown.
    pub drain: Duration,
}

/// An invalid setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{setting} = {value:?}: {rule}")]
pub struct Problem {
    /// Its flag, without dashes.
    pub setting: &'static str,
    /// As given.
    pub value: String,
    /// The rule.
    pub rule: String,
}

impl Config {
    /// Lists all invalid settings.
    #[must_use]
    pub fn problems(&self) -> Vec<Problem> {
        let mut problems = Vec::new();
        let mut rule = |is_valid: bool, setting, value: String, rule: String| {
            if !is_valid {
                problems.push(Problem { setting, value, rule });
            }
        };
        let is_plain = |c: char| c.is_ascii_alphanumeric() || ['-', '_', '.'].contains(&c);
        let is_name = (1..=limits::NAME_BYTES_MAX).contains(&self.name.len()) && self.name.chars().all(is_plain);
        let name_rule = format!("must be 1 to {} letters, digits, dots, dashes and underscores", limits::NAME_BYTES_MAX);
        rule(is_name, "name", self.name.clone(), name_rule);
        let is_header = self.authorization.as_ref().is_none_or(|text| text.parse::<MetadataValue<Ascii>>().is_ok());
        rule(is_header, "token-file", "given".to_owned(), "must be printable ASCII".to_owned());
        let (count, most) = (self.upstreams.len(), limits::UPSTREAMS_MAX);
        rule((1..=most).contains(&count), "upstream", count.to_string(), format!("must name 1 to {most} upstreams"));
        let (count, most) = (self.products.len(), limits::PRODUCTS_MAX);
        rule(count <= most, "product", count.to_string(), format!("must name <= {most} products; none means all"));
        let is_distinct = self.listen_device != self.listen_admin || self.listen_device.port() == 0;
        let distinct_rule = format!("must differ from listen-device {}", self.listen_device);
        rule(is_distinct, "listen-admin", self.listen_admin.to_string(), distinct_rule);
        let is_closed = self.authorization.is_some() || self.listen_admin.ip().is_loopback();
        let closed_rule = "must be a loopback address without token-file, whose token followers must present".to_owned();
        rule(is_closed, "listen-admin", self.listen_admin.to_string(), closed_rule);
        if let Some(status) = self.listen_status {
            let is_taken = [self.listen_device, self.listen_admin].contains(&status) && status.port() != 0;
            let distinct_rule = "must differ from listen-device and listen-admin".to_owned();
            rule(!is_taken, "listen-status", status.to_string(), distinct_rule);
        }
        let is_listening = self.listen_status.is_some() || self.tls_status.is_none();
        rule(is_listening, "tls-status-cert", "given".to_owned(), "needs listen-status".to_owned());
        let listeners = [
            ("listen-device", Some(self.listen_device), &self.tls_device),
            ("listen-admin", Some(self.listen_admin), &self.tls_admin),
            ("listen-status", self.listen_status, &self.tls_status),
        ];
        for (setting, address, tls) in listeners {
            let Some(address) = address else { continue };
            let is_safe = tls.is_some() || address.ip().is_loopback() || self.is_insecure;
            let message = "must be a loopback address, or have TLS, or be allowed by insecure".to_owned();
            rule(is_safe, setting, address.to_string(), message);
        }
        let (bound, probe) = (self.max_staleness, self.probe_interval);
        let (least, most) = (limits::PROBE_MIN, limits::STALENESS_MAX);
        rule(probe >= least, "probe", format!("{probe:?}"), format!("must be >= {least:?}"));
        rule(bound <= most, "max-staleness", format!("{bound:?}"), format!("must be <= {most:?}"));
        rule(probe * 2 < bound, "probe", format!("{probe:?}"), format!("must be below half of max-staleness {bound:?}"));
        problems
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn good() -> Config {
        Config {
            name: "edge-1".to_owned(),
            upstreams: vec!["127.0.0.1:7501".to_owned()],
            authorization: None,
            products: BTreeSet::new(),
            data_dir: PathBuf::from("data"),
            listen_device: "127.0.0.1:7400".parse().unwrap(),
            listen_admin: "127.0.0.1:7500".parse().unwrap(),
            listen_status: None,
            tls_device: None,
            tls_admin: None,
            tls_status: None,
            is_insecure: false,
            serves_all_protocols: false,
            cup_keys: None,
            public_url: None,
            payload_bytes: 1 << 30,
            max_staleness: Duration::from_secs(5),
            probe_interval: Duration::from_millis(200),
            drain: Duration::from_secs(10),
        }
    }

    /// The names of the invalid settings.
    fn invalid_settings(edit: impl FnOnce(&mut Config)) -> Vec<&'static str> {
        let mut config = good();
        edit(&mut config);
        config.problems().iter().map(|problem| problem.setting).collect()
    }

    #[test]
    fn each_invalid_setting_is_reported() {
        assert!(invalid_settings(|_| ()).is_empty());
        assert_eq!(invalid_settings(|c| c.name = "a b".to_owned()), ["name"]);
        assert_eq!(invalid_settings(|c| c.upstreams.clear()), ["upstream"]);
        assert_eq!(invalid_settings(|c| c.authorization = Some("Bearer a\nb".to_owned())), ["token-file"]);
        assert_eq!(invalid_settings(|c| c.listen_admin = c.listen_device), ["listen-admin"]);
        assert_eq!(invalid_settings(|c| c.listen_status = Some(c.listen_admin)), ["listen-status"]);
        assert_eq!(invalid_settings(|c| c.probe_interval = Duration::from_secs(3)), ["probe"]);
        assert_eq!(invalid_settings(|c| c.max_staleness = Duration::from_secs(7_200)), ["max-staleness"]);
        assert_eq!(
            invalid_settings(|c| (c.name, c.probe_interval) = (String::new(), Duration::ZERO)),
            ["name", "probe"],
            "all of them at once"
        );
    }

    #[test]
    fn an_admin_port_that_is_not_on_loopback_needs_a_token() {
        let open = |c: &mut Config| (c.listen_admin, c.is_insecure) = ("0.0.0.0:7500".parse().unwrap(), true);
        assert_eq!(invalid_settings(open), ["listen-admin"]);
        let closed = |c: &mut Config| {
            open(c);
            c.authorization = Some("Bearer secret".to_owned());
        };
        assert!(invalid_settings(closed).is_empty());
    }

    #[test]
    fn public_listeners_need_tls_or_insecure() {
        let world = "0.0.0.0:7400".parse().unwrap();
        assert_eq!(invalid_settings(|c| c.listen_device = world), ["listen-device"]);
        assert!(invalid_settings(|c| (c.listen_device, c.is_insecure) = (world, true)).is_empty());
        let files = TlsFiles { cert: PathBuf::from("c"), key: PathBuf::from("k"), client_ca: None, proxy_ca: None };
        assert!(invalid_settings(|c| (c.listen_device, c.tls_device) = (world, Some(files.clone()))).is_empty());
        assert_eq!(invalid_settings(|c| c.listen_status = Some(world)), ["listen-status"]);
        assert!(invalid_settings(|c| (c.listen_status, c.tls_status) = (Some(world), Some(files.clone()))).is_empty());
        assert_eq!(invalid_settings(|c| c.tls_status = Some(files.clone())), ["tls-status-cert"]);
    }
}
