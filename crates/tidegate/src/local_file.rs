//! Computes the size and digests of an artifact file in one pass.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use sha2::{Digest as _, Sha256};
use tidegate_client::PIECE_BYTES;
use tidegate_model::{Artifact, Digests, PAYLOADS, Protocol};
use tidegate_planning::ExtraDigests;

use crate::progress;

/// Read size. It divides the piece size, so that no read spans two pieces.
const CHUNK_BYTES: usize = 1024 * 1024;

const _: () = assert!((PIECE_BYTES as usize).is_multiple_of(CHUNK_BYTES));

/// A file with its size and digests.
pub struct LocalFile {
    pub path: PathBuf,
    pub size: u64,
    pub sha256: [u8; 32],
    digests: Digests,
    /// SHA-256 of each upload piece.
    pub pieces: Vec<[u8; 32]>,
}

impl LocalFile {
    /// Hashes a file. MD5, SHA-1 and SHA-512 are computed only if one of `protocols` needs them.
    pub fn read(path: &Path, protocols: &BTreeSet<Protocol>) -> anyhow::Result<Self> {
        let name = path.display();
        let mut file = File::open(path).with_context(|| format!("cannot open {name}"))?;
        let metadata = file.metadata().with_context(|| format!("cannot stat {name}"))?;
        anyhow::ensure!(!metadata.is_dir(), "{name} is a directory, not a file");
        let (mut hash, mut size, mut chunk) = (Sha256::new(), 0_u64, Vec::with_capacity(CHUNK_BYTES));
        let (mut pieces, mut piece) = (Vec::new(), Sha256::new());
        let mut extra = ExtraDigests::new(protocols);
        let mut progress = progress::reporter(format!("reading {name}"));
        loop {
            chunk.clear();
            file.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut chunk).with_context(|| format!("cannot read {name}"))?;
            if chunk.is_empty() {
                break;
            }
            hash.update(&chunk);
            piece.update(&chunk);
            extra.update(&chunk);
            size += chunk.len() as u64;
            if size.is_multiple_of(PIECE_BYTES.into()) {
                pieces.push(piece.finalize_reset().into());
            }
            progress(size, metadata.len());
        }
        anyhow::ensure!(size > 0, "{name} is empty");
        if !size.is_multiple_of(PIECE_BYTES.into()) {
            pieces.push(piece.finalize().into());
        }
        Ok(Self { path: path.to_owned(), size, sha256: hash.finalize().into(), digests: extra.finish(), pieces })
    }

    /// The file name, without the directory.
    pub fn name(&self) -> String {
        self.path.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// The file as an artifact. Without `url`, the cluster hosts it.
    pub fn artifact(&self, url: Option<String>) -> Artifact {
        let sha256 = hex::encode(self.sha256);
        Artifact {
            name: self.name(),
            size: self.size,
            url: Some(url.unwrap_or_else(|| format!("{PAYLOADS}{sha256}"))),
            sha256,
            base_sha256: None,
            digests: self.digests.clone(),
            signature: None,
            platform: None,
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn size_and_digests_are_computed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.bin");
        std::fs::write(&path, "abc").unwrap();
        let read = |path: &Path| LocalFile::read(path, &BTreeSet::from([Protocol::Omaha]));
        let artifact = read(&path).unwrap().artifact(None);
        let sha256 = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!((artifact.size, artifact.sha256.as_str(), artifact.is_hosted()), (3, sha256, true));
        let sha1 = Some("a9993e364706816aba3e25717850c26c9cd0d89d".to_owned());
        assert_eq!(artifact.digests, Digests { sha1, ..Digests::default() });
        std::fs::write(&path, "").unwrap();
        assert!(read(&path).err().unwrap().to_string().ends_with("a.bin is empty"));
        assert!(read(directory.path()).err().unwrap().to_string().contains("is a directory"));
        assert!(read(&directory.path().join("b")).err().unwrap().to_string().contains("cannot open"));
    }

    #[test]
    fn pieces_split_at_the_piece_size() {
        let directory = tempfile::tempdir().unwrap();
        let (path, piece) = (directory.path().join("a.bin"), PIECE_BYTES as usize);
        for (size, lengths) in [(1, vec![1]), (piece, vec![piece]), (piece + 1, vec![piece, 1]), (2 * piece, vec![piece, piece])]
        {
            let bytes: Vec<u8> = (0..size).map(|at| u8::try_from(at % 251).unwrap()).collect();
            std::fs::write(&path, &bytes).unwrap();
            let mut rest = bytes.as_slice();
            let expected: Vec<[u8; 32]> =
                lengths.iter().map(|length| Sha256::digest(rest.split_off(..*length).unwrap()).into()).collect();
            assert_eq!(LocalFile::read(&path, &BTreeSet::new()).unwrap().pieces, expected, "{size}");
        }
    }
}
