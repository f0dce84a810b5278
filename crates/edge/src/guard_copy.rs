//! The product guards on disk, so that an edge that restarts offline does not serve a guarded file to everybody.
//!
//! Format 1: the magic, the length-delimited `TrustUpdate` messages of a full update, and the SHA-256 of all that.

use std::io;
use std::path::Path;

use prost::Message as _;
use sha2::{Digest as _, Sha256};
use tidegate_distribution::{Guards, Scope};
use tidegate_model::TrustTable;
use tidegate_platform::Vfs;
use tidegate_proto::edge::v1::TrustUpdate;

use crate::limits::COPY_BYTES_MAX;

const MAGIC: &[u8] = b"TGTRUST1\n";
const NAME: &str = "trust.copy";

pub(crate) fn write(vfs: &dyn Vfs, directory: &Path, guards: &Guards) -> io::Result<()> {
    let mut bytes = MAGIC.to_vec();
    bytes.extend(guards.updates(None, &Scope::default()).iter().flat_map(TrustUpdate::encode_length_delimited_to_vec));
    bytes.extend(Sha256::digest(&bytes));
    vfs.replace(&directory.join(NAME), &bytes)
}

/// No guards if there is no file.
pub(crate) fn read(vfs: &dyn Vfs, directory: &Path) -> io::Result<Guards> {
    let path = directory.join(NAME);
    if !vfs.exists(&path)? {
        return Ok(Guards::default());
    }
    decode(&vfs.read_bounded(&path, COPY_BYTES_MAX)?).ok_or_else(|| io::Error::other(format!("{} is damaged", path.display())))
}

fn decode(bytes: &[u8]) -> Option<Guards> {
    let (content, _) = bytes.split_last_chunk::<32>().filter(|(content, hash)| Sha256::digest(content)[..] == hash[..])?;
    let (mut rest, mut pending) = (content.strip_prefix(MAGIC)?, TrustTable::new());
    loop {
        if let Some(guards) = Guards::collect(&mut pending, TrustUpdate::decode_length_delimited(&mut rest).ok()?).ok()? {
            return Some(guards);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_frozen_sample_is_read_and_no_part_of_it() {
        let sample = std::fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/compat/edge/trust-v1.bin"))
            .expect("there is a sample");
        let trust = &decode(&sample).expect("it is valid").products["app"];
        assert_eq!((trust.identity.as_str(), trust.issuers.len(), trust.repository.is_some()), ("all", 3, true));
        assert!((0..sample.len()).step_by(7).all(|end| decode(&sample[..end]).is_none()));
    }
}
