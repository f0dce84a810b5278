//! This machine as `init` and `join` see it: its address, ports, directories and unit.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use tidegate_keyring::is_valid_name;
use tidegate_platform::{Platform, systemd};

use crate::cli::setup::Machine as Flags;
use crate::exit::{Failure, Outcome};
use crate::files;
use crate::output::note;

const PACKAGED_CONFIG_DIR: &str = "/etc/tidegate";
/// An address for documentation, which selects the default route. Nothing is sent to it.
const ANY_REMOTE: &str = "192.0.2.1:9";

/// A process that the package has a unit for.
#[derive(Clone, Copy)]
pub struct Unit {
    pub name: &'static str,
    pub config_file: &'static str,
    pub data_dir: &'static str,
}

pub const NODE: Unit = Unit { name: "tidegate.service", config_file: "node.toml", data_dir: "/var/lib/tidegate" };
pub const EDGE: Unit = Unit { name: "tidegate-edge.service", config_file: "edge.env", data_dir: "/var/lib/tidegate-edge" };

/// The flags, with their defaults.
pub struct Machine<'a> {
    pub flags: &'a Flags,
    pub config_file: PathBuf,
    pub data_dir: PathBuf,
    unit: Unit,
}

impl<'a> Machine<'a> {
    pub fn new(flags: &'a Flags, unit: Unit) -> Outcome<Self> {
        if let Some(invalid) = flags.address.iter().chain(&flags.tls_names).find(|name| !is_valid_name(name)) {
            return Err(Failure::usage(format!("{invalid:?} must be an IP address or a DNS name, without a scheme or a port")));
        }
        let absolute = |path: &Path| std::path::absolute(path).map_err(Failure::usage);
        let data_dir = absolute(flags.data_dir.as_deref().unwrap_or(Path::new(unit.data_dir)))?;
        Ok(Self { flags, config_file: absolute(&flags.config_dir)?.join(unit.config_file), data_dir, unit })
    }

    /// `--address`, or the local address of the route to `remote`.
    pub fn host(&self, remote: Option<&str>) -> Outcome<String> {
        let route = |bind: &str| {
            let socket = UdpSocket::bind(bind).ok()?;
            socket.connect(remote.unwrap_or(ANY_REMOTE)).and_then(|()| socket.local_addr()).ok().map(|it| it.ip().to_string())
        };
        let host = self.flags.address.clone().or_else(|| route("0.0.0.0:0")).or_else(|| route("[::]:0"));
        host.ok_or_else(|| Failure::usage("--address is required, because this machine has no route to the others"))
    }

    /// `HOST:PORT` for others.
    pub fn advertised(&self, host: &str, port: u16) -> String {
        let port = port + self.flags.port_offset;
        host.parse::<IpAddr>().map_or_else(|_| format!("{host}:{port}"), |ip| SocketAddr::new(ip, port).to_string())
    }

    /// All interfaces, unless `host` is a loopback address. A listener without authentication is `is_local`.
    pub fn listen(&self, host: &str, port: u16, is_local: bool) -> SocketAddr {
        let ip = match host.parse::<IpAddr>() {
            Ok(ip) if ip.is_loopback() => ip,
            _ if is_local => Ipv4Addr::LOCALHOST.into(),
            Ok(IpAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
            Ok(IpAddr::V4(_)) | Err(_) => Ipv4Addr::UNSPECIFIED.into(),
        };
        SocketAddr::new(ip, port + self.flags.port_offset)
    }

    /// Fails if a port is taken, or the configuration cannot be written.
    pub fn check(&self, addresses: impl IntoIterator<Item = SocketAddr>) -> Outcome {
        for address in addresses {
            let taken = |error| Failure::Refused(format!("PORT_IN_USE: cannot listen on {address}: {error}; see --port-offset"));
            TcpListener::bind(address).map_err(taken)?;
        }
        for dir in [self.config_dir(), &self.data_dir] {
            tidegate_platform::access::check_writable(dir)
                .with_context(|| format!("cannot write to {}; run this as root", dir.display()))?;
        }
        Ok(())
    }

    /// Writes the configuration, which has no secret.
    pub fn write_config(&self, content: &str) -> Outcome {
        std::fs::create_dir_all(self.config_dir()).with_context(|| format!("cannot create {}", self.config_dir().display()))?;
        files::write_private(&self.config_file, content)?;
        Ok(std::fs::set_permissions(&self.config_file, std::fs::Permissions::from_mode(0o644)).map_err(anyhow::Error::new)?)
    }

    /// Starts the packaged unit. Returns false if the user has to run `command`.
    pub fn start(&self, command: &str) -> Outcome<bool> {
        if !self.has_packaged(self.unit.name) {
            note(format!("start it with: {command}"));
            return Ok(false);
        }
        note(format!("starting {}", self.unit.name));
        // systemd gives the data directory to the unit's user.
        let started = systemd::systemctl(&["enable", "--now", self.unit.name]);
        started.with_context(|| format!("see `journalctl -u {}`, then repeat this command", self.unit.name))?;
        Ok(true)
    }

    /// Whether the package has this unit, and it is for the directories in use.
    pub fn has_packaged(&self, unit: &str) -> bool {
        let is_packaged = self.config_dir() == Path::new(PACKAGED_CONFIG_DIR) && self.data_dir == Path::new(self.unit.data_dir);
        !self.flags.no_start && is_packaged && systemd::has_unit(unit)
    }

    pub fn config_dir(&self) -> &Path {
        self.config_file.parent().unwrap_or(Path::new("/"))
    }
}

/// Writes a private file into a data directory, for the user who owns that.
pub fn write_data_file(data_dir: &Path, name: &str, content: &str) -> Outcome {
    let (vfs, path, staged) = (Platform::system().vfs, data_dir.join(name), data_dir.join(format!("{name}.staged")));
    let write = || {
        vfs.create_dir_all(data_dir)?;
        let owner = data_dir.metadata()?;
        vfs.replace(&staged, content.as_bytes())?;
        std::os::unix::fs::lchown(&staged, Some(owner.uid()), None)?;
        vfs.rename(&staged, &path).and_then(|()| vfs.sync_dir(data_dir))
    };
    Ok(write().with_context(|| format!("cannot write {}; run this as root", path.display()))?)
}
