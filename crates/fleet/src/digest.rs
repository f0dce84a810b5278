//! A digest of the devices, attempts and registers, by which nodes detect that they differ.
//!
//! It is the sum of the hashes of all rows, so a write updates it without a scan. It leaves out the fields that released builds do not
//! store, because a node may have got its state from one of them.

use crate::FleetState;
use crate::row_hash::hash;

impl FleetState {
    /// Equal for equal evidence, however it was built.
    #[must_use]
    pub fn digest(&self) -> u64 {
        let sums = self.products.values().map(|product| &product.totals).chain([&self.shared]);
        sums.fold(hash(&self.arrivals), |digest, sum| digest.wrapping_add(sum.digest))
    }
}
