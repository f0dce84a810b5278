//! `cargo xtask interop`: runs the suites in `interop/` against real third-party programs.
//!
//! A missing program fails the task before anything is built. All selected suites run, also after one has failed.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context as _, Result, bail, ensure};

use crate::verify::cargo;
use crate::workspace::read;

/// Isolates a suite: it reaches loopback only, and its processes end with it.
const NAMESPACES: [&str; 6] = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"];

/// Runs the named suites, or all of them, against `binary` or a release build.
///
/// # Errors
/// A suite is unknown, a program is missing, or a suite fails.
pub fn run(root: &Path, names: &[String], binary: Option<PathBuf>) -> Result<()> {
    let folder = root.join("interop");
    let suites = select(&folder, names)?;
    let mut requirements = String::new();
    for suite in suites.iter().map(|name| folder.join(name)).chain([folder.clone()]) {
        requirements += &read(&suite.join("requires"))?;
        requirements.push('\n');
    }
    check_requirements(&requirements, is_on_path)?;

    let target = root.join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()));
    if binary.is_none() {
        cargo(root, &["build", "--release", "--locked", "--package=tidegate"], &[])?;
    }
    let binary = binary.unwrap_or_else(|| target.join("release/tidegate"));
    let binary = binary.canonicalize().with_context(|| format!("cannot find {}", binary.display()))?;

    let mut failed = Vec::new();
    for name in &suites {
        eprintln!("== {name}");
        let began = Instant::now();
        match run_suite(&folder.join(name), &binary, &target.join("interop").join(name)) {
            Ok(()) => eprintln!("ok      {name} ({} s)", began.elapsed().as_secs()),
            Err(error) => {
                eprintln!("FAILED  {name}: {error:#}");
                failed.push(name.as_str());
            }
        }
    }
    eprintln!("interop: {} passed, {} failed", suites.len() - failed.len(), failed.len());
    ensure!(failed.is_empty(), "failed suites: {}", failed.join(", "));
    Ok(())
}

fn select(folder: &Path, names: &[String]) -> Result<Vec<String>> {
    let mut all = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.path().join("run.sh").is_file() {
            all.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    all.sort();
    if let Some(unknown) = names.iter().find(|name| !all.contains(name)) {
        bail!("unknown suite {unknown}; the suites are {}", all.join(", "));
    }
    all.retain(|name| names.is_empty() || names.contains(name));
    Ok(all)
}

/// Fails with the install command of every missing program.
fn check_requirements(requirements: &str, is_installed: impl Fn(&str) -> bool) -> Result<()> {
    let mut missing = BTreeSet::new();
    for line in requirements.lines().filter(|line| !line.trim().is_empty()) {
        let (program, install) = line.split_once(':').with_context(|| format!("{line:?} must be PROGRAM: INSTALL COMMAND"))?;
        if !is_installed(program) {
            missing.insert(format!("\n  {program}: install it with `{}`", install.trim()));
        }
    }
    ensure!(missing.is_empty(), "programs are missing from PATH:{}", String::from_iter(missing));
    Ok(())
}

fn is_on_path(program: &str) -> bool {
    std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()).any(|folder| folder.join(program).is_file())
}

fn run_suite(suite: &Path, binary: &Path, cache: &Path) -> Result<()> {
    fs::create_dir_all(cache)?;
    let execute = |command: &mut Command, script: &str| {
        // The developer's own endpoints and tokens must not reach a suite.
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("TIDEGATE_")) {
            command.env_remove(name);
        }
        command.arg(suite.join(script)).current_dir(suite).env("TIDEGATE_BIN", binary).env("INTEROP_CACHE", cache);
        let status = command.status().with_context(|| format!("cannot start {script}"))?;
        ensure!(status.success(), "{script}: {status}");
        Ok(())
    };
    if suite.join("prepare.sh").is_file() {
        execute(Command::new("bash").arg("-eu"), "prepare.sh")?;
    }
    let is_root = fs::metadata("/proc/self").context("the suites need Linux")?.uid() == 0;
    execute(Command::new("unshare").args((!is_root).then_some("--map-root-user")).args(NAMESPACES).arg("bash"), "run.sh")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_program_fails_with_its_install_command() {
        let requirements = "curl: apt-get install curl\n\nswupdate: apt-get install swupdate\n";
        assert!(check_requirements(requirements, |_| true).is_ok());
        let error = check_requirements(requirements, |program| program == "curl").expect_err("swupdate is missing");
        assert_eq!(error.to_string(), "programs are missing from PATH:\n  swupdate: install it with `apt-get install swupdate`");
    }
}
