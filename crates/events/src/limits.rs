//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// How often a node replicates its counts of discarded reports. `rollout status` lags by this much.
pub const DISCARDS_FLUSH_INTERVAL: Duration = Duration::from_millis(500);
/// For how long after a discarded report the cluster status lists it, and `doctor` warns.
pub const DISCARDS_RECENT_MS: i64 = 24 * 3_600_000;
/// Webhooks whose states are kept, also of files that no longer name them; further ones begin anew with each leader.
pub const WEBHOOK_STATES_MAX: usize = 1_000;
/// Consensus group of the event log.
pub const EVENT_GROUP: u32 = 1;
/// Entries of the event log after which a snapshot is built, unless its bytes ask for one earlier.
pub const EVENT_LOG_ENTRIES: u64 = 50_000;
/// Entries of the event log that are kept although a snapshot covers them. A node that lacks more gets the snapshot.
pub const EVENT_LOG_ENTRIES_KEPT: u64 = 1_000;
/// Bytes of entries after which a snapshot of the event log is built.
pub const EVENT_LOG_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Bytes of one segment of the event log.
pub const EVENT_LOG_SEGMENT_BYTES: u64 = 2 * 1024 * 1024;
/// Requests that wait to be put into an entry of the event log. One more is refused as `BUSY`.
pub const EVENT_REQUESTS_MAX: usize = 4_096;
/// Bytes of the events of one such request; more are sent in several, one after the other.
pub const EVENT_REQUEST_BYTES_MAX: usize = 128 * 1024;
/// Bytes with which an entry is full. The last request in it may go beyond.
pub const EVENT_ENTRY_BYTES: usize = 128 * 1024;
/// Turns of entries under way at once. What comes meanwhile goes into the next entry together.
pub const EVENT_ENTRIES_IN_FLIGHT_MAX: usize = 4;
/// Greatest age of what a device is answered by that spoke of itself before. Such devices ask again after seconds.
pub const RECALL_AGE_MAX: Duration = Duration::from_millis(250);
/// Bytes of a register with its key. A larger one is not written.
pub const REGISTER_BYTES_MAX: usize = 64 * 1024;
/// Bytes of all registers: a million devices that speak DDI. Beyond it, none is written that would take more room.
pub const REGISTERS_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Ids of events that are remembered. At the bound events are refused as `BUSY` until old ones are forgotten: none may count twice.
pub const EVENT_IDS_MAX: usize = 16_000_000;
/// Ids of events in one record of a snapshot.
pub const EVENT_IDS_PER_RECORD: usize = 4_096;
/// Requests with events that a node has on their way to the leader at once. What comes meanwhile goes into the next one together.
pub const EVENT_REQUESTS_IN_FLIGHT_MAX: usize = 2;
/// Pause before events are offered again to whoever leads the event log.
pub const EVENT_RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Pause between two looks at the members of the event log.
pub const EVENT_MEMBERS_INTERVAL: Duration = Duration::from_millis(500);
/// So many looks have to find that a member has left the cluster.
pub const EVENT_MEMBER_LOOKS: u32 = 10;
/// So many looks have to find the leader of the event log without a fresh catalog until it hands the lead on.
pub const EVENT_LEADER_LOOKS: u32 = 6;
/// How long a node has to have led a cluster without an event log before it founds one.
pub const EVENT_LOG_FOUNDED_AFTER: Duration = Duration::from_secs(4);
/// Entries whose events wait to be archived. Events of one more are missing in the archive of this node, and fetched from another.
pub const EVENT_ARCHIVE_QUEUE_MAX: usize = 256;
/// Epochs of which each has its own range of positions of events. Those after it share one.
pub const EVENT_EPOCH_MAX: u64 = (1 << 23) - 1;
/// Positions of one epoch, as a power of two: more than a fleet reports in a cluster's life.
pub const EVENTS_PER_EPOCH_BITS: u32 = 40;
/// Times that a snapshot of the event log waits for its events to be on disk, up to a second each. Then it is written without them.
pub const ARCHIVE_SNAPSHOT_REFUSALS_MAX: u32 = 60;
/// Pause between two looks at whether the disk needs the room of the event archive.
pub const ARCHIVE_UPKEEP_INTERVAL: Duration = Duration::from_secs(1);
/// After so many of these looks, events that are too old are removed.
pub const ARCHIVE_TRIM_TICKS: u64 = 60;
/// Bytes of events that are read at a time. The last block may go beyond.
pub const EVENT_READ_BYTES: usize = 512 * 1024;
/// Bytes of events in one answer or message; more follow in the next. The last event may go beyond.
pub const EVENT_PAGE_BYTES: usize = 1024 * 1024;
/// Events that one answer looks at; with a filter it may hold few of them, or none.
pub const EVENT_PAGE_SCAN_MAX: u64 = 20_000;
/// Events of one page if its caller does not say how many.
pub const EVENT_PAGE_DEFAULT: usize = 500;
/// Pause before other nodes are asked again for missing events.
pub const EVENT_FETCH_PAUSE: Duration = Duration::from_millis(500);
/// Times that other nodes are asked in vain for missing events. Then they are asked when the next gap is found.
pub const EVENT_FETCH_ROUNDS_MAX: usize = 20;
/// Longest time in milliseconds after which it is noted anew that a device asks; a quarter of its product's `active_window` if that is
/// less.
pub const SIGHTING_NEWS_AFTER_MAX: u64 = 6 * 60 * 60 * 1_000;
/// The controller looks at what came in at most this often: a flood of events costs it one look, not one for each.
pub const STEER_SPACING: Duration = Duration::from_millis(50);
/// How many times as long as it took to look nobody looks again.
pub const STEER_REST: u32 = 4;
/// Rounds of the controller before it pauses: what is due converges in far fewer.
pub const STEER_ROUNDS_MAX: usize = 256;
/// Pause after a step that could not be done; it doubles up to the longest one.
pub const STEER_PAUSE_MIN: Duration = Duration::from_millis(250);
/// Longest such pause.
pub const STEER_PAUSE_MAX: Duration = Duration::from_secs(30);
/// The controller looks again after this time although nothing has happened: wall clocks are set.
pub const STEER_SLEEP_MAX: Duration = Duration::from_secs(60);
