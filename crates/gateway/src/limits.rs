//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// Maximum body of a check, before and after decompression. A larger one gets 413 without being parsed.
pub const BODY_BYTES_MAX: usize = tidegate_check::limits::CHECK_BYTES_MAX;
/// Maximum body of install events in bytes, before and after decompression; a longer one is refused with 413.
pub const EVENTS_BODY_BYTES_MAX: usize = 1024 * 1024;
/// Concurrent requests with install events; more get 429 and `Retry-After`. Checks are counted separately.
pub const EVENTS_IN_FLIGHT_MAX: usize = 1_024;
/// Deepest nesting of a JSON body; a deeper one is refused with `INVALID_REQUEST`, wherever the depth is.
pub const BODY_DEPTH_MAX: usize = 16;
/// Timeout for the body after the headers; then 408, and the connection closes.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest query string of a `GET`, in bytes; a longer one is refused with 414.
pub const QUERY_BYTES_MAX: usize = 8 * 1024;
/// Checks that wait for their body or a probe; more are shed unread, with 503 and `Retry-After`.
pub const CHECKS_IN_FLIGHT_MAX: usize = 4_096;
/// Open connections; one more is closed as soon as it is accepted.
pub const CONNECTIONS_MAX: usize = 16_384;
/// Open connections of a status listener; one more is closed as soon as it is accepted.
pub const STATUS_CONNECTIONS_MAX: usize = 256;
/// Closes new connections that send nothing, slow request heads, and idle HTTP/1.1 connections.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How often connections are checked for timeouts, and so how late one may fire.
pub const SWEEP_INTERVAL: Duration = Duration::from_millis(500);
/// Read buffer of an HTTP/1.1 connection and therefore the maximum size of a request head, in bytes; a longer one is refused with
/// 431.
pub const HTTP1_HEAD_BYTES_MAX: usize = 16 * 1024;
/// Headers of one request; more are refused with 431.
pub const HTTP1_HEADERS_MAX: usize = 64;
/// Concurrent streams per HTTP/2 connection; the client queues more.
pub const HTTP2_STREAMS_MAX: u32 = 100;
/// Header list of one HTTP/2 request, in bytes; a longer one is refused with 431.
pub const HTTP2_HEADER_LIST_BYTES_MAX: u32 = 16 * 1024;
/// Streams that a client may reset before they are accepted; one more closes the connection (rapid reset).
pub const HTTP2_PENDING_RESETS_MAX: usize = 20;
/// Streams that this side may reset for protocol errors; one more ends the connection.
pub const HTTP2_LOCAL_RESETS_MAX: usize = 256;
/// Response bytes buffered per HTTP/2 stream; more waits for the client to read.
pub const HTTP2_SEND_BUFFER_BYTES_MAX: usize = 64 * 1024;
/// Keepalive interval of HTTP/2 connections.
pub const HTTP2_PING_INTERVAL: Duration = Duration::from_secs(20);
/// Keepalive timeout; then the connection closes.
pub const HTTP2_PING_TIMEOUT: Duration = Duration::from_secs(20);
/// Grace period for running requests at shutdown; then their connections close.
pub const DRAIN_MAX: Duration = Duration::from_secs(10);
/// Rollouts shown on the dashboard: those that need attention, then the newest. Others are left out and counted.
pub const OVERVIEW_ROLLOUTS_MAX: usize = 200;
/// Cache lifetime of the overview, which scans all releases.
pub const OVERVIEW_AGE_MAX: Duration = Duration::from_secs(1);
/// Install events of one call. More are refused.
pub const EVENTS_MAX: usize = 500;
/// Maximum size of a string in an install event; a longer event ID fails the request, and other text is truncated.
pub const EVENT_TEXT_BYTES_MAX: usize = 512;
/// Queued sightings: two batches, so a second of delay. More are dropped, and recorded at the device's next check.
pub const SIGHTINGS_QUEUE_MAX: usize = 2 * SIGHTINGS_PER_BATCH_MAX;
/// The part of the queue that only new sightings can use. A repeated one is dropped if no more than this is free.
pub const SIGHTINGS_QUEUE_RESERVE: usize = SIGHTINGS_PER_BATCH_MAX;
/// Sightings in one message, enough for 16,000 per second; the rest follows with the next.
pub const SIGHTINGS_PER_BATCH_MAX: usize = 8_192;
/// Bytes of sightings at which such a message is full. Its last one may exceed this.
pub const SIGHTINGS_BATCH_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Interval between sighting batches. The controller expects a sighting in the evidence within 2 s.
pub const SIGHTINGS_INTERVAL: Duration = Duration::from_millis(500);
/// Length of the deduplication window, in batch intervals: five minutes.
pub const SIGHTING_WINDOW_TICKS: u64 = 600;
/// Size of the deduplication table. Evicted devices are recorded more than once per window.
pub const SIGHTING_SLOTS: usize = 1 << 17;
/// Concurrent downloads; more get 503 and `Retry-After`.
pub const DOWNLOADS_MAX: usize = 2_048;
/// Bytes of a file that are read at a time, and so the memory of one download.
pub const DOWNLOAD_READ_BYTES: usize = 128 * 1024;
/// A download whose client reads nothing for this long is aborted. The client can resume it.
pub const DOWNLOAD_STALL_TIMEOUT: Duration = Duration::from_secs(300);
/// Maximum size of a site name. A device with a longer one does not share files.
pub const SITE_BYTES_MAX: usize = 64;
/// Tracked pairs of site and file. At the limit, expired ones are evicted; if there are none, the new one is ignored.
pub const SHARED_FILES_MAX: usize = 20_000;
/// Peers tracked per site and file; one more evicts the first.
pub const PEERS_PER_FILE_MAX: usize = 16;
/// Peers listed in one response.
pub const PEERS_PER_RESPONSE_MAX: usize = 4;
/// Lifetime of a peer's announcement.
pub const PEER_TTL: Duration = Duration::from_secs(3_600);
/// Longest `Authorization` value of a device. A longer one counts as missing, so its reports are discarded.
pub const DEVICE_TOKEN_BYTES_MAX: usize = 2048;
