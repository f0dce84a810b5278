//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// Longest configuration file. A longer one is a configuration error.
pub const CONFIG_BYTES_MAX: usize = 1024 * 1024;
/// Deepest nesting of tables in a configuration file. Deeper ones are a configuration error.
pub const CONFIG_DEPTH_MAX: usize = 8;
/// Most items of a list in the configuration. More are a configuration error.
pub const CONFIG_LIST_MAX: usize = 64;
/// Longest duration in the configuration. A longer one is a configuration error.
pub const CONFIG_DURATION_MAX: Duration = Duration::from_secs(86_400);
/// Maximum of `storage.event_archive_age`. More is a configuration error.
pub const CONFIG_ARCHIVE_AGE_MAX: Duration = Duration::from_secs(10 * 366 * 86_400);
/// Maximum of `storage.erasure_delay`, which leaves time to finish within a day. More is a configuration error.
pub const CONFIG_ERASURE_DELAY_MAX: Duration = Duration::from_secs(12 * 3_600);
/// Rollouts in progress that have their own series: first those that need attention, then by release id. Further ones are only counted.
pub const ROLLOUTS_MEASURED_MAX: usize = 200;
/// Bytes read at a time when a journal is copied.
pub const COPY_BUFFER_BYTES: usize = 1024 * 1024;
/// Directory depth to which a journal is copied; its database uses two levels. Deeper files are skipped.
pub const COPY_DEPTH_MAX: usize = 4;
/// Delay between attempts to reach the nodes in `cluster.bootstrap`.
pub const BOOTSTRAP_RETRY_DELAY: Duration = Duration::from_millis(250);
/// Interval at which a node logs that it is not in a cluster yet.
pub const BOOTSTRAP_LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Timeout of the leadership transfer at shutdown. Then the other nodes hold an election.
pub const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long writes may stay pending at shutdown, after the leadership transfer. Then they fail with `UNKNOWN_OUTCOME`.
pub const WRITE_DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// How long shutdown waits for the log and journal threads. Then the process exits anyway.
pub const THREAD_EXIT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a start waits for the state of a small fleet. Then the node serves checks, and loading continues.
pub const FLEET_LOAD_WAIT: Duration = Duration::from_millis(50);
/// How long the load of a large fleet waits for the node to serve checks. Then it begins anyway.
pub const FLEET_LOAD_DEFERRAL_MAX: Duration = Duration::from_secs(1);
/// Interval at which it tests that.
pub const READY_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Interval at which a node logs that its fleet state is still loading.
pub const FLEET_PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// How long shutdown waits for a cancelled load of the fleet state. Then it is abandoned.
pub const FLEET_CANCEL_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay before the first restart of a failed event log. It doubles with each further fault.
pub const FLEET_RESTART_DELAY_MIN: Duration = Duration::from_secs(1);
/// Maximum of that delay, unless the last load took longer. Then the load's duration is the maximum.
pub const FLEET_QUICK_RESTART_DELAY_MAX: Duration = Duration::from_secs(20);
/// Maximum of that delay after any load. A run that lasts longer resets it.
pub const FLEET_RESTART_DELAY_MAX: Duration = Duration::from_secs(300);
/// Range of `payloads.gc_grace`. Other values are refused.
pub const PAYLOAD_GC_GRACE: std::ops::RangeInclusive<Duration> = Duration::from_secs(10)..=Duration::from_hours(3_650 * 24);
/// Products with their own series of fleet usage. Those that use the least of their quota have none.
pub const PRODUCTS_MEASURED_MAX: usize = 1_000;
