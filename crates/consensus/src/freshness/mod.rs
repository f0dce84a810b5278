//! Staleness of this node's snapshot: `probe` queries the leader and feeds [`tidegate_platform::freshness`]; `peer_clocks`
//! compares the members' clocks.

#[cfg(any(test, feature = "testing"))]
pub use self::sabotage::Sabotage;

pub(crate) mod peer_clocks;
pub(crate) mod probe;
pub(crate) mod sabotage;

#[cfg(test)]
mod tests;
