//! Every bound of this crate, and what happens at it.

use std::time::Duration;

/// Connect timeout per endpoint; then the next one is tried.
pub const CONNECT_WAIT_MAX: Duration = Duration::from_secs(2);
/// Timeout of one attempt, so that a hung node cannot use up the deadline; then the next endpoint is tried.
pub const ATTEMPT_WAIT_MAX: Duration = Duration::from_secs(4);
/// Rounds over all endpoints per call; then it fails, even before the deadline.
pub const ROUNDS_MAX: u32 = 16;
/// First delay between rounds. It doubles each round, with full jitter.
pub const PAUSE_FIRST: Duration = Duration::from_millis(50);
/// Longest delay between rounds.
pub const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Endpoints of one client; more are refused when it is made.
pub const ENDPOINTS_MAX: usize = 64;
/// Largest response message, in bytes; a larger one fails the call.
pub const MESSAGE_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Interval of HTTP/2 keep-alive pings.
pub const PING_INTERVAL: Duration = Duration::from_secs(10);
/// Timeout of a ping; then the connection is dropped.
pub const PING_WAIT_MAX: Duration = Duration::from_secs(5);
/// Changes that a watch buffers for one config version; more fail the watch.
pub const WATCH_CHANGES_MAX: usize = 1_000_000;
/// Consecutive reconnects without a message; then a stream fails.
pub const WATCH_RECONNECTS_MAX: u32 = 30;
/// Size of the first window when scanning events backwards.
pub const EVENTS_WINDOW_FIRST: u64 = 1_000;
/// Each further window is this many times as large.
pub(crate) const EVENTS_WINDOW_GROWTH: u64 = 4;
/// The same for one device's events, which nodes find by an index: a request costs more than a large window.
pub(crate) const DEVICE_EVENTS_WINDOW_GROWTH: u64 = 200;
/// Objects in one fetched snapshot; more fails the fetch.
pub const SNAPSHOT_OBJECTS_MAX: u64 = 10_000_000;
/// Page size of list calls.
pub const PAGE_OBJECTS: u32 = 500;
/// Pages of one list; more fails the call.
pub const PAGES_MAX: usize = 20_000;
/// Polling interval of `wait_ready`.
pub const READY_PAUSE: Duration = Duration::from_millis(100);
/// Minimum deadline for transferring one piece of a file, in seconds.
pub const PIECE_WAIT_S: u64 = 300;
