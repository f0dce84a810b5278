//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// Install events queued on disk. Beyond it the oldest event of the least important kind is dropped; failure reports go last.
pub const EVENTS_WAITING_MAX: usize = 500;

/// Events per request; the cluster accepts no more.
pub const EVENTS_BATCH_MAX: usize = 500;

/// Bytes of a message or version in an event; the cluster accepts no more. A longer message keeps its tail.
pub const EVENT_TEXT_BYTES_MAX: usize = 512;

/// Releases that failed here and are remembered. Beyond it the oldest is forgotten, and could be tried again.
pub const BLOCKED_MAX: usize = 32;

/// Delay of the check after a failed update, and the shortest delay of further ones while that release is still offered.
pub const FOLLOW_UP_MS: i64 = 2_000;
/// A failure that leaves the machine broken is reported this long after the check that says so.
pub const CHECK_LEAD_MS: i64 = 1_000;
/// If a failed release is still offered this long after the report, an operator has cleared its hold before the agent saw it.
pub const HOLD_DELAY_MAX_MS: i64 = 20_000;

/// Time limit for flushing what an install command wrote. Then the installation goes on without it.
pub const SYNC_TIMEOUT: Duration = Duration::from_secs(30);

/// Starts of the install command per release. If all are interrupted, the release fails.
pub const INSTALL_STARTS_MAX: u32 = 3;

/// Consecutive transient download failures after which one is reported.
pub const FETCH_FAILURES_QUIET_MAX: u32 = 5;

/// How long a download that is no longer offered is retained: a paused rollout may resume.
pub const UNOFFERED_RETENTION_MS: i64 = 7 * 24 * 3_600_000;

/// How long an approval is valid.
pub const APPROVAL_MS: i64 = 24 * 3_600_000;

/// How long an approval without a pending release waits for its check. It must not cover a release that is published later.
pub const APPROVAL_CHECK_MS: i64 = 60_000;

/// Longest time between two successful checks, whatever the upstream asks for. The check is the device's heartbeat, and the cluster
/// counts a device as silent after a day.
pub const CHECK_INTERVAL_MS_MAX: i64 = 6 * 3_600_000;

/// Longest sleep of the event loop, which bounds the delay after a suspend.
pub const SLEEP_MAX: Duration = Duration::from_secs(3_600);

/// Retries of the data directory's lock. After them, another agent counts as running.
pub const LOCK_RETRIES_MAX: u32 = 100;
/// The delay before each of them.
pub const LOCK_RETRY_DELAY: Duration = Duration::from_millis(10);
/// Drift between wall and boot clock, from one reading to the next, that counts as a clock step.
pub const CLOCK_STEP_MS: i64 = 2_000;

/// Time limit for response headers. Then the next upstream is tried.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Longest time without a byte. Then a download is aborted, and resumed later.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Size of a response to a check or report. A larger one is an error.
pub const RESPONSE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Smallest file that is requested from peers. Smaller ones download quickly anyway.
pub const SHARED_BYTES_MIN: u64 = 50_000_000;

/// Peers served at once. Further connections are closed, and those peers try others.
pub const SHARED_AT_ONCE_MAX: usize = 16;

/// Read buffer size for serving a peer.
pub const SHARED_READ_BYTES: usize = 256 * 1024;

/// Time limit for a piece from a peer. Then that peer is dropped.
pub const PEER_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a request of a peer waits for a piece that is still being downloaded. Then it gets 503, and retries.
pub const PEER_HOLD_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a device waits for a piece that its peer is still downloading. Then that peer is dropped.
pub const PEER_WAIT_MAX: Duration = Duration::from_secs(300);

/// How long a finished download is served to peers even if it was deleted after its installation.
pub const SHARED_RETENTION: Duration = Duration::from_secs(600);

/// Largest piece requested from a peer; it is buffered until verified. Files with larger pieces come from the upstream.
pub const PEER_PIECE_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// Redirects that a request follows. The next one is an error.
pub const REDIRECTS_MAX: usize = 5;

/// Bytes of a download between syncs: the most that a power loss can lose.
pub const DOWNLOAD_SYNC_BYTES: u64 = 4 * 1024 * 1024;

/// Entries of an archive. One with more is refused.
pub const ARCHIVE_ENTRIES_MAX: u64 = 100_000;

/// Bytes that an archive unpacks to. One with more is refused.
pub const ARCHIVE_BYTES_MAX: u64 = 16 * 1024 * 1024 * 1024;

/// Data regions of one sparse file. An archive with more is refused.
pub const SPARSE_REGIONS_MAX: u64 = 1_000_000;

/// Trailing bytes of a child's output that are retained for failure reports.
pub const OUTPUT_TAIL_BYTES: usize = 2_048;

/// Shortest delay between failed probes of a starting process.
pub const PROBE_RETRY_MS_MIN: i64 = 100;

/// Longest such delay.
pub const PROBE_RETRY_MS_MAX: i64 = 10_000;

/// How long a new version runs beside the old one before it is probed.
pub const BESIDE_OVERLAP_MS: i64 = 5_000;

/// How long a new version may fail its probes alone before the old one is started again.
pub const BESIDE_ALONE_MS: i64 = 1_000;

/// The time limit of those probes, plus twice as long as the last one took beside the old version.
pub const BESIDE_PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Intervals for which probes must fail before a healthy version counts as unhealthy: three probes, or one that times out.
pub const UNHEALTHY_INTERVALS: i64 = 2;

/// From a new device's first check to its second, if a rollout may admit it. Nodes do not take so short a gap for its interval.
pub const ADMISSION_WAIT_MS: i64 = 5_000;
/// Failures that count towards the backoff while the product does not exist: at most four minutes between checks.
pub const UNKNOWN_PRODUCT_FAILURES_MAX: u32 = 4;

/// Services of one agent; further files are refused. Each takes four of the usual 1,024 file descriptors.
pub const SERVICES_MAX: usize = 200;

/// Largest file of a service. A larger one is an error.
pub const SERVICE_FILE_BYTES_MAX: u64 = 1024 * 1024;

/// How long a due check waits for others that fall due at the same time.
pub const BATCH_DELAY: Duration = Duration::from_millis(50);

/// Size of a batch of checks, half of what an upstream accepts. Further checks go into another request.
pub const BATCH_BYTES_MAX: usize = 512 * 1024;

/// Largest state file. A larger one is an error.
pub const STATE_BYTES_MAX: u64 = 8 * 1024 * 1024;
/// Longest device token; with a longer one the agent does not start.
pub const TOKEN_BYTES_MAX: usize = 2000;

/// How often TUF metadata is refreshed without an offer, and an enrolled credential is renewed.
pub const RENEWAL_INTERVAL_MS: i64 = 24 * 3_600_000;

/// The delay after a failed renewal of the credential.
pub const RENEWAL_RETRY_MS: i64 = 3_600_000;
/// The age of a TUF timestamp is saved in steps of at least this, to spare the flash memory.
pub const TIMESTAMP_AGE_STEP_MS: i64 = 3_600_000;
