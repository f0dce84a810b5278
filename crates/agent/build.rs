//! Sets `TIDEGATE_BUILD` to the version and the commit. Without a repository, set `TIDEGATE_COMMIT`.

#![allow(clippy::print_stdout, reason = "cargo reads it")]

use std::path::Path;
use std::process::Command;

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

fn checked_out_commit() -> Option<String> {
    // Every commit and checkout appends to this file.
    if let Some(log) = git(&["rev-parse", "--git-path", "logs/HEAD"]).filter(|log| Path::new(log).exists()) {
        println!("cargo::rerun-if-changed={log}");
    }
    git(&["rev-parse", "--short=8", "HEAD"])
}

pub(crate) fn main() {
    println!("cargo::rerun-if-env-changed=TIDEGATE_COMMIT");
    let commit = std::env::var("TIDEGATE_COMMIT").ok().or_else(checked_out_commit);
    let suffix = commit.filter(|commit| !commit.is_empty()).map(|commit| format!("+g{commit}")).unwrap_or_default();
    println!("cargo::rustc-env=TIDEGATE_BUILD={}{suffix}", env!("CARGO_PKG_VERSION"));
}
