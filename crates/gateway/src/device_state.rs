//! Per-device state that nodes store for stateful protocols.

use bytes::Bytes;
use tidegate_model::{BundleId, DeviceKey, ProductId, ReleaseId};
pub use tidegate_proto::storage::v1::RegisterWrite;

/// A point-in-time view of per-device state.
pub trait DeviceStateView: Send + Sync {
    /// The last reported release of a device.
    fn running_release(&self, product: &ProductId, device: &DeviceKey) -> Option<ReleaseId>;

    /// Whether a failure keeps the device from trying the bundle again now. That of a download does so only for a time.
    fn blocks_retry(&self, product: &ProductId, device: &DeviceKey, bundle: &BundleId) -> bool;

    /// The revision and value of a register; 0 and empty if it does not exist. `None` if it cannot be read.
    fn register(&self, key: &str) -> Option<(u64, Bytes)>;
}

/// The consistency of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadConsistency {
    /// May be slightly stale, which is enough for polling devices.
    Recent,
    /// Includes every acknowledged write.
    Linearizable,
}
