//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// Upstreams of one edge. More are a configuration error.
pub const UPSTREAMS_MAX: usize = 64;
/// Products of one edge. More are a configuration error; an edge of all products names none.
pub const PRODUCTS_MAX: usize = tidegate_distribution::limits::PRODUCTS_MAX;
/// Longest name of an edge. A longer one is a configuration error.
pub const NAME_BYTES_MAX: usize = 64;
/// Concurrent followers (edges and SDK clients) of one edge. More are rejected with `BUSY`.
pub const FOLLOWERS_MAX: usize = 2_048;
/// Concurrent admin connections. More wait to be accepted.
pub const ADMIN_CONNECTIONS_MAX: usize = 4_096;
/// Minimum interval between writes of the disk copy. Shutdown writes any remaining changes.
pub const COPY_INTERVAL: Duration = Duration::from_secs(2);
/// Largest disk copy. A larger one is not read, and the catalog is pulled in full.
pub const COPY_BYTES_MAX: u64 = 4 * 1024 * 1024 * 1024;
/// Largest record of a disk copy. A larger one counts as corruption.
pub const COPY_RECORD_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Bytes written to a disk copy at a time.
pub const COPY_WRITE_BYTES: usize = 1024 * 1024;
/// Size of the event queue. Further events get 429, and those without a failure report earlier.
pub const QUEUE_BYTES_MAX: u64 = 256 * 1024 * 1024;
/// One product's share of the event queue. Its further events get 429, in the same order.
pub const QUEUE_PRODUCT_PERCENT_MAX: u64 = 75;
/// The event queue is compacted when it stores more than one delivered byte per this many undelivered ones.
pub const QUEUE_COMPACTION_RATIO: u64 = 16;
/// Segment size of the event queue.
pub const QUEUE_SEGMENT_BYTES: u32 = 4 * 1024 * 1024;
/// Bytes read from the event queue at a time.
pub const QUEUE_READ_BYTES: usize = 256 * 1024;
/// Interval between attempts to forward queued events.
pub const DELIVERY_INTERVAL: Duration = Duration::from_secs(1);
/// The highest staleness bound. A higher one is a configuration error.
pub const STALENESS_MAX: Duration = Duration::from_secs(3_600);
/// Shortest interval between two probes. A shorter one is a configuration error.
pub const PROBE_MIN: Duration = Duration::from_millis(20);
/// Bytes of a piece per request: small enough to cross a slow link within the timeout.
pub const PIECE_PART_BYTES: u32 = 256 * 1024;
/// The least time between two warnings that a quota refuses events.
pub const QUOTA_WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// The age at which the proof of monitoring is renewed, and the longest delay between probes once it has expired.
pub const MONITORING_INTERVAL: Duration = Duration::from_secs(1);

/// Failed installations that an edge remembers at least. A device whose failure is forgotten tries its incremental package again.
pub const RECENT_FAILURES_MAX: usize = 100_000;
