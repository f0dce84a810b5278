//! How many devices may update at a time.

use std::fmt;

use crate::canonical::Canonical;
use crate::invalid::Invalid;

/// A number of devices, or a whole percentage of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MaxUnavailable {
    amount: u32,
    is_percent: bool,
}

impl MaxUnavailable {
    /// No more devices update at a time, whatever the percentage.
    pub const DEVICES_MAX: u32 = 1_000;

    /// Reads `3` or `25%`.
    ///
    /// # Errors
    /// It is neither, or out of range.
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        let percent = text.trim().strip_suffix('%');
        let max = if percent.is_some() { 100 } else { Self::DEVICES_MAX };
        let amount = percent.unwrap_or(text).trim().parse().ok().filter(|amount| (1..=max).contains(amount));
        let rule = || format!("must be 1 to {} devices, or a whole percentage such as 25%", Self::DEVICES_MAX);
        Ok(Self { amount: amount.ok_or_else(|| Invalid::new("", text, rule()))?, is_percent: percent.is_some() })
    }

    /// The limit for this many devices. A percentage is rounded down, to at least one.
    #[must_use]
    pub fn of(self, devices: u64) -> u64 {
        let amount = u64::from(self.amount);
        if self.is_percent { (devices.saturating_mul(amount) / 100).clamp(1, Self::DEVICES_MAX.into()) } else { amount }
    }
}

impl fmt::Display for MaxUnavailable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.amount, if self.is_percent { "%" } else { "" })
    }
}

impl Canonical for MaxUnavailable {
    fn encode(&self, out: &mut Vec<u8>) {
        (self.amount, self.is_percent).encode(out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentage_is_rounded_down_to_at_least_one_device() {
        let of = |text, devices| MaxUnavailable::parse(text).ok().map(|limit| limit.of(devices));
        assert_eq!([of("3", 2), of(" 25 %", 11), of("10%", 3), of("50%", 1 << 30)], [3, 2, 1, 1_000].map(Some));
        assert!(["0", "0%", "101%", "1001", "-1", "1.5", "", "%"].iter().all(|text| of(text, 9).is_none()));
    }
}
