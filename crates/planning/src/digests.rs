//! The digests that updater protocols need besides SHA-256.

use std::collections::BTreeSet;

use md5::Md5;
use sha1::Sha1;
use sha2::{Digest as _, Sha512};
use tidegate_model::{Digests, Protocol};

/// Hashes a file in parts.
pub struct ExtraDigests {
    md5: Option<Md5>,
    sha1: Option<Sha1>,
    sha512: Option<Sha512>,
}

impl ExtraDigests {
    /// Computes only the digests that one of `protocols` needs.
    pub fn new(protocols: &BTreeSet<Protocol>) -> Self {
        Self {
            md5: protocols.contains(&Protocol::Ddi).then(Md5::new),
            sha1: (protocols.contains(&Protocol::Omaha) || protocols.contains(&Protocol::Ddi)).then(Sha1::new),
            sha512: protocols.contains(&Protocol::Electron).then(Sha512::new),
        }
    }

    /// Adds the next bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        self.md5.iter_mut().for_each(|hash| hash.update(bytes));
        self.sha1.iter_mut().for_each(|hash| hash.update(bytes));
        self.sha512.iter_mut().for_each(|hash| hash.update(bytes));
    }

    /// The digests of all bytes.
    pub fn finish(self) -> Digests {
        Digests {
            md5: self.md5.map(|hash| hex::encode(hash.finalize())),
            sha1: self.sha1.map(|hash| hex::encode(hash.finalize())),
            sha512: self.sha512.map(|hash| hex::encode(hash.finalize())),
        }
    }
}
