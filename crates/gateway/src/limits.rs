//! Every bound of this crate, and what happens at it.

use std::time::Duration;

/// Largest body of a check, JSON or gRPC, in bytes, also once it is decompressed; the JSON reader holds the same bound. A longer one is
/// refused with 413 before it is parsed, as soon as its announced or received length is beyond it.
pub const BODY_BYTES_MAX: usize = tidegate_check::limits::CHECK_BYTES_MAX;
/// Largest body of install events in bytes, also once it is decompressed; a longer one is refused with 413.
pub const EVENTS_BODY_BYTES_MAX: usize = 1024 * 1024;
/// Requests with install events that are answered at one moment; one more is refused with 429 and `Retry-After`. Checks have places of
/// their own.
pub const EVENTS_IN_FLIGHT_MAX: usize = 1_024;
/// Deepest nesting of a JSON body; a deeper one is refused with `INVALID_REQUEST`, wherever the depth is.
pub const BODY_DEPTH_MAX: usize = 16;
/// Longest time for a body to arrive once its head is there; then 408 and the connection ends.
pub const BODY_WAIT_MAX: Duration = Duration::from_secs(10);
/// Longest query string of a `GET`, in bytes; a longer one is refused with 414.
pub const QUERY_BYTES_MAX: usize = 8 * 1024;
/// Checks that wait at one moment, for their body or for a probe; any more are shed with 503 and `Retry-After`, before their
/// body is read.
pub const CHECKS_IN_FLIGHT_MAX: usize = 4_096;
/// Open connections; one more is closed as soon as it is accepted.
pub const CONNECTIONS_MAX: usize = 16_384;
/// Open connections of a status listener; one more is closed as soon as it is accepted.
pub const STATUS_CONNECTIONS_MAX: usize = 256;
/// Longest time from the first byte of a request's head to its last, and for a new connection to show its protocol, and
/// for an idle HTTP/1.1 connection to ask again; then the connection ends.
pub const HEAD_WAIT_MAX: Duration = Duration::from_secs(60);
/// How often connections are looked at for that. An end by [`HEAD_WAIT_MAX`] comes up to this late.
pub const SEATS_LOOK: Duration = Duration::from_millis(500);
/// Read buffer of an HTTP/1.1 connection and so its longest head, in bytes; a longer one is refused with 431.
pub const HTTP1_HEAD_BYTES_MAX: usize = 16 * 1024;
/// Headers of one request; more are refused with 431.
pub const HTTP1_HEADERS_MAX: usize = 64;
/// Streams of one HTTP/2 connection at one moment; the client waits for the next.
pub const HTTP2_STREAMS_MAX: u32 = 100;
/// Header list of one HTTP/2 request, in bytes; a longer one is refused with 431.
pub const HTTP2_HEADER_LIST_BYTES_MAX: u32 = 16 * 1024;
/// Streams that a client may reset before they were taken up; one more ends the connection (rapid reset).
pub const HTTP2_PENDING_RESETS_MAX: usize = 20;
/// Streams that this side may reset for protocol errors; one more ends the connection.
pub const HTTP2_LOCAL_RESETS_MAX: usize = 256;
/// Answer bytes buffered per HTTP/2 stream; more waits for the client to read.
pub const HTTP2_SEND_BUFFER_BYTES_MAX: usize = 64 * 1024;
/// How often a silent HTTP/2 connection is asked whether it lives.
pub const HTTP2_PING_INTERVAL: Duration = Duration::from_secs(20);
/// How long it may take to answer; then the connection ends.
pub const HTTP2_PING_WAIT_MAX: Duration = Duration::from_secs(20);
/// How long running requests may take to finish once the process drains; then their connections are cut.
pub const DRAIN_MAX: Duration = Duration::from_secs(10);
/// Rollouts shown on the dashboard, newest first; older ones are left out and counted.
pub const OVERVIEW_ROLLOUTS_MAX: usize = 200;
/// How long an overview is shown before it is made anew: it walks through all releases, so nobody may ask for one per
/// request.
pub const OVERVIEW_AGE_MAX: Duration = Duration::from_secs(1);
/// Install events of one call. More are refused.
pub const EVENTS_MAX: usize = 500;
/// Bytes of a free text in an install event. A longer one refuses its call.
pub const EVENT_TEXT_BYTES_MAX: usize = 512;
/// Devices that checks have left behind and that are not sent yet. Beyond it they are noted with a later check.
pub const SIGHTINGS_QUEUE_MAX: usize = 8_192;
/// Sightings in one message; the rest follows with the next.
pub const SIGHTINGS_PER_BATCH_MAX: usize = 1_000;
/// Bytes of sightings in one such message, unless one alone has more; the rest follows with the next.
pub const SIGHTINGS_BATCH_BYTES_MAX: usize = 1024 * 1024;
/// Pause between two such messages.
pub const SIGHTINGS_INTERVAL: Duration = Duration::from_secs(1);
/// So many messages make a window, in which a device is noted once.
pub const SIGHTING_WINDOW_TICKS: u64 = 300;
/// Places for devices noted in this window. Two devices in one place are noted more often than once.
pub const SIGHTING_SLOTS: usize = 1 << 16;
/// Files that are sent at one moment; one more is refused with 503 and `Retry-After`.
pub const DOWNLOADS_MAX: usize = 2_048;
/// Bytes of a file that are read at a time, and so the memory of one download.
pub const DOWNLOAD_READ_BYTES: usize = 128 * 1024;
/// Longest time in which a client takes none of the bytes that wait for it; then its download ends, and it may go on where it was.
pub const DOWNLOAD_STALL_MAX: Duration = Duration::from_secs(300);
/// Bytes of the name of a site where devices share files. A device with a longer one shares nothing.
pub const SITE_BYTES_MAX: usize = 64;
/// Files, by site, of which it is known who shares them. What was shared longest ago is forgotten for one more, if it is too old, or else that
/// one is not noted.
pub const NEIGHBOURS_KNOWN_MAX: usize = 20_000;
/// Devices of a site that are known to have a file. One more, and the one that said so first is forgotten.
pub const NEIGHBOURS_OF_FILE_MAX: usize = 16;
/// Devices that are named to one that wants the file.
pub const NEIGHBOURS_NAMED_MAX: usize = 4;
/// How long it is believed that a device has a file.
pub const NEIGHBOUR_AGE_MAX: Duration = Duration::from_secs(3_600);
/// Longest `Authorization` value of a device. A longer one counts as missing, so its reports are discarded.
pub const DEVICE_TOKEN_BYTES_MAX: usize = 2048;
