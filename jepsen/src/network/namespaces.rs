//! Hosts as network namespaces. Each has one TUN device that is connected to the switch.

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

/// Command prefix that runs a program on this host. Avoids `ip netns exec`, whose private mount namespace would keep an unmounted
/// disk busy.
#[must_use]
pub fn launcher(host: Host) -> Vec<String> {
    vec!["nsenter".to_owned(), format!("--net=/run/netns/{}", name(host))]
}

impl Namespaces {
    /// Creates and connects host 0, which runs this process, and `hosts` others.
    ///
    /// # Errors
    /// A device or namespace cannot be created.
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

    /// Replaces all link conditions. Absent links are healthy.
    pub fn set(&self, conditions: &Conditions) {
        self.switch.set(conditions);
    }
}
