//! Applies a delta to a local file.

// past the seam: deltas need streams, and `Vfs` has only positional I/O
use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Write};
use std::path::Path;

use sha2::{Digest as _, Sha256};

/// Why a delta could not be applied.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The delta does not match its base, or I/O failed.
    #[error(transparent)]
    Delta(#[from] tidegate_delta::Error),
    /// The result has the wrong digest.
    #[error("the result has the wrong SHA-256 {0}")]
    WrongDigest(String),
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::Delta(error.into())
    }
}

/// A writer that hashes its output.
struct Hashing(BufWriter<File>, Sha256);

impl Write for Hashing {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.0.write(bytes)?;
        self.1.update(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Builds the new file, and renames it to `into` once it is durable and verified.
///
/// # Errors
/// No file is left behind.
pub fn apply(old: &Path, delta: &Path, into: &Path, sha256: &str, size: u64) -> Result<(), Error> {
    let staging = into.with_extension("new");
    let result = write(old, delta, &staging, sha256, size).and_then(|()| {
        fs::rename(&staging, into)?;
        into.parent().map_or(Ok(()), |dir| File::open(dir)?.sync_all()).map_err(Error::from)
    });
    if result.is_err() {
        drop(fs::remove_file(&staging));
    }
    result
}

fn write(old: &Path, delta: &Path, staging: &Path, sha256: &str, size: u64) -> Result<(), Error> {
    let mut out = Hashing(BufWriter::new(File::create(staging)?), Sha256::new());
    tidegate_delta::apply(&mut File::open(old)?, &mut BufReader::new(File::open(delta)?), &mut out, size)?;
    let Hashing(file, hash) = out;
    let found = hex::encode(hash.finalize());
    if found != sha256 {
        return Err(Error::WrongDigest(found));
    }
    Ok(file.into_inner().map_err(io::IntoInnerError::into_error)?.sync_all()?)
}
