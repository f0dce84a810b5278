//! A stable part of the devices of a product.

use tidegate_fleet::FleetState;
use tidegate_model::{DeviceKey, ProductId, Salt};

/// The same pseudo-random part of a product's devices on every node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sample {
    pub(crate) parts: u32,
}

impl Sample {
    pub(crate) fn contains(self, device: &DeviceKey) -> bool {
        Salt([0; 16]).position(device.as_str()).group(self.parts) == 0
    }
}

/// From `devices` to twice as many of the product's devices, or all. It changes only when the fleet doubles or halves.
pub(crate) fn sample(fleet_state: &FleetState, product: &ProductId, devices: u64) -> Sample {
    Sample { parts: 1 << (fleet_state.usage(product).devices / devices).clamp(1, u32::MAX.into()).ilog2() }
}
