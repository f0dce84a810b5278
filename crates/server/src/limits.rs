//! Every bound of this crate, with what happens at it.

use std::time::Duration;

/// Longest configuration file. A longer one is a configuration error.
pub const CONFIG_BYTES_MAX: usize = 1024 * 1024;
/// Deepest nesting of tables in a configuration file. Deeper ones are a configuration error.
pub const CONFIG_DEPTH_MAX: usize = 8;
/// Most items of a list in the configuration. More are a configuration error.
pub const CONFIG_LIST_MAX: usize = 64;
/// Longest length of time in the configuration. A longer one is a configuration error.
pub const CONFIG_DURATION_MAX: Duration = Duration::from_secs(86_400);
/// Longest age of an install event that is kept to be read back. A longer one is a configuration error.
pub const CONFIG_ARCHIVE_AGE_MAX: Duration = Duration::from_secs(10 * 366 * 86_400);
/// Digests of past config versions that a node remembers for comparison. An older one cannot be compared.
pub const RECENT_DIGESTS_MAX: usize = 1_024;
/// Log entry layouts that this build reads. A newer one stops the node.
pub const ENTRY_FORMAT: u32 = 1;
/// Times that a write which was certainly not executed is offered again after a change of leader. Then `NO_LEADER`.
pub const WRITE_ATTEMPTS_MAX: usize = 16;
/// Pause before such another offer when no change of leadership is announced.
pub const WRITE_RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Longest wait for a leader before a write is refused with `NO_LEADER`; the write timeout holds as well.
pub const LEADER_WAIT_MAX: Duration = Duration::from_secs(5);
/// Longest wait until a node that forwarded a write shows its effect. Then it answers all the same.
pub const OWN_WRITE_WAIT_MAX: Duration = Duration::from_millis(500);
/// Longest wait for another node's answer about itself.
pub const PEER_QUESTION_MAX: Duration = Duration::from_secs(2);
/// How often a node replicates its counts of discarded reports. `rollout status` lags by this much.
pub const DISCARDS_FLUSH_INTERVAL: Duration = Duration::from_millis(500);
/// For how long after a discarded report the cluster status lists it, and `doctor` warns.
pub const DISCARDS_RECENT_MS: i64 = 24 * 3_600_000;
/// Longest wait for a membership change.
pub const MEMBERSHIP_WAIT_MAX: Duration = Duration::from_secs(30);
/// Objects in one page of a list; a larger page size means this.
pub const PAGE_OBJECTS_MAX: usize = 1_000;
/// Bytes of objects in one page of a list; the rest follows in the next page.
pub const PAGE_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Webhooks whose states are kept, also of files that no longer name them; further ones begin anew with each leader.
pub const WEBHOOK_STATES_MAX: usize = 1_000;
/// Pause between looks for what webhooks are to be told.
pub const WEBHOOK_LOOK: Duration = Duration::from_millis(500);
/// How often it is written down how far a webhook has come while nothing concerns it.
pub const WEBHOOK_STATE_INTERVAL: Duration = Duration::from_secs(60);
/// First pause after a message that was not taken; it doubles with each one.
pub const WEBHOOK_PAUSE_MIN: Duration = Duration::from_secs(1);
/// Longest pause of these.
pub const WEBHOOK_PAUSE_MAX: Duration = Duration::from_secs(600);
/// Tries that each message has before it is given up.
pub const WEBHOOK_TRIES_MIN: u32 = 3;
/// Age at which a message that nobody takes is given up.
pub const WEBHOOK_GIVES_UP_AFTER: tidegate_model::Span = tidegate_model::Span::from_days(1);
/// Messages of a webhook that were given up and are shown, the newest ones.
pub const WEBHOOK_PARKED_MAX: usize = 100;
/// Rollouts in progress that have metrics, in the order of their releases.
pub const ROLLOUTS_MEASURED_MAX: usize = 200;
/// Known devices that are looked at for one page; the next page goes on behind them.
pub const DEVICES_SCANNED_MAX: usize = 200_000;
/// Largest message that the admin listener reads; a larger one is refused.
pub const ADMIN_MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Devices times instants of one fleet check; more are refused.
pub const FLEET_CHECKS_MAX: usize = 1_000_000;
/// Longest bearer token; a longer one is refused.
pub const TOKEN_BYTES_MAX: usize = 4_096;
/// Longest chain of refused members named in one status.
pub const MEMBERS_MAX: usize = 64;
/// Consensus group of the configuration.
pub const GROUP: u32 = 0;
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
/// Messages of events made ahead of a reader.
pub const EVENTS_TAIL_BUFFER_MAX: usize = 4;
/// How long new events wait for others, to be read and sent together.
pub const EVENTS_TAIL_LINGER: Duration = Duration::from_millis(20);
/// Between two looks of whoever waits for gaps in the archive at whether the node is gone.
pub const EVENT_FETCH_LOOK: Duration = Duration::from_secs(2);
/// Pause before other nodes are asked again for missing events.
pub const EVENT_FETCH_PAUSE: Duration = Duration::from_millis(500);
/// Times that other nodes are asked in vain for missing events. Then they are asked when the next gap is found.
pub const EVENT_FETCH_ROUNDS_MAX: usize = 20;
/// Longest time in milliseconds after which it is noted anew that a device asks; a quarter of its product's `active_window` if that is
/// less.
pub const SIGHTING_NEWS_AFTER_MAX: u64 = 6 * 60 * 60 * 1_000;
/// Messages buffered for one watcher; a watcher that does not read them in time hears `COMPACTED`.
pub const WATCH_BUFFER_MAX: usize = 256;
/// Changes in one message of a watch; more of one config version follow in the next message.
pub const WATCH_CHANGES_MAX: usize = 500;
/// Watchers and followers at once on one node; one more is refused as `BUSY`.
pub const WATCHERS_MAX: usize = 2_048;
/// How long a watcher may leave its buffer full before it is told to start anew.
pub const WATCH_STALL_MAX: Duration = Duration::from_secs(10);
/// Objects in one message of a stream of objects.
pub const STREAM_OBJECTS_MAX: usize = 500;
/// Bytes of objects in one message of a stream of objects.
pub const STREAM_BYTES_MAX: usize = 1024 * 1024;
/// Audit records that one page of a list looks at; a page may hold fewer than asked for.
pub const AUDIT_SCAN_MAX: usize = 20_000;
/// Entries whose rows wait to be written to the journal. Beyond it the oldest are dropped and fetched from another node later.
pub const JOURNAL_QUEUE_MAX: usize = 16_384;
/// Entries whose rows are written to the journal together.
pub const JOURNAL_BATCH_MAX: usize = 512;
/// How long rows wait for others to be written with. Whoever waits for them ends that wait.
pub const JOURNAL_LINGER: Duration = Duration::from_millis(50);
/// Entries whose rows are held back behind a gap. Beyond it the gap grows over them.
pub const JOURNAL_HELD_MAX: usize = 16_384;
/// Audit records that a tail may lag behind; then it hears `COMPACTED`.
pub const AUDIT_TAIL_MAX: usize = 1_024;
/// Entries in one page of rows between nodes.
pub const ROWS_PER_PAGE_MAX: usize = 500;
/// Pause before other nodes are asked again for missing rows.
pub const REFILL_PAUSE: Duration = Duration::from_millis(500);
/// Pause before a journal that the disk does not let be used is tried again.
pub const JOURNAL_PAUSE: Duration = Duration::from_secs(1);
/// Entries whose rows are kept in memory after they were stored, until the journal is written out.
pub const JOURNAL_RECENT_MAX: usize = 1_024;
/// Bytes of such rows; more are written out at once.
pub const JOURNAL_RECENT_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Times that a snapshot waits for its rows to be on disk, a second each. Then it is written without them: a log that grows for
/// ever does more harm.
pub const SNAPSHOT_REFUSALS_MAX: u32 = 600;
/// Times that all other nodes are asked for rows that none of them has, before the node goes on without them.
pub const REFILL_ROUNDS_MAX: usize = 20;
/// Versions of one object that are looked at; the journal keeps fewer.
pub const HISTORY_SCAN_MAX: usize = 10_000;
/// Backups that one node sends at a time, each with a thread and a state that it keeps alive; one more is refused as `BUSY`.
pub const BACKUPS_MAX: usize = 2;
/// Bytes of a backup in one message.
pub const BACKUP_CHUNK_BYTES: usize = 256 * 1024;
/// Messages of a backup made ahead of the reader. A reader that takes none of them for [`WATCH_STALL_MAX`] is cut off.
pub const BACKUP_CHUNKS_AHEAD: usize = 4;
/// Bytes read at a time when a journal is copied.
pub const COPY_BUFFER_BYTES: usize = 1024 * 1024;
/// Folders within folders of a journal that are copied; the embedded database has two. What lies deeper is left out.
pub const COPY_DEPTH_MAX: usize = 4;
/// Config versions that a watcher is given from the journal at a time.
pub const WATCH_CATCH_UP_MAX: usize = 100;
/// Interval at which a follower compares its digest with the leader's.
pub const VERIFY_INTERVAL: Duration = Duration::from_secs(5);
/// Pause between two attempts to reach the nodes named in `cluster.bootstrap`.
pub const BOOTSTRAP_PAUSE: Duration = Duration::from_millis(250);
/// How long the first write to a new cluster waits to hear what every member knows; then the cluster begins at version 1.
pub const BEGINNING_WAIT_MAX: Duration = Duration::from_secs(2);
/// Between two looks at what members have told meanwhile.
pub const BEGINNING_PAUSE: Duration = Duration::from_millis(20);
/// How long recovery may take until it is said again that the node is still waiting.
pub const WAITING_NOTICE: Duration = Duration::from_secs(10);
/// Longest wait at shutdown for another node to lead. Then the others find out by themselves, within an election.
pub const HANDOVER_WAIT_MAX: Duration = Duration::from_secs(2);
/// How long a write may still wait for its outcome at shutdown, once leadership was handed over or could not be. Then the
/// answer is `UNKNOWN_OUTCOME`, and the caller asks another node.
pub const DRAIN_WRITE_MAX: Duration = Duration::from_secs(1);
/// Longest wait at shutdown for the threads of log and journal. Then the process ends without them.
pub const THREADS_WAIT_MAX: Duration = Duration::from_secs(5);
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
/// Changes of the catalog that are compiled on the thread of consensus: some 20 ms of work. More, and a change of a product, are
/// compiled on a thread of their own.
pub const PUBLISHED_AT_ONCE_MAX: usize = 2_048;
/// Bytes of each piece of an uploaded file but the last one.
pub const PIECE_BYTES: u32 = 4 * 1024 * 1024;
/// Largest file that the cluster keeps: its list of pieces has to fit a message between nodes. A larger one is refused.
pub const PAYLOAD_BYTES_MAX: u64 = 190 * 1024 * 1024 * 1024;
/// Largest message of an upload; a larger one is refused.
pub const UPLOAD_MESSAGE_BYTES_MAX: usize = PIECE_BYTES as usize + 64 * 1024;
/// Bytes of a piece that nodes give each other at a time.
pub const PIECE_PART_BYTES: usize = 1024 * 1024;
/// Longest wait for such a part.
pub const PIECE_PART_WAIT_MAX: Duration = Duration::from_secs(20);
/// Longest wait for another node to have a piece that it was offered; then the upload goes on, and the node gets it later.
pub const PIECE_OFFER_WAIT_MAX: Duration = Duration::from_secs(5);
/// How long an uploaded file is compared with its SHA-256 in one call. The caller asks again.
pub const PAYLOAD_COMPARED_FOR: Duration = Duration::from_secs(2);
/// Uploaded files of which it is remembered how far they were compared. One more, and another begins anew.
pub const PAYLOADS_COMPARED_MAX: usize = 16;
/// Pause between two looks for files that are missing here. One piece is compared with its SHA-256 each time.
pub const PAYLOAD_LOOK: Duration = Duration::from_secs(5);
/// Range of `payloads.gc_grace`. Other values are refused.
pub const PAYLOAD_GC_GRACE: std::ops::RangeInclusive<Duration> = Duration::from_secs(10)..=Duration::from_hours(3_650 * 24);
/// Longest wait for a majority to have a file that came in one call. Then the caller hears that it is to be sent again.
pub const PAYLOAD_SPREAD_MAX: Duration = Duration::from_secs(60);
