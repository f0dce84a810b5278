//! Hosts as network namespaces. Each has one network device, whose other end is a port of the switch.

use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use tun_rs::DeviceBuilder;

use super::dns::Dns;
use super::switch::Switch;
use super::{Conditions, Host, address, sandbox};

/// Connected hosts.
pub struct Namespaces {
    switch: Arc<Switch>,
    pub(super) dns: Dns,
}

fn ip(words: &[&str]) -> anyhow::Result<()> {
    let output = Command::new("ip").args(words).output().context("cannot start ip (iproute2)")?;
    ensure!(output.status.success(), "ip {}: {}", words.join(" "), String::from_utf8_lossy(&output.stderr).trim());
    Ok(())
}

fn name(host: Host) -> String {
    format!("host{host}")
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
        ensure!(sandbox::is_inside(), "hosts can only be created inside the sandbox");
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
