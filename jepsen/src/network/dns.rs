//! The names by which nodes and edges find nodes: a hosts file that is mounted in the run's own mount namespace.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::process::Command;

use anyhow::{Context as _, ensure};

use super::{Host, address, sandbox};

/// The records of all hosts.
pub struct Dns {
    file: File,
    hosts: Host,
}

/// The DNS name of a host.
#[must_use]
pub fn name(host: Host) -> String {
    format!("host{host}.test")
}

impl Dns {
    /// Makes the system resolver answer from this run's records only.
    pub(super) fn mount(hosts: Host) -> anyhow::Result<Self> {
        ensure!(sandbox::is_inside(), "the hosts file is replaced in a private mount namespace only");
        let dns = Self { file: File::create("/run/hosts")?, hosts };
        dns.rotate(&[])?;
        std::fs::write("/run/nsswitch.conf", "hosts: files\n")?;
        for paths in [["/run/hosts", "/etc/hosts"], ["/run/nsswitch.conf", "/etc/nsswitch.conf"]] {
            let status = Command::new("mount").arg("--bind").args(paths).status().context("cannot start mount")?;
            ensure!(status.success(), "cannot mount {}", paths[1]);
        }
        Ok(dns)
    }

    /// Resolves the name of each host in `stale` to the next one's address, and all other names correctly.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn rotate(&self, stale: &[Host]) -> std::io::Result<()> {
        let record = |host: Host| {
            let target = stale.iter().position(|other| *other == host).map_or(host, |at| stale[(at + 1) % stale.len()]);
            format!("{} {}\n", address(target, 0).ip(), name(host))
        };
        // The length never changes, so no lookup finds the file truncated.
        let records: String = (1..=self.hosts).map(record).collect();
        self.file.write_all_at(format!("127.0.0.1 localhost\n{records}").as_bytes(), 0)
    }
}
