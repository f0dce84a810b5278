//! Runs the whole test in private network, process and mount namespaces. The kernel removes them with their last process, so
//! nothing is left behind, and none of their addresses exists outside.

use std::process::{Command, Stdio};

use anyhow::Context as _;

/// Set for the process that runs inside.
const INSIDE: &str = "TIDEGATE_JEPSEN_INSIDE";

/// Mounts a private `/run` for namespace names, then executes the program.
const ENTER: &str = "mount -t tmpfs tmpfs /run && mkdir /run/netns && ip link set lo up && exec \"$0\" \"$@\"";

/// Whether this process runs in namespaces of its own.
#[must_use]
pub fn is_inside() -> bool {
    std::env::var_os(INSIDE).is_some()
}

/// A command that runs `program` in private namespaces. The caller adds the arguments.
///
/// # Errors
/// The machine or user cannot create namespaces.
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
        let tried = enter(&try_out).stdin(Stdio::null()).output().context("cannot start unshare (util-linux)")?;
        if tried.status.success() {
            let mut command = enter(&[]);
            command.arg(program).env(INSIDE, "1");
            return Ok(command);
        }
        reasons.push(String::from_utf8_lossy(&tried.stderr).trim().to_owned());
    }
    anyhow::bail!("{}", reasons.join("; "))
}
