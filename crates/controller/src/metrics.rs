//! Compares the numbers that devices report on a release with their own earlier ones, and with the devices that are not updated yet.
//!
//! Each device contributes its relative change, so the size of a machine does not matter. `docs/reference/device-metrics.md` has the rules.

mod comparison;
mod limit;
pub(crate) mod sampling;
mod sums;

pub(crate) use self::comparison::Finding;
pub use self::comparison::{MetricComparison, MetricVerdict, format_metric};
pub(crate) use self::limit::Limit;
pub(crate) use self::sums::{Contribution, Sums};
