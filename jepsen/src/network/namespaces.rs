//! Hosts as network namespaces. The whole run lives in namespaces of its own (network, processes, mounts), which the kernel
//! removes with its last process, whatever ended it: nothing is left behind, and no address of it exists outside.
//!
//! Each host has one network device, whose other end is a port of the switch.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Command, Stdio};
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use tun_rs::DeviceBuilder;

use super::dns::Dns;
use super::switch::Switch;
use super::{Conditions, Host};

/// First three parts of every host's address.
pub(super) const NETWORK: [u8; 3] = [10, 77, 0];

/// Set for the process that runs inside.
const INSIDE: &str = "TIDEGATE_JEPSEN_INSIDE";

/// Private folders for the names of namespaces; then the program itself.
const ENTER: &str = "mount -t tmpfs tmpfs /run && mkdir /run/netns && ip link set lo up && exec \"$0\" \"$@\"";

/// Connected hosts.
pub struct Namespaces {
    switch: Arc<Switch>,
    pub(super) dns: Dns,
}

/// Whether this process runs in namespaces of its own.
#[must_use]
pub fn is_inside() -> bool {
    std::env::var_os(INSIDE).is_some()
}

/// The command that runs `program` in namespaces of its own, to which its arguments are added.
///
/// # Errors
/// What this machine or user does not allow.
pub fn enter(program: &std::path::Path) -> anyhow::Result<Command> {
    // An ordinary user is root in a user namespace of its own, where the system allows that.
    let forms: [&[&str]; 2] = [&[], &["--user", "--map-root-user"]];
    let mut reasons = Vec::new();
    for form in forms {
        let enter = |words: &[&str]| {
            let mut command = Command::new("unshare");
            command.args(form).args(["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]);
            command.args(["sh", "-c", ENTER]).args(words);
            command
        };
        let try_out = ["sh", "-c", "ip tuntap add dev try mode tun && ip netns add try && nsenter --net=/run/netns/try true"];
        let tried = enter(&try_out).stdin(Stdio::null()).output().context("unshare (util-linux) cannot be started")?;
        if tried.status.success() {
            let mut command = enter(&[]);
            command.arg(program).env(INSIDE, "1");
            return Ok(command);
        }
        reasons.push(String::from_utf8_lossy(&tried.stderr).trim().to_owned());
    }
    anyhow::bail!("{}", reasons.join("; "))
}

fn ip(words: &[&str]) -> anyhow::Result<()> {
    let output = Command::new("ip").args(words).output().context("ip (iproute2) cannot be started")?;
    ensure!(output.status.success(), "ip {}: {}", words.join(" "), String::from_utf8_lossy(&output.stderr).trim());
    Ok(())
}

fn name(host: Host) -> String {
    format!("host{host}")
}

/// The address of a host.
#[must_use]
pub fn address(host: Host, port: u16) -> SocketAddr {
    let [a, b, c] = NETWORK;
    SocketAddr::from((Ipv4Addr::new(a, b, c, host + 1), port))
}

/// Words before a program that make it run on this host. Not `ip netns exec`: that would give it mounts of its own, which would
/// keep a disk busy that is unmounted here.
#[must_use]
pub fn launcher(host: Host) -> Vec<String> {
    vec!["nsenter".to_owned(), format!("--net=/run/netns/{}", name(host))]
}

impl Namespaces {
    /// Makes host 0, where this process is, and `hosts` others, and connects them.
    ///
    /// # Errors
    /// A device or a namespace cannot be made.
    pub fn create(hosts: Host, seed: u64) -> anyhow::Result<Self> {
        ensure!(is_inside(), "hosts are made in namespaces of their own only");
        let mut ports = Vec::new();
        for host in 0..=hosts {
            let device = name(host);
            let port = DeviceBuilder::new().name(&device).build_sync().context("cannot make a network device")?;
            let at = format!("{}/24", address(host, 0).ip());
            let inside: &[&str] = if host == super::CLIENTS {
                &[]
            } else {
                ip(&["netns", "add", &device])?;
                ip(&["link", "set", &device, "netns", &device])?;
                &["-n", &device]
            };
            ip(&[inside, &["addr", "add", &at, "dev", &device]].concat())?;
            ip(&[inside, &["link", "set", "lo", "up"]].concat())?;
            ip(&[inside, &["link", "set", &device, "up"]].concat())?;
            ports.push(port);
        }
        Ok(Self { switch: Switch::start(ports, seed), dns: Dns::mount(hosts)? })
    }

    /// Sets all links; those that are not named are good.
    pub fn set(&self, conditions: &Conditions) {
        self.switch.set(conditions);
    }
}
