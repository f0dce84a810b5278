//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// Longest TLS handshake, either side. Then the connection is closed.
pub const TLS_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Connections that wait to be accepted by a listener with workers, or `net.core.somaxconn` if that is less. The kernel ignores
/// further attempts, which clients repeat after a second.
pub const ACCEPT_BACKLOG_MAX: u32 = 4_096;

/// Concurrent TLS handshakes per listener. Further connections wait in the accept backlog.
pub const TLS_HANDSHAKES_PENDING_MAX: usize = 1_024;

/// Minimum interval between checks for changed certificate files.
pub const TLS_RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Largest certificate or key file. A larger one is refused.
pub const TLS_FILE_BYTES_MAX: u64 = 1024 * 1024;

/// Bytes of a plaintext request to a TLS listener that are drained before the connection is closed.
pub const PLAINTEXT_DRAIN_BYTES_MAX: usize = 64 * 1024;

/// Minimum interval between warnings about clients on the wrong listener. Suppressed ones are counted.
pub const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Connections to a shared port that await classification (more wait in the backlog), or the second service (more are closed).
pub const MARKED_CONNECTIONS_MAX: usize = 256;

/// Time limit for the first bytes on a shared port. Then the connection is closed.
pub const MARKER_TIMEOUT: Duration = Duration::from_secs(5);

/// Delay after a failed accept, so that running out of descriptors does not spin.
pub const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(20);

/// Concurrent device connections that stay on the main runtime, which has the lowest latency at low load. More go to workers.
pub const CONNECTIONS_BEFORE_WORKERS: usize = 8;

/// Longest gap within a simultaneous reading of boot and wall clock. After a longer one, both are read again.
pub const BOTH_CLOCKS_MAX: Duration = Duration::from_millis(5);

/// Attempts at a simultaneous reading. The last one is accepted as it is.
pub const BOTH_CLOCKS_TRIES: usize = 16;

/// Checks that may wait for one freshness probe. More are reported stale at once.
pub const FRESHNESS_WAITERS_MAX: usize = 1_024;

/// How long a check waits for a probe before it is reported stale.
pub const FRESHNESS_TIMEOUT: Duration = Duration::from_millis(200);

/// For this long after a failed probe, stale checks do not wait.
pub const FRESHNESS_FAILURE_MEMORY: Duration = Duration::from_secs(1);

/// Drift between wall and boot clock that counts as a clock step and drops the freshness proof.
pub const CLOCK_STEP_MAX: Duration = Duration::from_millis(100);

/// Clock skew at which the alarm is raised and a leader rejects proposals.
pub const CLOCK_SKEW_MAX: Duration = Duration::from_secs(2);

/// Longest round trip of a usable remote clock sample; it exceeds every probe timeout. A slower sample means that a process was
/// suspended, and is ignored.
pub const CLOCK_ROUND_TRIP_MAX: Duration = Duration::from_secs(1);
