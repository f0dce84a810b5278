//! Limits on what the cluster remembers about a product's devices.

use crate::limits::FLEET_QUOTA_BYTES_DEFAULT;
use crate::time::Span;

/// The limits in force for one product's fleet state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FleetLimits {
    /// Accounted bytes of devices, attempts, event ids and protocol state.
    pub quota_bytes: u64,
    /// Devices that were not seen for this long are forgotten; `None` keeps them forever.
    pub device_retention: Option<Span>,
    /// Attempts of a finished release are dropped this long after its last outcome; `None` keeps them forever.
    pub attempt_retention: Option<Span>,
}

impl Default for FleetLimits {
    /// Nothing expires, so that an upgrade alone deletes nothing.
    fn default() -> Self {
        Self { quota_bytes: FLEET_QUOTA_BYTES_DEFAULT, device_retention: None, attempt_retention: None }
    }
}
