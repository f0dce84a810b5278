//! Reads text files: manifests and tests, directories of them, and standard input.

use std::io::Read;
use std::path::{Path, PathBuf};

use tidegate_manifest::limits::MANIFEST_BYTES_MAX;
use tidegate_manifest::text::{self, NotText};
use tidegate_manifest::{Source, tree};
use tidegate_model::abridged_with_comma;

use crate::exit::{Failure, Outcome};
use crate::output::note;

/// Skipped files beyond this number are only counted.
const SKIPPED_NAMES_MAX: usize = 5;
/// Deeper directories are an error, which also ends a loop of symbolic links.
const DEPTH_MAX: usize = 16;

/// Reads files, standard input (`-`), and the YAML and JSON files directly inside directories. Warns about other entries.
pub fn sources(paths: &[PathBuf]) -> Outcome<Vec<Source>> {
    read_all(paths, |directory| {
        let (files, others): (Vec<_>, Vec<_>) =
            entries(directory)?.into_iter().partition(|entry| entry.is_file() && is_yaml_or_json(entry));
        if files.is_empty() {
            return Err(no_files_error(directory, &others));
        }
        warn_skipped(directory, &others);
        files.iter().map(|file| read(file)).collect()
    })
}

/// As [`sources`], with subdirectories. Skips hidden files and rollout tests in directories.
pub fn sources_recursively(paths: &[PathBuf]) -> Outcome<Vec<Source>> {
    read_all(paths, |directory| {
        let files = walk(directory, &|entry| !is_hidden(entry))?;
        if files.is_empty() {
            return Err(no_files_error(directory, &entries(directory)?));
        }
        files.iter().map(|file| read(file)).filter(|source| !source.as_ref().is_ok_and(is_test)).collect()
    })
}

fn read_all(paths: &[PathBuf], read_directory: fn(&Path) -> Outcome<Vec<Source>>) -> Outcome<Vec<Source>> {
    let mut sources = Vec::new();
    for path in paths {
        sources.extend(if path.is_dir() { read_directory(path)? } else { vec![read(path)?] });
    }
    Ok(sources)
}

/// The YAML and JSON files below a directory, sorted. Only entries for which `is_included` holds are visited.
pub fn walk(directory: &Path, is_included: &dyn Fn(&Path) -> bool) -> Outcome<Vec<PathBuf>> {
    walk_from(directory, is_included, 0)
}

fn walk_from(directory: &Path, is_included: &dyn Fn(&Path) -> bool, depth: usize) -> Outcome<Vec<PathBuf>> {
    if depth > DEPTH_MAX {
        return Err(Failure::usage(format!("{}: nested more than {DEPTH_MAX} directories deep", directory.display())));
    }
    let (mut found, mut others) = (Vec::new(), Vec::new());
    for path in entries(directory)?.into_iter().filter(|path| is_included(path)) {
        if path.is_dir() {
            found.extend(walk_from(&path, is_included, depth + 1)?);
        } else if is_yaml_or_json(&path) {
            found.push(path);
        } else {
            others.push(path);
        }
    }
    warn_skipped(directory, &others);
    Ok(found)
}

/// The first document of a file, or its first item.
pub fn first_item(source: &Source) -> Option<tree::Node> {
    let first = tree::read(&source.name, &source.text, &mut tree::Budget::default()).0.into_iter().next()?;
    match first.data {
        tree::Data::List(items) => items.into_iter().next(),
        tree::Data::Map(_) | tree::Data::Scalar(_) => Some(first),
    }
}

fn is_test(source: &Source) -> bool {
    source.text.contains("steps") && first_item(source).is_some_and(|item| item.get("steps").is_some())
}

/// A subdirectory that [`sources`] would skip.
pub fn skipped_directory(paths: &[PathBuf]) -> Option<PathBuf> {
    let entries = paths.iter().filter(|path| path.is_dir()).flat_map(|path| entries(path).unwrap_or_default());
    entries.into_iter().find(|entry| entry.is_dir() && !is_hidden(entry))
}

fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}

/// One text file, or standard input for `-`.
pub fn read(path: &Path) -> Outcome<Source> {
    Ok(Source { name: path.display().to_string(), text: text(path, MANIFEST_BYTES_MAX)? })
}

/// As [`bytes`], decoded.
pub fn text(path: &Path, max: usize) -> Outcome<String> {
    text::read(&bytes(path, max)?).map_err(|error| not_text(&path.display().to_string(), &error))
}

/// Reads up to `max` bytes of a file or standard input (`-`); more is an error.
pub fn bytes(path: &Path, max: usize) -> Outcome<Vec<u8>> {
    let (name, limit) = (path.display(), u64::try_from(max).unwrap_or(u64::MAX).saturating_add(1));
    let mut bytes = Vec::new();
    open(path)?.take(limit).read_to_end(&mut bytes).map_err(|error| unreadable(&name, &error))?;
    if bytes.len() > max {
        return Err(Failure::usage(format!("{name}: file must be at most {max} bytes")));
    }
    Ok(bytes)
}

/// Opens a file, or standard input for `-`.
pub fn open(path: &Path) -> Outcome<Box<dyn Read>> {
    if path.as_os_str() == "-" {
        return Ok(Box::new(std::io::stdin().lock()));
    }
    Ok(Box::new(std::fs::File::open(path).map_err(|error| unreadable(path.display(), &error))?))
}

/// The error for an input that cannot be read.
pub fn unreadable(name: impl std::fmt::Display, error: &std::io::Error) -> Failure {
    Failure::usage(format!("cannot read {name}: {error}"))
}

/// Reads a key, a JWT or TUF metadata as text.
pub fn secret_text(path: &Path) -> Outcome<String> {
    const BYTES_MAX: usize = 4 * 1024 * 1024;
    text(path, BYTES_MAX)
}

/// Creates or replaces a private file atomically.
pub fn write_private(path: &Path, content: &str) -> Outcome {
    let written = tidegate_platform::Platform::system().vfs.replace(path, content.as_bytes());
    Ok(written.map_err(|error| anyhow::anyhow!("cannot write {}: {error}", path.display()))?)
}

/// The error for a file that is not text, with the line if known.
pub fn not_text(name: &str, error: &NotText) -> Failure {
    let line = error.line().map(|line| format!(":{line}")).unwrap_or_default();
    Failure::usage(format!("{name}{line}: {error}"))
}

/// The sorted entries of a directory.
pub fn entries(directory: &Path) -> Outcome<Vec<PathBuf>> {
    let entries = std::fs::read_dir(directory).and_then(Iterator::collect::<std::io::Result<Vec<_>>>);
    let entries = entries.map_err(|error| unreadable(directory.display(), &error))?;
    let mut paths: Vec<_> = entries.into_iter().map(|entry| entry.path()).collect();
    paths.sort();
    Ok(paths)
}

/// Matches the extension case-insensitively.
fn is_yaml_or_json(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default();
    ["yaml", "yml", "json"].iter().any(|known| extension.eq_ignore_ascii_case(known))
}

/// The error for a directory without YAML or JSON files.
pub fn no_files_error(directory: &Path, others: &[PathBuf]) -> Failure {
    let suffix = if others.is_empty() { String::new() } else { format!(", only {}", names(others)) };
    Failure::usage(format!("{}: no .yaml, .yml or .json file found{suffix}", directory.display()))
}

/// Warns about skipped entries, except hidden ones.
fn warn_skipped(directory: &Path, others: &[PathBuf]) {
    let (subdirectories, files): (Vec<_>, Vec<_>) =
        others.iter().filter(|path| !is_hidden(path)).cloned().partition(|path| path.is_dir());
    for path in subdirectories {
        note(format_args!("warning: skipped subdirectory {}/", path.display()));
    }
    if !files.is_empty() {
        note(format_args!("warning: skipped {} in {}: not .yaml, .yml or .json", names(&files), directory.display()));
    }
}

fn names(paths: &[PathBuf]) -> String {
    let name = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if path.is_dir() { format!("{name}/") } else { name }
    };
    abridged_with_comma(paths.iter().map(name), SKIPPED_NAMES_MAX).to_string()
}
