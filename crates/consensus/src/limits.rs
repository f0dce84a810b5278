//! Every bound of this crate, with what happens at it.

use std::time::Duration;

/// Largest payload of one proposal. Beyond it the proposal is refused with `TooLarge`, so that one entry always fits a
/// peer message.
pub const PAYLOAD_BYTES_MAX: usize = 512 * 1024;

/// Bytes of entries in one replication message; a single larger entry is sent alone. At the bound the rest follows in
/// the next message.
pub const REPLICATION_BYTES_MAX: u64 = 1024 * 1024;

/// Largest peer message. The transport rejects larger ones.
pub const PEER_MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Largest application RPC message. A larger request is not delivered; a larger response becomes an error.
pub const RPC_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Retired member ids, which are never reused. At the limit no member can be removed.
pub const RETIRED_MAX: usize = 10_000;

/// Proposals in flight per node. More are rejected as `Busy`.
pub const PROPOSALS_IN_FLIGHT_MAX: usize = 4_096;

/// Application RPCs in flight per node, in each direction. More are rejected as `Busy`.
pub const RPCS_IN_FLIGHT_MAX: usize = 1_024;

/// Read barriers waiting on one node. Beyond it they are refused as `Busy`.
pub const READS_IN_FLIGHT_MAX: usize = 4_096;

/// Interval at which a leader checks its clock. After a clock step, writes fail for this long plus the leadership transfer.
pub const CLOCK_WATCH_INTERVAL: Duration = Duration::from_millis(250);

/// Interval at which a leader checks that a majority responds.
pub const MAJORITY_WATCH_INTERVAL: Duration = Duration::from_millis(250);

/// Age at which another node's reported clock no longer counts.
pub const CLOCK_REPORT_AGE_MAX: Duration = Duration::from_secs(10);

/// A member that has not responded for this long is away.
pub const AWAY_AFTER: Duration = Duration::from_secs(2);

/// How long a failed call counts as evidence that a member is away.
pub const CONTACT_AGE_MAX: Duration = Duration::from_secs(10);

/// Age at which the leader's record of the members no longer counts.
pub const RECORD_AGE_MAX: Duration = Duration::from_secs(3);

/// Length at which the reason for an away or unready member is truncated.
pub const REASON_CHARS_MAX: usize = 200;

/// Longest delay between publishing an entry and persisting the commit index, on an idle log.
pub const COMMIT_PERSIST_DELAY: Duration = Duration::from_millis(100);

/// Largest record of a snapshot. A longer one makes building the snapshot fail, which stops the node: an application
/// that writes such records is broken.
pub const SNAPSHOT_RECORD_BYTES_MAX: usize = 1024 * 1024;

/// Initial backoff of a snapshot that waits for disk space, or for other data to become durable.
pub const SNAPSHOT_BACKOFF_MIN: Duration = Duration::from_millis(50);

/// Maximum of that backoff.
pub const SNAPSHOT_BACKOFF_MAX: Duration = Duration::from_secs(1);

/// Chunk size of a snapshot transfer.
pub const SNAPSHOT_CHUNK_BYTES: usize = 256 * 1024;

/// Longest gap between two snapshot chunks. Then the transfer restarts.
pub const SNAPSHOT_STALL_MAX: Duration = Duration::from_secs(10);

/// Unacknowledged appends per follower. Beyond it the leader waits.
pub const APPENDS_IN_FLIGHT_MAX: usize = 16;

/// A leader whose log takes longer than this for one write transfers leadership.
pub const DISK_SLOW_MAX: Duration = Duration::from_secs(3);

/// A log write that takes longer is fatal, unless it waits for disk space.
pub const DISK_STALL_MAX: Duration = Duration::from_secs(10);

/// A gap between two disk checks (normally 250 ms) that shows that the process was suspended. The stall timer then restarts.
pub const SUSPEND_GAP_MIN: Duration = Duration::from_secs(1);

/// Longest wait for the quorum round of a read barrier or probe; then it failed.
pub const READ_ROUND_TIMEOUT: Duration = Duration::from_millis(500);

/// Connections that the peer listener serves at once. Beyond it new ones are closed.
pub const PEER_CONNECTIONS_MAX: usize = 256;

/// Longest wait for a connection to a peer.
pub const PEER_CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Longest wait for tasks to end in a shutdown; then they are abandoned.
pub const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// Consecutive calls without a response after which a link reconnects.
pub const LINK_MISSES_MAX: u32 = 3;

/// Minimum age at which a connection is replaced because calls on it fail. This bounds the DNS lookups and TLS handshakes with a peer
/// that refuses every call.
pub const LINK_RECONNECT_INTERVAL: Duration = Duration::from_millis(250);

/// Interval of pings on a peer connection.
pub const LINK_PING: Duration = Duration::from_millis(1_000);

/// Ping timeout. Then the connection is closed.
pub const LINK_PING_TIMEOUT: Duration = Duration::from_millis(2_000);

/// How long a connection remembers a cancelled call and ignores its response.
pub const LINK_RESET_STREAM_DURATION: Duration = Duration::from_secs(60);

/// Concurrent streams per peer connection. Beyond it the caller waits.
pub const PEER_STREAMS_MAX: u32 = 2_048;

/// Bytes that a peer may send on a connection before it is read. Beyond it the sender waits.
pub const PEER_WINDOW_BYTES: u32 = 8 * 1024 * 1024;

/// How long a commit notice waits to be piggybacked on the next entry. Timers add up to a millisecond.
pub const COMMIT_NOTICE_WAIT: Duration = Duration::from_millis(2);

/// Longest gap between two entries of a burst.
pub const COMMIT_NOTICE_GAP: Duration = Duration::from_millis(10);

/// Burst length from which commit notices are delayed. Interactive use and short scripts stay below it.
pub const COMMIT_NOTICE_RUN: u32 = 8;

/// Longest silence of a replication stream with requests in flight. Then the stream restarts.
pub const APPEND_STALL_MAX: Duration = Duration::from_secs(2);

/// Entries applied between two publications.
pub const APPLY_BATCH_ENTRIES_MAX: usize = 1_024;

/// Bytes of entries applied between two publications. The last entry may exceed this.
pub const APPLY_BATCH_BYTES_MAX: usize = 4 * 1024 * 1024;

/// A larger batch is applied on its own thread: it can take longer than an election timeout, and heartbeats must continue.
pub const APPLY_INLINE_BYTES_MAX: usize = 16 * 1024;

/// Timeout of a scrub, which includes building a snapshot. Then it fails, and may be repeated.
pub const SCRUB_TIMEOUT: Duration = Duration::from_secs(3_600);

/// Interval at which a scrub checks its progress.
pub const SCRUB_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Entries that a learner may lack when it is promoted.
pub const PROMOTE_LAG_MAX: u64 = 256;

/// Timeout of one freshness probe.
pub const PROBE_TIMEOUT: Duration = Duration::from_millis(800);

/// Timeout of a snapshot transfer, including installation. Then it restarts.
pub const SNAPSHOT_INSTALL_TIMEOUT: Duration = Duration::from_secs(3_600);

/// Timeout of the leadership transfer at shutdown. Then the others hold an election.
pub const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);
/// Consecutive empty appends to a follower that lacks entries. Then its replication stream is restarted.
pub const STUCK_APPENDS_MAX: usize = 8;

/// A snapshot is built when the log has grown by one in this many bytes of the last snapshot.
pub const SNAPSHOT_LOG_PART: u64 = 2;

/// The factor by which that threshold rises while a follower receives a snapshot. Beyond it, the follower may need a second one.
pub const SNAPSHOT_DEFERRAL_FACTOR: u64 = 4;

/// Interval between checks of the log's size.
pub const COMPACTION_INTERVAL: Duration = Duration::from_millis(500);
