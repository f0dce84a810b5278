//! The order in which objects were created.

/// An object's position in creation order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Created {
    /// Config version of the log entry that created it.
    pub config_version: u64,
    /// Its index within that entry.
    pub seq: u32,
}
