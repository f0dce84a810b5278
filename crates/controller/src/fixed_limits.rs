//! The limits on failed devices that a policy states outright, as opposed to a statistical test.

use tidegate_model::{Gate, Ppm};

use crate::failure::Failure;

/// A gate's `max_failure_percent` and `max_failures`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FixedLimits {
    share: Option<Ppm>,
    number: Option<u32>,
}

impl FixedLimits {
    pub(crate) const fn of(gate: &Gate) -> Self {
        Self { share: gate.max_failure_share, number: gate.max_failures }
    }

    /// The share counts only if the devices that have tried are a sufficient sample.
    pub(crate) fn exceeded(self, failed: u64, attempted: u64, is_sample: bool) -> Option<Failure> {
        if is_sample && self.share.is_some_and(|share| parts(failed) > at_most(share, attempted)) {
            return Some(Failure::Share);
        }
        self.number.is_some_and(|cap| failed >= u64::from(cap)).then_some(Failure::Number)
    }
}

pub(crate) fn parts(devices: u64) -> u128 {
    u128::from(devices) * 1_000_000
}

pub(crate) fn at_most(share: Ppm, devices: u64) -> u128 {
    u128::from(share.get()) * u128::from(devices)
}
