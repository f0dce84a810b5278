//! The repository's root and files. Paths are sorted and use `/`, so that output is the same on every machine.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use toml::Table;

/// Folders without sources.
const SKIPPED: [&str; 4] = ["target", ".git", ".tidegate-dev", "node_modules"];

/// Folders with the packages of the workspace.
pub const MEMBERS: [&str; 4] = ["crates", "tests", "jepsen", "bench"];

/// The root of the checkout that this program was built from.
#[must_use]
pub fn root() -> PathBuf {
    let crate_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
    crate_dir.ancestors().nth(2).expect("crates/xtask lies two folders below the root").to_path_buf()
}

/// All files below `dir` that match `keep`, sorted. A missing folder has none.
///
/// # Errors
/// A folder cannot be read.
pub fn walk(dir: &Path, keep: impl Fn(&Path) -> bool) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let mut open = vec![dir.to_path_buf()];
    while let Some(dir) = open.pop() {
        if !dir.is_dir() {
            continue;
        }
        for entry in fs::read_dir(&dir).with_context(|| format!("cannot list {}", dir.display()))? {
            let entry = entry?;
            let path = entry.path();
            let is_skipped = SKIPPED.iter().any(|skipped| entry.file_name() == *skipped);
            if entry.file_type()?.is_dir() {
                if !is_skipped {
                    open.push(path);
                }
            } else if keep(&path) {
                found.push(path);
            }
        }
    }
    found.sort();
    Ok(found)
}

/// The path relative to `root` and the text of every Rust file in `folders`.
///
/// # Errors
/// A file cannot be read.
pub fn rust_sources(root: &Path, folders: &[&str]) -> Result<Vec<(String, String)>> {
    let mut found = Vec::new();
    for folder in folders {
        for path in walk(&root.join(folder), |path| path.extension().is_some_and(|it| it == "rs"))? {
            found.push((relative(root, &path), read(&path)?));
        }
    }
    Ok(found)
}

/// The directory and manifest of every package.
///
/// # Errors
/// A manifest cannot be read.
pub fn manifests(root: &Path) -> Result<Vec<(PathBuf, Table)>> {
    let mut found = Vec::new();
    for folder in MEMBERS {
        for path in walk(&root.join(folder), |path| path.ends_with("Cargo.toml"))? {
            let dir = path.parent().expect("a file has a directory");
            // A package with its own workspace is not a member.
            found.extend(Some((dir.to_owned(), manifest(dir)?)).filter(|(_, manifest)| !manifest.contains_key("workspace")));
        }
    }
    Ok(found)
}

/// The manifest in `dir`.
///
/// # Errors
/// It cannot be read.
pub fn manifest(dir: &Path) -> Result<Table> {
    let path = dir.join("Cargo.toml");
    read(&path)?.parse().with_context(|| format!("cannot read {}", path.display()))
}

/// Reads a text file; an error names it.
pub fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}

/// `path` relative to `base`, with `/` as the separator.
#[must_use]
pub fn relative(base: &Path, path: &Path) -> String {
    let path = path.strip_prefix(base).unwrap_or(path);
    path.components().map(|part| part.as_os_str().to_string_lossy()).collect::<Vec<_>>().join("/")
}
