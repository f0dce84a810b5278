//! The identity file: cluster id, node id and store UUID.

use std::fmt;
use std::path::Path;

use crate::fault::{Damage, Fault};
use crate::log::frame::BodyReader;
use crate::prelude;

const MAGIC: [u8; 8] = *b"TGIDENTY";
/// The format that this build writes, and the highest that it reads. Format 1 has no epoch, and implies epoch 1.
const FORMAT: u32 = 2;
const FIRST_EPOCH: u64 = 1;
const IDENTITY_BYTES: usize = 64;

/// A cluster's permanent id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(pub [u8; 16]);

/// A data directory's permanent id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StoreUuid(pub [u8; 16]);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Display for StoreUuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// The owner of a store. Recorded in the identity file and in every segment header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node id, which is never reused.
    pub node: u64,
    /// The directory.
    pub store: StoreUuid,
}

impl Identity {
    /// Fails with `Foreign`, naming the first field that differs from `expected`.
    pub fn check(&self, path: &Path, expected: &Self) -> Result<(), Fault> {
        Fault::check_owner(path, "cluster", self.cluster, expected.cluster)?;
        Fault::check_owner(path, "node", self.node, expected.node)?;
        Fault::check_owner(path, "store", self.store, expected.store)
    }

    pub(crate) fn encode(&self, epoch: u64) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(IDENTITY_BYTES);
        prelude::put(&mut bytes, &MAGIC, FORMAT);
        bytes.extend_from_slice(&self.cluster.0);
        bytes.extend_from_slice(&self.node.to_le_bytes());
        bytes.extend_from_slice(&self.store.0);
        bytes.extend_from_slice(&epoch.to_le_bytes());
        prelude::with_checksum(bytes)
    }

    /// Identity and epoch.
    pub(crate) fn decode(path: &Path, bytes: &[u8]) -> Result<(Self, u64), Fault> {
        let damaged = || Fault::damaged(path, 0, Damage::Header);
        let head = prelude::verified(bytes).ok_or_else(damaged)?;
        let mut reader = BodyReader(head);
        let found = prelude::take(path, &mut reader, &MAGIC, 1..=FORMAT)?;
        let mut fields = || {
            let cluster = ClusterId(reader.array()?);
            let node = reader.u64()?;
            let store = StoreUuid(reader.array()?);
            let epoch = if found == 1 { FIRST_EPOCH } else { reader.u64()? };
            reader.0.is_empty().then_some((Self { cluster, node, store }, epoch))
        };
        fields().ok_or_else(damaged)
    }
}
