//! `cargo xtask verify`: the checks that every commit must pass. It modifies nothing; `cargo xtask fix` does.
//!
//! All steps run even after a failure, so that one run reports every problem.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::{Context as _, Result, bail};
use clap::Args;

use crate::{codegen, cycles, docs, layers, sources, targets};

/// How much is checked.
#[derive(Clone, Copy, Debug, Args)]
pub struct Extent {
    /// Skip the tests
    #[arg(long)]
    no_tests: bool,
    /// Run only the checks that compile nothing
    #[arg(long, conflicts_with = "no_tests")]
    fast: bool,
}

const CLIPPY: [&str; 8] = ["clippy", "--workspace", "--all-targets", "--locked", "--quiet", "--", "-D", "warnings"];
/// How `cargo clippy` passes `-D warnings` to its driver. If that changes, [`rustdoc`] is only slower.
const CLIPPY_ARGS: &str = "-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__";
/// `--examples` turns on the features of dev-dependencies, so that rustdoc reuses the dependencies that clippy checked.
/// `--bins` would include those that share a name, and so an output directory, with their library.
const DOC: &str = "doc --workspace --no-deps --locked --quiet --lib --examples \
                   --bin tidegate --bin tidegate-xtask --bin tidegate-bench --bin sim --bin altered-node";

type Step = (&'static str, fn(&Path) -> Result<()>);

/// Runs all steps and says which failed.
///
/// # Errors
/// Names the steps that failed.
pub fn run(root: &Path, extent: Extent) -> Result<()> {
    let mut steps: Vec<Step> = vec![
        ("layers and owners", |root| none("layers", layers::violations(root)?)),
        ("files", files),
        ("import cycles", |root| none("imports", cycles::violations(root)?)),
        ("test targets", |root| none("test targets", targets::violations(root)?)),
        ("generated code", |root| none("generated code, run `cargo xtask codegen`", codegen::differences(root)?)),
        ("generated docs", |root| none("generated docs, run `cargo xtask docs`", docs::differences(root)?)),
        ("named tests", |root| none("docs", docs::dangling(root)?)),
        ("format", |root| cargo(root, &["fmt", "--all", "--check"], &[])),
    ];
    if !extent.fast {
        steps.push(("clippy", |root| cargo(root, &CLIPPY, &[])));
        steps.push(("docs", rustdoc));
    }
    if !extent.fast && !extent.no_tests {
        steps.push(("tests", |root| cargo(root, &["test", "--workspace", "--locked"], &[])));
    }
    let mut failed = Vec::new();
    for (name, step) in steps {
        let began = Instant::now();
        let result = step(root);
        let secs = began.elapsed().as_secs_f64();
        match result {
            Ok(()) => eprintln!("ok      {name} ({secs:.1} s)"),
            Err(error) => {
                eprintln!("FAILED  {name} ({secs:.1} s)\n{error:#}");
                failed.push(name);
            }
        }
    }
    if failed.is_empty() { Ok(()) } else { bail!("verify failed: {}", failed.join(", ")) }
}

/// Runs rustdoc in the environment of `cargo clippy`. Otherwise cargo would check every crate of the workspace a second time.
fn rustdoc(root: &Path) -> Result<()> {
    let sysroot = Command::new("rustc").args(["--print", "sysroot"]).current_dir(root).output().context("cannot start rustc")?;
    let driver = format!("{}/bin/clippy-driver", String::from_utf8_lossy(&sysroot.stdout).trim_end());
    let mut environment = vec![("RUSTDOCFLAGS", "-D warnings")];
    if Path::new(&driver).is_file() {
        environment.extend([("RUSTC_WORKSPACE_WRAPPER", driver.as_str()), ("CLIPPY_ARGS", CLIPPY_ARGS)]);
    }
    cargo(root, &Vec::from_iter(DOC.split(' ')), &environment)
}

fn files(root: &Path) -> Result<()> {
    let findings = sources::lint(root)?;
    findings.notices.iter().for_each(|notice| eprintln!("notice  {notice}"));
    none("files", findings.errors)
}

fn none(what: &str, violations: Vec<String>) -> Result<()> {
    if violations.is_empty() {
        return Ok(());
    }
    bail!("{} in {what}:\n  {}", violations.len(), violations.join("\n  "))
}

/// Runs cargo with these arguments and environment, its output passed through.
///
/// # Errors
/// Cargo cannot be started, or fails.
pub fn cargo(root: &Path, arguments: &[&str], environment: &[(&str, &str)]) -> Result<()> {
    let program = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(program);
    // `cargo run` set these for this task. Build scripts that watch them would rebuild what the user has just built.
    let is_ours = |name: &str| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for (name, _) in std::env::vars_os().filter(|(name, _)| is_ours(&name.to_string_lossy())) {
        command.env_remove(name);
    }
    let status =
        command.args(arguments).envs(environment.iter().copied()).current_dir(root).status().context("cannot start cargo")?;
    if status.success() { Ok(()) } else { bail!("`cargo {}` failed: {status}", arguments.join(" ")) }
}
