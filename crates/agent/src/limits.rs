//! Every bound of this crate, with what happens at it.

use std::time::Duration;

/// Install events that wait on disk for an upstream. Beyond it the oldest `running` goes, or else the oldest.
pub const EVENTS_WAITING_MAX: usize = 500;

/// Events of one request; the cluster takes no more.
pub const EVENTS_BATCH_MAX: usize = 500;

/// Bytes of a message or version in an event; the cluster takes no more. The end of a longer message is kept.
pub const EVENT_TEXT_BYTES_MAX: usize = 512;

/// Releases that failed here and are remembered. Beyond it the oldest is forgotten, and could be tried again.
pub const REFUSED_MAX: usize = 32;

/// Times that an install command is begun for one release. A machine that goes down with it each time is left alone then.
pub const INSTALL_STARTS_MAX: u32 = 3;

/// Failed downloads in a row after which the cluster is told. Short cuts are ordinary.
pub const FETCH_FAILURES_QUIET_MAX: u32 = 5;

/// How long a downloaded release is kept that is not offered any more: a paused one may go on.
pub const UNOFFERED_KEPT_MS: i64 = 7 * 24 * 3_600_000;

/// How long an approval holds.
pub const APPROVAL_MS: i64 = 24 * 3_600_000;

/// Longest time between two looks at the clocks, so that a machine that slept is not late for long.
pub const SLEEP_MAX: Duration = Duration::from_secs(3_600);

/// How far wall clock and boot clock may drift apart between two looks before the wall clock counts as set.
pub const CLOCK_STEP_MS: i64 = 2_000;

/// Longest wait for an answer to a check or to events. Then the next upstream is tried.
pub const ANSWER_WAIT_MAX: Duration = Duration::from_secs(30);

/// Longest time without a byte. Then a download is cut, and goes on later from where it was.
pub const STALL_MAX: Duration = Duration::from_secs(60);

/// Bytes of an answer to a check or to events. A longer one is an error.
pub const ANSWER_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Smallest file that is asked of neighbours, in bytes. Smaller ones come quickly from anywhere.
pub const SHARED_BYTES_MIN: u64 = 50_000_000;

/// Other devices that files are sent to at once. One more is sent away, and asks others.
pub const SHARED_AT_ONCE_MAX: usize = 16;

/// Bytes of a file that are read at a time for another device.
pub const SHARED_READ_BYTES: usize = 256 * 1024;

/// Longest wait for a piece of a file from a neighbour. Then it is not asked again.
pub const NEIGHBOUR_WAIT_MAX: Duration = Duration::from_secs(20);

/// Largest piece that is asked of a neighbour; it is in memory until it is compared. Files with larger ones come from the upstream.
pub const NEIGHBOUR_PIECE_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// Redirects that a download follows.
pub const REDIRECTS_MAX: usize = 5;

/// Bytes of a download after which they are made durable. A power loss costs no more.
pub const DOWNLOAD_SYNC_BYTES: u64 = 4 * 1024 * 1024;

/// Entries of an archive. One with more is refused.
pub const ARCHIVE_ENTRIES_MAX: u64 = 100_000;

/// Bytes that an archive unpacks to. One with more is refused.
pub const ARCHIVE_BYTES_MAX: u64 = 16 * 1024 * 1024 * 1024;

/// Bytes of the end of a program's output that a failure is reported with.
pub const OUTPUT_KEPT_BYTES: usize = 2_048;

/// Longest run of one health command. Then it counts as failed, and is started anew.
pub const HEALTH_RUN_MAX: Duration = Duration::from_secs(30);

/// Largest file of state. A larger one is not ours.
pub const STATE_BYTES_MAX: u64 = 8 * 1024 * 1024;
/// Longest device token; with a longer one the agent does not start.
pub const TOKEN_BYTES_MAX: usize = 2000;
