//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// Longest configuration file. A longer one is a configuration error.
pub const CONFIG_BYTES_MAX: usize = 1024 * 1024;
/// Deepest nesting of tables in a configuration file. Deeper ones are a configuration error.
pub const CONFIG_DEPTH_MAX: usize = 8;
/// Most items of a list in the configuration. More are a configuration error.
pub const CONFIG_LIST_MAX: usize = 64;
/// Longest length of time in the configuration. A longer one is a configuration error.
pub const CONFIG_DURATION_MAX: Duration = Duration::from_secs(86_400);
/// Longest age of an install event that is kept to be read back. A longer one is a configuration error.
pub const CONFIG_ARCHIVE_AGE_MAX: Duration = Duration::from_secs(10 * 366 * 86_400);
/// Rollouts in progress that have metrics, in the order of their releases.
pub const ROLLOUTS_MEASURED_MAX: usize = 200;
/// Bytes read at a time when a journal is copied.
pub const COPY_BUFFER_BYTES: usize = 1024 * 1024;
/// Folders within folders of a journal that are copied; the embedded database has two. What lies deeper is left out.
pub const COPY_DEPTH_MAX: usize = 4;
/// Pause between two attempts to reach the nodes named in `cluster.bootstrap`.
pub const BOOTSTRAP_PAUSE: Duration = Duration::from_millis(250);
/// How long recovery may take until it is said again that the node is still waiting.
pub const WAITING_NOTICE: Duration = Duration::from_secs(10);
/// Longest wait at shutdown for another node to lead. Then the others find out by themselves, within an election.
pub const HANDOVER_WAIT_MAX: Duration = Duration::from_secs(2);
/// How long a write may still wait for its outcome at shutdown, once leadership was handed over or could not be. Then the
/// answer is `UNKNOWN_OUTCOME`, and the caller asks another node.
pub const DRAIN_WRITE_MAX: Duration = Duration::from_secs(1);
/// Longest wait at shutdown for the threads of log and journal. Then the process ends without them.
pub const THREADS_WAIT_MAX: Duration = Duration::from_secs(5);
/// Range of `payloads.gc_grace`. Other values are refused.
pub const PAYLOAD_GC_GRACE: std::ops::RangeInclusive<Duration> = Duration::from_secs(10)..=Duration::from_hours(3_650 * 24);
