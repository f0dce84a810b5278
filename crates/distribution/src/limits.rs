//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// Products that one follower may name. More are refused.
pub const PRODUCTS_MAX: usize = 64;
/// Changes retained in memory; a device that joins a roster is one. Older ones are evicted, and a follower that needs them gets a full snapshot.
pub const RECENT_CHANGES_MAX: usize = 50_000;
/// One in this many batches retains its root hashes. A follower that catches up buffers the batches in between, and serves them
/// only after verification.
pub const ROOTS_EVERY: usize = 64;
/// Objects in one message of a snapshot.
pub const STREAM_OBJECTS_MAX: usize = 500;
/// Bytes of objects in one message of a snapshot, unless one object alone has more. Small, so that a stop issued during a
/// snapshot transfer overtakes the remaining messages.
pub const STREAM_BYTES_MAX: usize = 256 * 1024;
/// Messages buffered for one follower. Beyond it the sender waits, for [`STALL_TIMEOUT`] at most.
pub const FOLLOW_BUFFER_MAX: usize = 4;
/// How long a follower's buffer may stay full; then its stream ends.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Deltas up to this size get no stop list ahead of them: it would arrive hardly earlier.
pub const STOP_AHEAD_BYTES: usize = 16 * 1024;
/// Entries per stop list. Further stops take effect with the catalog changes.
pub const STOPS_MAX: usize = 10_000;
/// For how long a node lists a follower of an older build after refusing it. That covers its delay between retries.
pub const OUTDATED_LISTED_FOR: Duration = Duration::from_secs(120);
/// Such followers that a node remembers. Further ones are not listed.
pub const OUTDATED_FOLLOWERS_MAX: usize = 64;
/// Timeout for a follower's first message.
pub const FIRST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// Objects of one snapshot. One that announces more is refused.
pub const SNAPSHOT_OBJECTS_MAX: u64 = 10_000_000;
/// Changes buffered before verification. Beyond it the follower requests a full snapshot.
pub const UNVERIFIED_CHANGES_MAX: usize = 1_000_000;
/// Largest message that a follower reads. A larger one breaks its stream.
pub const MESSAGE_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Probes in flight per stream. Further ones are skipped.
pub const PROBES_MAX: usize = 16;
/// A stream counts as broken if nothing arrives for this long, despite probes.
pub const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// A follower leaves an upstream whose staleness exceeds this many tenths of the follower's bound: 3.5 s by default. Replacing an
/// isolated leader takes 3.0 to 3.4 s, during which all upstreams are equally stale.
pub const LAGGING_AGE_TENTHS: u32 = 7;
/// How long a follower stays with a stale upstream after trying all of them. It doubles with each round, with 50% jitter. Short
/// enough to find a fresh node within the bound after a four-second election.
pub const LAGGING_STAY_MIN: Duration = Duration::from_millis(200);
/// The longest such stay. Without a quorum, followers keep rotating but cause no reconnect storm.
pub const LAGGING_STAY_MAX: Duration = Duration::from_secs(10);
/// Connect timeout; then the next upstream is tried.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for connecting and opening a stream, doubled with each consecutive failure. Short enough to reach a third upstream
/// within the staleness bound after one is lost and a second hangs.
pub const OPEN_TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// The longest such timeout.
pub const OPEN_TIMEOUT_MAX: Duration = Duration::from_secs(10);
/// First reconnect delay, doubled with each consecutive failure, with full jitter.
pub const BACKOFF_MIN: Duration = Duration::from_millis(250);
/// The longest reconnect delay.
pub const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// Timeout of a unary call upstream. It exceeds the five seconds that a node waits for a leader.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(8);
/// Age at which the connection for reports and files is replaced, so that it follows changes of the upstream's DNS record.
pub const REPORT_CONNECTION_AGE_MAX: Duration = Duration::from_secs(30);
/// Keepalive interval of upstream connections.
pub const PING_INTERVAL: Duration = Duration::from_secs(5);
/// Keepalive timeout; then the connection counts as lost.
pub const PING_TIMEOUT: Duration = Duration::from_secs(3);

/// Keepalive interval and timeout of admin connections.
pub const ADMIN_PING: Duration = Duration::from_secs(20);
/// Concurrent streams per admin connection.
pub const ADMIN_STREAMS_MAX: u32 = 256;
/// How long reports stay with an upstream that has no recent proof of monitoring. It limits reconnects while no upstream has one.
pub const UNMONITORED_STAY: Duration = Duration::from_secs(2);
/// From this many devices on, a follower gets only the changes of a roster.
pub const ROSTER_DELTA_KEYS_MIN: usize = 16;
