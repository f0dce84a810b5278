//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// Longest wait for a membership change.
pub const MEMBERSHIP_WAIT_MAX: Duration = Duration::from_secs(30);
/// Objects in one page of a list; a larger page size means this.
pub const PAGE_OBJECTS_MAX: usize = 1_000;
/// Known devices that are looked at for one page; the next page goes on behind them.
pub const DEVICES_SCANNED_MAX: usize = 200_000;
/// Devices times instants of one fleet check; more are refused.
pub const FLEET_CHECKS_MAX: usize = 1_000_000;
/// Longest bearer token; a longer one is refused.
pub const TOKEN_BYTES_MAX: usize = 4_096;
/// Nodes that `cluster init` may name. More are refused.
pub const MEMBERS_MAX: usize = 64;
/// Messages of events made ahead of a reader.
pub const EVENTS_TAIL_BUFFER_MAX: usize = 4;
/// How long new events wait for others, to be read and sent together.
pub const EVENTS_TAIL_LINGER: Duration = Duration::from_millis(20);
/// Messages buffered for one watcher; a watcher that does not read them in time hears `COMPACTED`.
pub const WATCH_BUFFER_MAX: usize = 256;
/// Changes in one message of a watch; more of one config version follow in the next message.
pub const WATCH_CHANGES_MAX: usize = 500;
/// How long a watcher may leave its buffer full before it is told to start anew.
pub const WATCH_STALL_MAX: Duration = Duration::from_secs(10);
/// Objects in one message of a stream of objects.
pub const STREAM_OBJECTS_MAX: usize = 500;
/// Bytes of objects in one message of a stream of objects.
pub const STREAM_BYTES_MAX: usize = 1024 * 1024;
/// Audit records that one page of a list looks at; a page may hold fewer than asked for.
pub const AUDIT_SCAN_MAX: usize = 20_000;
/// Backups that one node sends at a time, each with a thread and a state that it keeps alive; one more is refused as `BUSY`.
pub const BACKUPS_MAX: usize = 2;
/// Messages of an export that are prepared ahead of the reader.
pub const EXPORT_BUFFER_MAX: usize = 4;
