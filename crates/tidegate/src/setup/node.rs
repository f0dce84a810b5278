//! The configuration of a node from `init` or `join`, and whether its setup has finished.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidegate_server::Config;
use tidegate_server::config::{Fragment, SETTINGS};
use tokio::net::TcpStream;

use super::machine::Machine;
use crate::exit::{Failure, Outcome};
use crate::files;
use crate::output::note;
use crate::settings::NodeSettings;

/// Each listener with its port, and whether it is advertised. The status listener has no authentication, so it stays local.
const LISTENERS: [(&str, u16, bool); 5] = [
    ("device", 7_400, true),
    ("admin", 7_500, true),
    ("peer", PEER_PORT, true),
    ("status", 7_700, false),
    ("console", 7_800, false),
];
pub const PEER_PORT: u16 = 7_600;
/// Exists in the data directory until `init` or `join` has finished. For `join` it holds the claim to the token.
pub const UNFINISHED: &str = "setup.unfinished";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// What the cluster decides about a node.
pub struct Membership<'a> {
    pub cluster: &'a str,
    pub epoch: u64,
    pub node: u64,
    pub is_first: bool,
}

/// The configuration, if `init` or `join` has written it. Fails if the machine has a node that was set up in another way.
pub fn existing(machine: &Machine<'_>) -> Outcome<Option<Config>> {
    let path = &machine.config_file;
    let text = path.exists().then(|| files::secret_text(path)).transpose()?.unwrap_or_default();
    let settings = Fragment::from_toml(&path.display().to_string(), &text)?;
    if settings.get("tls.auto").is_some() {
        return Ok(Some(load(path)?));
    }
    // The package's file sets only these two.
    let is_edited = SETTINGS.iter().any(|it| !["node.id", "node.data_dir"].contains(&it.key) && settings.get(it.key).is_some());
    let has_data = machine.data_dir.join("identity").exists() && !machine.data_dir.join(UNFINISHED).exists();
    match [(is_edited, path), (has_data, &machine.data_dir)].into_iter().find(|(is_used, _)| *is_used) {
        Some((_, used)) => Err(Failure::Refused(format!(
            "ALREADY_INITIALIZED: {} belongs to a node that `init` or `join` has not set up; nothing was changed",
            used.display()
        ))),
        None => Ok(None),
    }
}

pub fn load(path: &Path) -> Outcome<Config> {
    Ok(NodeSettings::of_file(path).load()?.0)
}

pub fn listen_addresses(machine: &Machine<'_>, host: &str) -> [SocketAddr; 5] {
    LISTENERS.map(|(name, port, _)| machine.listen(host, port, name == "status"))
}

/// The text of `node.toml`.
pub fn configuration(machine: &Machine<'_>, host: &str, member: &Membership<'_>) -> String {
    let mut settings: Vec<(String, toml::Value)> = vec![
        ("cluster.name".into(), member.cluster.into()),
        ("cluster.epoch".into(), i64::try_from(member.epoch).unwrap_or(i64::MAX).into()),
        ("node.id".into(), i64::try_from(member.node).unwrap_or(i64::MAX).into()),
        ("node.data_dir".into(), machine.data_dir.to_string_lossy().as_ref().into()),
        ("auth.required".into(), true.into()),
        ("tls.auto".into(), true.into()),
    ];
    settings.extend(member.is_first.then(|| ("cluster.bootstrap".into(), vec![machine.advertised(host, PEER_PORT)].into())));
    settings
        .extend((!machine.flags.tls_names.is_empty()).then(|| ("tls.names".into(), machine.flags.tls_names.join(",").into())));
    for ((name, port, is_advertised), listen) in LISTENERS.into_iter().zip(listen_addresses(machine, host)) {
        settings.push((format!("listen.{name}"), listen.to_string().into()));
        settings.extend(is_advertised.then(|| (format!("advertise.{name}"), machine.advertised(host, port).into())));
    }
    settings.sort_by(|one, other| one.0.cmp(&other.0));
    let lines: String = settings.iter().map(|(key, value)| format!("{key} = {value}\n")).collect();
    format!(
        "# Written by `tidegate init` or `tidegate join`, and yours to edit. `tidegate config example` lists all settings.\n{lines}"
    )
}

pub fn admin_url(config: &Config) -> String {
    format!("https://{}", config.advertise.admin.clone().unwrap_or_else(|| config.listen.admin.to_string()))
}

pub fn unfinished_file(config: &Config) -> PathBuf {
    config.data_dir.join(UNFINISHED)
}

/// Starts the node unless it runs. Returns false if the user has to.
pub async fn start(machine: &Machine<'_>, config: &Config) -> Outcome<bool> {
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(config.listen.admin)).await;
    let command = format!("tidegate serve --config {}", machine.config_file.display());
    let is_running = matches!(connected, Ok(Ok(_))) || machine.start(&command)?;
    if !is_running {
        note("then repeat this command");
    }
    Ok(is_running)
}
