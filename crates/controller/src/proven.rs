//! The `proven` exposure: the roster grows with the number of devices that stayed healthy for the soak time.

use tidegate_model::{Proven, limits};

/// True until the first devices have soaked and all known devices have a slot.
pub(crate) fn is_growing(proven: Proven, known: u64, healthy: u64) -> bool {
    let most = limits::DEVICE_KEYS_MAX as u64;
    known == 0 || healthy < u64::from(proven.first).min(known) || u64::from(proven.roster_size(healthy)) < known.min(most)
}
