//! Every limit of this crate.

use std::time::Duration;

/// Interval at which health and sampled metrics are refreshed.
pub const REFRESH_INTERVAL: Duration = Duration::from_millis(500);
