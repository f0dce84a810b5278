//! Limits downloads to 1 Gbit/s with a token bucket on the loopback device of a private network namespace.

use std::process::{Command, ExitStatus, Stdio};

use anyhow::Context as _;

/// Set in the process that runs inside the namespace.
const INSIDE: &str = "TIDEGATE_BENCH_NAMESPACE";
/// The source address of downloads. Only traffic to it is limited.
pub const CLIENT: std::net::Ipv4Addr = std::net::Ipv4Addr::new(127, 0, 0, 2);

/// Whether this process runs in the private namespace.
pub fn is_inside() -> bool {
    std::env::var_os(INSIDE).is_some()
}

/// Re-executes this binary in a new namespace with the same arguments; `None` if that is not permitted.
pub fn run_in_namespace() -> anyhow::Result<Option<ExitStatus>> {
    let up = "ip link set lo up";
    let try_it = Command::new("unshare").args(["--net", "sh", "-c", up]).stdout(Stdio::null()).stderr(Stdio::null()).status();
    if !try_it.is_ok_and(|status| status.success()) {
        return Ok(None);
    }
    let mut command = Command::new("unshare");
    command.args(["--net", "sh", "-c", &format!("{up} && exec \"$0\" \"$@\"")]).arg(std::env::current_exe()?);
    command.args(std::env::args_os().skip(1)).env(INSIDE, "1");
    Ok(Some(command.status().context("cannot re-execute the benchmark")?))
}

/// The bandwidth limit, removed on drop.
pub struct Link;

impl Link {
    /// Sets the limit. It needs the private namespace and `tc`.
    pub fn limit() -> anyhow::Result<Self> {
        anyhow::ensure!(is_inside(), "cannot create a network namespace");
        let link = Self;
        for line in [
            "qdisc add dev lo root handle 1: htb default 2 r2q 1000".to_owned(),
            "class add dev lo parent 1: classid 1:1 htb rate 1gbit burst 256k".to_owned(),
            "class add dev lo parent 1: classid 1:2 htb rate 100gbit".to_owned(),
            format!("filter add dev lo parent 1: protocol ip u32 match ip dst {CLIENT}/32 flowid 1:1"),
        ] {
            tc(&line)?;
        }
        Ok(link)
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        // It also disappears with the namespace.
        let _is_gone = tc("qdisc del dev lo root").is_ok();
    }
}

fn tc(line: &str) -> anyhow::Result<()> {
    let output = Command::new("tc").args(line.split(' ')).output().context("tc is not installed (Debian: iproute2)")?;
    anyhow::ensure!(output.status.success(), "tc {line}: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(())
}
