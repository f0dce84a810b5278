//! Finds the binaries under test. Tests never build them: `cargo test --workspace` does.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use anyhow::{Context as _, ensure};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

static FOLDER: OnceLock<PathBuf> = OnceLock::new();

/// The product's binary. `cargo xtask interop` selects another one with `INTEROP_BINARY`.
///
/// # Panics
/// In a test, if it is missing or older than its sources.
pub fn path() -> &'static PathBuf {
    static PATH: OnceLock<PathBuf> = OnceLock::new();
    PATH.get_or_init(|| std::env::var_os("INTEROP_BINARY").map_or_else(|| folder().join("tidegate"), PathBuf::from))
}

/// The node with fault injection.
pub fn altered() -> &'static PathBuf {
    static PATH: OnceLock<PathBuf> = OnceLock::new();
    PATH.get_or_init(|| folder().join("altered-node"))
}

/// Uses the binaries in this directory.
///
/// # Panics
/// If a binary was already requested.
pub fn use_folder(folder: PathBuf) {
    assert!(FOLDER.set(folder).is_ok(), "set the directory of the binaries before requesting one");
}

/// For tools such as the benchmark: builds the product in the caller's profile, and with `with_altered` also the node with
/// fault injection and the simulation.
///
/// # Errors
/// The build fails.
pub fn build(with_altered: bool) -> anyhow::Result<()> {
    let folder = own_folder()?;
    // One build for both would turn on the `testing` features in the product.
    cargo(&folder, &["-p", "tidegate", "--bin", "tidegate"])?;
    if with_altered {
        cargo(&folder, &["-p", "tidegate-tests", "--bin", "altered-node", "--bin", "sim"])?;
    }
    use_folder(folder);
    Ok(())
}

/// The directory of the running executable.
///
/// # Errors
/// The operating system does not report it.
pub fn own_folder() -> anyhow::Result<PathBuf> {
    let exe = std::env::current_exe().context("cannot find the running executable")?;
    Ok(exe.parent().context("the executable has no directory")?.to_owned())
}

fn cargo(folder: &Path, targets: &[&str]) -> anyhow::Result<()> {
    let mut build = Command::new(std::env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned()));
    build
        .args(["build", "--locked"])
        .args(targets)
        .args(["--profile", if folder.ends_with("release") { "release" } else { "test" }]);
    build.arg("--target-dir").arg(folder.parent().context("the executable must be in target/PROFILE")?);
    // `cargo run` set these, and some build scripts rerun when they change.
    for (name, _) in std::env::vars_os() {
        if ["CARGO_PKG", "CARGO_MANIFEST"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            build.env_remove(name);
        }
    }
    ensure!(build.status().context("cannot start cargo")?.success(), "the build failed");
    Ok(())
}

fn folder() -> &'static PathBuf {
    FOLDER.get_or_init(|| {
        let deps = own_folder().expect("a test is an executable");
        let folder = deps.parent().expect("tests are in target/PROFILE/deps");
        if let Err(error) = ensure_current(Path::new(ROOT), folder) {
            panic!("{error:#}; select these tests with `cargo test --workspace FILTER`, which builds the binary");
        }
        folder.to_owned()
    })
}

/// Fails if the product in `folder` is missing, or older than a source that the compiler's dependency files list for it.
fn ensure_current(root: &Path, folder: &Path) -> anyhow::Result<()> {
    let binary = folder.join("tidegate");
    let metadata = binary.metadata().with_context(|| format!("cannot find {}", binary.display()))?;
    let built = metadata.modified()?;
    for entry in fs::read_dir(folder.join("deps"))? {
        let file = entry?.path();
        let unit = file.file_name().and_then(|name| name.to_str()?.strip_suffix(".d")).unwrap_or_default();
        let is_library = unit.starts_with("tidegate_") && file.with_file_name(format!("lib{unit}.rlib")).exists();
        let is_binary = unit.starts_with("tidegate-")
            && file.with_file_name(unit).metadata().is_ok_and(|other| other.len() == metadata.len());
        if is_library || is_binary {
            for source in fs::read_to_string(&file)?.lines().filter_map(|line| line.strip_suffix(':')) {
                let is_newer = root.join(source).metadata().and_then(|source| source.modified()).is_ok_and(|at| at > built);
                ensure!(!(source.starts_with("crates/") && is_newer), "{} is older than {source}", binary.display());
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn a_missing_or_stale_binary_is_rejected() -> anyhow::Result<()> {
        let dir = tempfile::tempdir()?;
        let root = dir.path();
        let touch = |name, secs| fs::File::create(root.join(name))?.set_modified(UNIX_EPOCH + Duration::from_secs(secs));
        let check = || ensure_current(root, root).map_err(|error| error.to_string());
        assert!(check().is_err_and(|error| error.starts_with("cannot find")));

        fs::create_dir(root.join("crates"))?;
        fs::create_dir(root.join("deps"))?;
        fs::write(root.join("deps/tidegate_model-1.d"), "crates/lib.rs:\n")?;
        fs::write(root.join("deps/tidegate_model-2.d"), "crates/lib.rs:\ncrates/tests.rs:\n")?;
        for (name, secs) in [("crates/lib.rs", 1), ("deps/libtidegate_model-1.rlib", 2), ("tidegate", 3), ("crates/tests.rs", 4)]
        {
            touch(name, secs)?;
        }
        assert_eq!(check(), Ok(()), "unit tests are not part of the binary");
        touch("crates/lib.rs", 4)?;
        assert!(check().is_err_and(|error| error.ends_with("is older than crates/lib.rs")));
        Ok(())
    }
}
