//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

use tidegate_model::Span;

/// Maximum body of a check, before and after decompression. A larger one gets 413 without being parsed.
pub const BODY_BYTES_MAX: usize = tidegate_check::limits::CHECK_BYTES_MAX;
/// Checks in one `POST /v1/checks`; more are refused with `INVALID_REQUEST`.
pub const BATCH_CHECKS_MAX: usize = 256;
/// Maximum body of `POST /v1/checks`, before and after decompression; a larger one gets 413.
pub const BATCH_BODY_BYTES_MAX: usize = 1024 * 1024;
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
/// Memory of queued sightings: about 120,000 with eight attributes. More are dropped, and recorded at the device's next check. Unchanged
/// ones are dropped, and those of downstream edges refused, at half of it.
pub const SIGHTINGS_QUEUE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Size of the first batch of sightings, and of a batch after a failure. A larger sighting is sent alone.
pub const SIGHTINGS_BATCH_BYTES_MIN: usize = 32 * 1024;
/// Largest batch of sightings. The rest follows as soon as it is confirmed.
pub const SIGHTINGS_BATCH_BYTES_MAX: usize = 512 * 1024;
/// Interval between deliveries of sightings, and between retries. The controller expects a sighting in the evidence within 2 s.
pub const SIGHTINGS_INTERVAL: Duration = Duration::from_millis(500);
/// How long shutdown waits for the delivery of queued sightings. Then they are dropped, with a warning.
pub const SIGHTINGS_FLUSH_TIMEOUT: Duration = Duration::from_secs(3);
/// Failed batches after which shutdown gives up earlier.
pub const SIGHTINGS_FLUSH_ATTEMPTS: usize = 3;
/// Delay after each of them.
pub const SIGHTINGS_FLUSH_RETRY_DELAY: Duration = Duration::from_millis(200);
/// Age at which the event log records an unchanged sighting again, or a quarter of the product's `active_window` if that is less.
pub const SIGHTING_REFRESH_MAX: Span = Span::from_secs(6 * 60 * 60);
/// How often an unchanged check is recorded within that time, because this process does not know when the refresh is due.
pub const SIGHTING_REPEATS_PER_REFRESH: u64 = 6;
/// The longest that an unchanged check is suppressed while an outcome may be inferred from it.
pub const SIGHTING_REPEAT_SHORT: Span = tidegate_model::cadence::CONFIRMATION_INTERVAL;
/// Repeats at that interval after a change, at most 3. They outlast the ten minutes in which a check cannot overrule an outcome.
pub const SIGHTING_CONFIRMATIONS: u8 = 3;
/// Delivery intervals between two scans of a changing catalog, and so how late a rollout may shorten the suppression.
pub const SIGHTING_INDEX_TICKS: usize = 10;
/// Largest suppression table: 48 MiB, for about 3,500,000 devices. Further devices are recorded at every check.
pub const SIGHTING_SLOTS_MAX: usize = 1 << 22;
/// Assumed age of a sighting from an edge that sends no time. It equals `SIGHTING_DELAY_MAX` of `tidegate-controller`.
pub const UNDATED_SIGHTING_AGE_MAX: Span = Span::from_secs(10 * 60);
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
/// Peers that are downloading a file and can be the source of others, per site and file. Later ones only receive.
pub const DOWNLOADING_PEERS_MAX: usize = 64;
/// Peers that each downloading peer supplies.
pub const PEER_FAN_OUT: usize = 3;
/// Peers listed in one response.
pub const PEERS_PER_RESPONSE_MAX: usize = 4;
/// Lifetime of a peer's announcement.
pub const PEER_TTL: Duration = Duration::from_secs(3_600);
/// Longest `Authorization` value of a device. A longer one counts as missing, so its reports are discarded.
pub const DEVICE_TOKEN_BYTES_MAX: usize = 2048;
/// Added to the `Retry-After` of events that a quota refuses. It is short, because released agents also delay a failure report by it.
pub const QUOTA_RETRY_AFTER_S: u64 = 15;

/// Ranges of one download request; with more, the entire file is sent.
pub const RANGES_MAX: usize = 1_000;

/// Flags of one OpenFeature bulk response; more are refused with 400.
pub const FLAGS_MAX: usize = 10_000;
/// For how long after a start a check for a gated rollout may wait for the first proof of monitoring. Then the rollout is withheld.
pub const FIRST_PROOF_WAIT: Duration = Duration::from_secs(3);
