//! Reads the TOML files in which administrators list the hosts that a node may contact. They hold secrets, so no error quotes a line.

use std::path::Path;

use serde::de::DeserializeOwned;
use tidegate_platform::Vfs;

/// Maximum file size.
const BYTES_MAX: u64 = 1024 * 1024;

/// Why a file cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{place}: {rule}")]
pub struct FileError {
    /// The file, with a line or an entry.
    pub place: String,
    /// What is wrong.
    pub rule: String,
}

/// The text of a file.
///
/// # Errors
/// It is unreadable, too large, or not text.
pub fn read(vfs: &dyn Vfs, path: &Path) -> Result<String, FileError> {
    vfs.read_text(path, BYTES_MAX)
        .map_err(|error| FileError { place: path.display().to_string(), rule: format!("cannot be read: {error}") })
}

/// Parses that text; `name` appears in errors.
///
/// # Errors
/// It is not TOML of this shape.
pub fn parse<T: DeserializeOwned>(name: &str, text: &str) -> Result<T, FileError> {
    toml::from_str(text).map_err(|error| {
        let line = text.bytes().take(error.span().map_or(0, |span| span.start)).filter(|byte| *byte == b'\n').count() + 1;
        FileError { place: format!("{name}:{line}"), rule: error.message().replace('\n', " ") }
    })
}
