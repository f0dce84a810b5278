//! Reads the replicated compare-and-set registers. Their values are opaque here; see `register.proto`.

use bytes::Bytes;
use tidegate_fleet::FleetState;

/// The status byte of a write in the response to an entry.
pub(crate) mod status {
    pub(crate) const WRITTEN: u8 = 0;
    /// The expected revision is outdated.
    pub(crate) const CONFLICT: u8 = 1;
    /// A size limit would be exceeded.
    pub(crate) const FULL: u8 = 2;
}

/// The registers at one index of the log.
#[derive(Clone, Copy)]
pub struct Registers<'a>(pub(crate) &'a FleetState);

impl<'a> Registers<'a> {
    /// The revision and value of a register; 0 and empty if it does not exist.
    #[must_use]
    pub fn get(self, key: &str) -> (u64, Bytes) {
        self.0.register(key).map(|register| (register.revision, Bytes::from_owner(register.value))).unwrap_or_default()
    }

    /// The registers that belong to no product and whose keys have a prefix, in key order.
    pub fn with_prefix(self, prefix: &'a str) -> impl Iterator<Item = (String, Bytes)> + 'a {
        self.0.shared_registers(prefix).map(|(key, register)| (key, Bytes::from_owner(register.value)))
    }
}
