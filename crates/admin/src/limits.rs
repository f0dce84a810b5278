//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

use tidegate_model::Span;

/// Timeout of a membership change.
pub const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(30);
/// Objects in one page. Larger page sizes are clamped.
pub const PAGE_OBJECTS_MAX: usize = 1_000;
/// Known devices scanned for one page. The next page continues the scan.
pub const DEVICES_SCANNED_MAX: usize = 200_000;
/// Devices times instants of one fleet check; more are refused.
pub const FLEET_CHECKS_MAX: usize = 1_000_000;
/// Longest bearer token; a longer one is refused.
pub const TOKEN_BYTES_MAX: usize = 4_096;
/// Nodes that `cluster init` may name. More are refused.
pub const MEMBERS_MAX: usize = 64;
/// Messages of an event tail that are prepared ahead of the reader.
pub const EVENTS_TAIL_BUFFER_MAX: usize = 4;
/// How long a tail waits for more events before it reads.
pub const EVENTS_TAIL_LINGER: Duration = Duration::from_millis(20);
/// Messages buffered for one watcher. A watcher that stalls gets `COMPACTED`.
pub const WATCH_BUFFER_MAX: usize = 256;
/// Changes in one message of a watch; more of one config version follow in the next message.
pub const WATCH_CHANGES_MAX: usize = 500;
/// How long a reader may leave its buffer full before its stream ends with an error.
pub const STREAM_STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Objects in one message of a stream of objects.
pub const STREAM_OBJECTS_MAX: usize = 500;
/// Bytes of objects in one message of a stream of objects.
pub const STREAM_BYTES_MAX: usize = 1024 * 1024;
/// Audit records scanned for one page, which may therefore be short.
pub const AUDIT_SCAN_MAX: usize = 20_000;
/// Concurrent backups of one node; each takes a thread and pins a state. Further ones get `BUSY`.
pub const BACKUPS_MAX: usize = 2;
/// Messages of an export that are prepared ahead of the reader.
pub const EXPORT_BUFFER_MAX: usize = 4;
/// How often forgetting devices plans its catalog changes when concurrent writes interfere. Then it fails with their error.
pub const FORGET_ATTEMPTS_MAX: usize = 4;
/// How often a release is planned when concurrent writes interfere. Then it fails with `CONFLICT`.
pub const DEPLOY_ATTEMPTS_MAX: usize = 3;
/// How long a comparison of fleet digests waits for nodes to respond and reach a common index. The others are not compared.
pub const FLEET_DIGESTS_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay between digest requests to a lagging node.
pub const VERIFY_RETRY_DELAY: Duration = Duration::from_millis(50);
/// Lifetime of a session. Then its user signs in again.
pub const SESSION_LIFETIME: Span = Span::from_secs(12 * 3_600);
/// How long a page waits for other nodes before it shows what this one knows.
pub const VIEW_TIMEOUT: Duration = Duration::from_secs(1);
/// Scans that a node runs or caches. The one that was read least recently is dropped.
pub const SCANS_MAX: usize = 256;
/// Finding the archived events of one device costs about as much as scanning this many for failures.
pub const DEVICE_SEARCH_COST_EVENTS: u64 = 500;
/// A scan whose result nobody reads for this long stops, and is dropped.
pub const SCAN_IDLE_MAX: Duration = Duration::from_secs(45);
/// A request waits for a new scan of up to this many rows, for at most [`VIEW_TIMEOUT`].
pub const SCAN_SMALL_ROWS: u64 = 20_000;
/// The result of such a scan is never reused for longer, even if a busy moment made it slow.
pub const SCAN_SMALL_AGE_MAX: Duration = Duration::from_secs(10);
/// How long a request waits for a larger scan. Then it gets a partial or an earlier result.
pub const SCAN_WAIT: Duration = Duration::from_millis(40);
/// A large scan is repeated for a user once its result is this many times older than it took.
pub const SCAN_REUSE_FACTOR: u32 = 5;
/// All large scans for automatic refreshes together take at most one part in this many of one core.
pub const SCAN_REFRESH_FACTOR: u32 = 50;
/// Characters of the reason for a confirmed action. A longer one is refused, because the audit log would cut it.
pub const REASON_CHARS_MAX: usize = 240;
/// How often the leader applies the retention rules of releases.
pub const PRUNE_INTERVAL: Duration = Duration::from_secs(5);
/// Releases that the reviewer of a retention rule sees by name.
pub const PRUNE_NAMES_MAX: usize = 20;
/// Compare-and-set attempts of a join against others. After them it gets `BUSY`.
pub const JOIN_ATTEMPTS_MAX: usize = 32;
/// Names in the certificate of an edge.
pub const EDGE_NAMES_MAX: usize = 8;
/// Pieces whose upload by a scoped token a node remembers. At the limit it forgets all, and an upload in progress must be repeated.
pub const UPLOADED_PIECES_MAX: usize = 200_000;
/// Plans of one pause while gates or other operators stop its releases first. Then it fails with ILLEGAL_TRANSITION.
pub const PAUSE_ATTEMPTS_MAX: usize = 5;
/// Events in the view of one device; older ones are left out.
pub const DEVICE_EVENTS_MAX: usize = 1_000;
/// Attributes by which a fleet report groups; more are refused.
pub const REPORT_GROUPINGS_MAX: usize = 8;
/// The threads that read the fleet for one report. More would leave a small node no core for its checks.
pub(crate) const REPORT_THREADS: usize = 2;
