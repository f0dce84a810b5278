//! `cargo xtask verify`: what every commit must keep. It changes nothing; `cargo xtask fix` repairs what can be repaired.
//!
//! All steps run, also after one has failed, so that one run tells everything.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Context as _, Result, bail};

use crate::{codegen, docs, layers, sources};

/// How much is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Extent {
    /// Only what needs no compiler: seconds.
    Fast,
    /// All but the tests, because whoever calls runs them.
    NoTests,
    /// Everything.
    Full,
}

const CLIPPY: [&str; 8] = ["clippy", "--workspace", "--all-targets", "--locked", "--quiet", "--", "-D", "warnings"];
const INSTRUCTIONS: [&str; 8] =
    ["run", "--release", "--locked", "--quiet", "--package=tidegate-micro", "--", "micro", "--instructions"];
/// Advisories are left to whoever has a fresh copy of them: a new one is no fault of a commit.
const DENY: [&str; 5] = ["deny", "check", "bans", "licenses", "sources"];
const DOC: [&str; 5] = ["doc", "--workspace", "--no-deps", "--locked", "--quiet"];

type Step = (&'static str, fn(&Path) -> Result<()>);

/// Runs all steps and says which failed.
///
/// # Errors
/// Names the steps that failed.
pub fn run(root: &Path, extent: Extent) -> Result<()> {
    let mut steps: Vec<Step> = vec![
        ("layers and owners", |root| none("layers", layers::violations(root)?)),
        ("files", files),
        ("generated code", |root| none("generated code, run `cargo xtask codegen`", codegen::differences(root)?)),
        ("generated docs", |root| none("generated docs, run `cargo xtask docs`", docs::differences(root)?)),
        ("named tests", |root| none("docs", docs::dangling(root)?)),
        ("format", |root| cargo(root, &["fmt", "--all", "--check"], &[])),
    ];
    if extent >= Extent::NoTests {
        steps.push(("clippy", |root| cargo(root, &CLIPPY, &[])));
        steps.push(("instructions", instructions));
        steps.push(("dependencies", dependencies));
        steps.push(("docs", |root| cargo(root, &DOC, &[("RUSTDOCFLAGS", "-D warnings")])));
    }
    if extent >= Extent::Full {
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

/// Decisions take no more instructions than was agreed to.
fn instructions(root: &Path) -> Result<()> {
    if is_there("instructions", "valgrind") { cargo(root, &INSTRUCTIONS, &[]) } else { Ok(()) }
}

/// What enters the build is what `deny.toml` lets in.
fn dependencies(root: &Path) -> Result<()> {
    if is_there("dependencies", "cargo-deny") { cargo(root, &DENY, &[]) } else { Ok(()) }
}

/// Whether a program is installed that is no part of a toolchain. Where it is not, its step is left to those who have it.
fn is_there(step: &str, program: &str) -> bool {
    let answer = Command::new(program).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status();
    let is_there = answer.is_ok_and(|status| status.success());
    if !is_there {
        eprintln!("notice  {step}: skipped, {program} is not installed");
    }
    is_there
}

fn files(root: &Path) -> Result<()> {
    let findings = sources::look(root)?;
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
/// Cargo cannot be started, or says no.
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
