//! The limits of a gate on the numbers that devices report.

use std::collections::BTreeMap;
use std::fmt;

use crate::canonical::Canonical;
use crate::invalid::Invalid;

/// Metrics per device, and limits per gate.
pub const METRICS_MAX: usize = 8;
const NAME_BYTES_MAX: usize = 64;
const RISE_PERCENT_MAX: i32 = 10_000;

/// The change of a metric that fails a gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetricLimit(i32);

impl MetricLimit {
    /// Reads `+20%` (higher is worse), `-10%` (lower is worse) or `ignore`.
    ///
    /// # Errors
    /// It is none of these, or out of range.
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        if text.trim().eq_ignore_ascii_case("ignore") {
            return Ok(Self(0));
        }
        let signed = text.trim().strip_suffix('%').filter(|number| number.starts_with(['+', '-']));
        let percent = signed.and_then(|number| number.trim_end().parse().ok());
        let rule = "must be a rise such as +20%, a fall such as -10%, or ignore";
        let percent = percent.filter(|percent| *percent != 0 && (-99..=RISE_PERCENT_MAX).contains(percent));
        percent.map(Self).ok_or_else(|| Invalid::new("", text, rule))
    }

    /// Reads `NAME=LIMIT` items.
    ///
    /// # Errors
    /// The first item that is malformed, or repeats a name.
    pub fn parse_all(items: &[String]) -> Result<BTreeMap<String, Self>, Invalid> {
        let mut limits = BTreeMap::new();
        for item in items {
            let malformed = |rule| Invalid::new("", item, rule);
            let (name, limit) = item.split_once('=').ok_or_else(|| malformed("must be NAME=LIMIT, such as latency_ms=+20%"))?;
            if limits.insert(name.trim().to_owned(), Self::parse(limit)?).is_some() {
                return Err(malformed("must not repeat a metric"));
            }
        }
        Ok(limits)
    }

    /// The inverse of [`Self::parse_all`].
    #[must_use]
    pub fn print_all(limits: &BTreeMap<String, Self>) -> Vec<String> {
        limits.iter().map(|(name, limit)| format!("{name}={limit}")).collect()
    }

    /// The change in percent, with its sign; `None` if the metric is ignored.
    #[must_use]
    pub fn percent(self) -> Option<i32> {
        Some(self.0).filter(|percent| *percent != 0)
    }
}

/// Whether a metric may have this name: letters, digits and underscores, at most 64.
#[must_use]
pub fn is_metric_name(name: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

impl fmt::Display for MetricLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.percent() {
            Some(percent) => write!(f, "{percent:+}%"),
            None => f.write_str("ignore"),
        }
    }
}

impl Canonical for MetricLimit {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.cast_unsigned().encode(out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_needs_a_direction() {
        let printed = |text| MetricLimit::parse(text).ok().map(|limit| limit.to_string());
        assert_eq!([" +20 %", "-10%", "Ignore"].map(printed), ["+20%", "-10%", "ignore"].map(|text| Some(text.to_owned())));
        assert!(["20%", "+20", "+0%", "-100%", "+1.5%", ""].into_iter().all(|text| printed(text).is_none()));
    }
}
