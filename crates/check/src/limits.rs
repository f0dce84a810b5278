//! Every limit of a check, with what happens when it is reached.

use std::time::Duration;

/// Maximum size of a request body or query; a larger one is rejected. Twice 64 KiB, so that a 64 KiB string gets an error that
/// names its field.
pub const CHECK_BYTES_MAX: usize = 128 * 1024;
/// Longest `nonce`, in bytes. Beyond it: INVALID_REQUEST, as for all bounds of a request below.
pub const NONCE_BYTES_MAX: usize = 256;
/// Maximum attributes per check.
pub const CHECK_ATTRIBUTES_MAX: usize = 64;
/// Maximum tags per check.
pub const CHECK_TAGS_MAX: usize = 256;
/// Maximum lines of a trace. A longer one keeps its first lines and its last.
pub const TRACE_LINES_MAX: usize = 2_048;
/// The shortest and the longest retry delay during an outage.
pub const RETRY_DELAYS: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(300));
/// Between them, it is this fraction of the outage so far.
pub const RETRIES_PER_OUTAGE: u32 = 4;
/// A proof of monitoring is valid for at least this long, so that it cannot expire between two probes.
pub const MONITORING_BOUND_MIN: Duration = Duration::from_secs(2);

/// A device downloads ahead only if its window opens within this time. Earlier, a newer release is likely to replace the file.
pub const DOWNLOAD_AHEAD_MAX: tidegate_model::Span = tidegate_model::Span::from_days(7);
