//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

use tidegate_model::Span;

/// How often a node replicates its counts of discarded reports. `rollout status` lags by this much.
pub const DISCARDS_FLUSH_INTERVAL: Duration = Duration::from_millis(500);
/// For how long after a discarded report the cluster status lists it, and `doctor` warns.
pub const DISCARDS_RECENT_MS: i64 = 24 * 3_600_000;
/// How often the cluster records again that devices without a valid credential run a release.
pub const UNVERIFIED_USE_REFRESH: tidegate_model::Span = tidegate_model::Span::from_secs(3_600);
/// Stored webhook states, including those of removed webhooks. Further webhooks lose their position with each new leader.
pub const WEBHOOK_STATES_MAX: usize = 1_000;
/// The id of the event log's Raft group.
pub const RAFT_GROUP: u32 = 1;
/// Entries after which a snapshot of a small fleet is built. The threshold grows by the same factor as [`LOG_BYTES_MIN`].
pub const SNAPSHOT_ENTRIES_MIN: u64 = 50_000;
/// Entries after which a snapshot is built at any fleet size. The log's index takes 48 bytes of memory for each.
pub const SNAPSHOT_ENTRIES_MAX: u64 = 1_000_000;
/// Interval between checks whether a snapshot is due.
pub const SNAPSHOT_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// For how long after a start requests wait for the fleet state. Later ones are refused at once, and leave their slots to checks.
pub const LOADING_GRACE: Duration = Duration::from_secs(3);
/// How long a loaded node waits for a quorum that tells it what it has missed. Then it uses the fleet state that it has.
pub const CATCH_UP_QUORUM_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval at which a leader without fleet state looks for a successor, and how long it waits for each candidate.
pub const HANDOVER_INTERVAL: Duration = Duration::from_millis(500);
/// Entries retained behind a snapshot. A node that lags further receives the snapshot.
pub const LOG_ENTRIES_RETAINED: u64 = 1_000;
/// Bytes of entries after which a snapshot of a small fleet is built. For a large one, see [`tidegate_consensus::SnapshotStatus`].
pub const LOG_BYTES_MIN: u64 = 64 * 1024 * 1024;
/// Bytes of one segment of the event log.
pub const LOG_SEGMENT_BYTES: u64 = 2 * 1024 * 1024;
/// Requests queued for forwarding, and for proposing. Further ones are rejected as `BUSY`.
pub const REQUESTS_MAX: usize = 4_096;
/// Bytes of events in one request. More are split into consecutive requests.
pub const REQUEST_BYTES_MAX: usize = 128 * 1024;
/// Bytes at which an entry is full. Its last request may exceed this.
pub const ENTRY_BYTES: usize = 128 * 1024;
/// Time between two small batches of requests that overlap. It bounds the log's writes and messages, which checks compete with.
pub const BATCH_INTERVAL_MIN: Duration = Duration::from_millis(5);
/// Reports from which a batch is worth its cost, and waits for no others. Otherwise that time would limit the rate of each client.
pub const BATCH_REPORTS_MIN: usize = 10;
/// Concurrent proposals. Requests that arrive meanwhile are batched into the next entry.
pub const ENTRIES_IN_FLIGHT_MAX: usize = 4;
/// Maximum staleness of the registers behind a response to a device. Devices poll again within seconds.
pub const REGISTER_STALENESS_MAX: Duration = Duration::from_millis(250);
/// Bytes of the registers that belong to no product. Beyond it, clients can create no reboot group except `default`.
pub const SHARED_REGISTERS_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// The percentage of a product's quota from which the leader refuses its events, even if the receiving node has admitted them.
pub const QUOTA_OVERRUN_PERCENT: u64 = 200;
/// The percentage of a product's quota from which even the successes of recorded attempts are refused. The rest is for failure reports.
pub const SHED_SUCCESSES_PERCENT: u64 = 95;
/// The percentage of a quota by which one request may pass its level. A request that could go further is stored in slices.
pub const SLICE_OVERRUN_PERCENT: u64 = 2;
/// What admission expects an event id and an outcome to add to a product's size.
pub const OUTCOME_GROWTH_BYTES: u64 = 56;
/// What admission expects a new device or attempt to add, without its key.
pub const ROW_GROWTH_BYTES: u64 = 72;
/// Digests that a node retains, one per entry. Nodes that are further apart are not compared.
pub const DIGESTS_MAX: usize = 512;
/// Devices in one removal.
pub const REMOVAL_DEVICES_MAX: usize = 1_000;
/// Beyond this many erasures that have not expired, a key gets one only if this node has data of it.
pub const UNMATCHED_ERASURES_MAX: usize = 100_000;
/// How long an erasure is remembered for the nodes that have not yet deleted its events.
pub const ERASURE_LIFETIME: Span = Span::from_days(90);
/// How often a node reads its whole fleet store to find damage.
pub const STORE_VERIFY_INTERVAL: Duration = Duration::from_secs(6 * 3_600);
/// How long a request for the fleet digests waits for that. Its sender gives up after a second.
pub const STORE_VERIFY_WAIT: Duration = Duration::from_millis(400);
/// How often a purge of the fleet store looks whether the readers of older versions have finished.
pub const PURGE_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a purge waits for them. Then it fails, and is repeated.
pub const PURGE_TIMEOUT: Duration = Duration::from_secs(3_600);
/// Interval between checks for expired attempts.
pub const EXPIRY_INTERVAL: Duration = Duration::from_secs(1);
/// A product's devices are scanned for inactive ones this many times per retention period.
pub const EXPIRY_SCANS_PER_RETENTION: u64 = 100;
/// The pause between two such scans is at least this multiple of the time that one takes.
pub const EXPIRY_IDLE_FACTOR: u32 = 20;
/// The longest pause between them.
pub const EXPIRY_SCAN_INTERVAL_MAX: Duration = Duration::from_secs(6 * 3_600);
/// Ids of events in one record of a snapshot.
pub const IDS_PER_RECORD: usize = 4_096;
/// Concurrent requests from a node to the leader. Reports that arrive meanwhile are batched into the next one.
pub const REQUESTS_IN_FLIGHT_MAX: usize = 2;
/// Delay before a failed request to a peer is retried.
pub const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Interval between membership checks.
pub const MEMBERS_INTERVAL: Duration = Duration::from_millis(500);
/// Checks that must find a node absent from the cluster before it is removed from the event log.
pub const ABSENT_MEMBER_CHECKS: u32 = 10;
/// Checks that must find the event log's leader with a stale catalog or a full disk before it transfers leadership.
pub const STALE_LEADER_CHECKS: u32 = 6;
/// How long a node must have led a cluster without an event log before it initializes one.
pub const INITIALIZE_DELAY: Duration = Duration::from_secs(4);
/// How long a backup waits for a quorum of the event log. Then it is refused, before the client's attempt times out.
pub const BACKUP_BARRIER_TIMEOUT: Duration = Duration::from_secs(3);
/// Entries queued for the archive. The events of further ones are dropped, and later fetched from a peer.
pub const ARCHIVE_QUEUE_MAX: usize = 256;
/// Epochs with their own range of event positions. Later ones share the last range.
pub const EPOCH_MAX: u64 = (1 << 23) - 1;
/// Positions of one epoch, as a power of two: more than a fleet reports in a cluster's life.
pub const EVENTS_PER_EPOCH_BITS: u32 = 40;
/// Retries, up to a second apart, of a snapshot whose events are not on disk yet. Then it is written anyway.
pub const ARCHIVE_SNAPSHOT_REFUSALS_MAX: u32 = 60;
/// Interval between checks for low disk space.
pub const RETENTION_INTERVAL: Duration = Duration::from_secs(1);
/// Expired events are deleted once per this many checks.
pub const ARCHIVE_TRIM_TICKS: u64 = 60;
/// Bytes of events per disk read. The last block may exceed this.
pub const READ_BYTES: usize = 512 * 1024;
/// Events decoded per disk read; a blank one takes two bytes on disk, but as much memory as others. The last block may exceed this.
pub const READ_EVENTS: u64 = 10_000;
/// Bytes of events per page. The last event may exceed this.
pub const PAGE_BYTES: usize = 1024 * 1024;
/// Events scanned for one page. With a filter, the page may contain few of them or none.
pub const PAGE_SCAN_MAX: u64 = 20_000;
/// A search of the device index counts as at least this many scanned events, which bounds the files consulted for one page.
pub const SEARCH_COST_MIN: u64 = 1_000;
/// Interval between checks for archive files without a device index.
pub const INDEXING_INTERVAL: Duration = Duration::from_secs(1);
/// Delay after an index could not be built. Queries scan that file meanwhile.
pub const INDEXING_RETRY_DELAY: Duration = Duration::from_secs(60);
/// Interval between checks for new erasures, and between updates of their age.
pub const SCRUB_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between progress messages of a scrub.
pub const SCRUB_PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// Initial backoff after a failed scrub.
pub const SCRUB_BACKOFF_MIN: Duration = Duration::from_secs(2);
/// Maximum backoff after a failed scrub. It is retried until it succeeds.
pub const SCRUB_BACKOFF_MAX: Duration = Duration::from_secs(3_600);
/// Default number of events per page.
pub const PAGE_SIZE_DEFAULT: usize = 500;
/// Delay between backfill attempts while no peer responds.
pub const BACKFILL_RETRY_DELAY: Duration = Duration::from_millis(500);
/// Backfill retries. After them, it waits until the next gap is detected.
pub const BACKFILL_RETRIES_MAX: usize = 20;
/// Largest sighting: more than a check and its token can have. A larger one is dropped, because it may not fit into an entry.
pub const SIGHTING_BYTES_MAX: usize = 160 * 1024;
/// How long a node waits for its evidence to be current before it compares sightings with it. Then it forwards them all.
pub const NEWS_SYNC_TIMEOUT: Duration = Duration::from_millis(500);
/// How far the time of a check may be ahead of the leader's. A later one is treated as unknown.
pub const CHECK_TIME_AHEAD_MAX: Span = Span::from_secs(2);
/// How long the leader waits for a device's own report before it infers a success from a check.
pub const SUCCESS_INFERENCE_DELAY: Duration = Duration::from_millis(500);
/// Inferred successes in one entry; the rest follows in the next.
pub const INFERRED_PER_ENTRY_MAX: usize = 500;
/// Minimum time between controller passes, so that a burst of events causes only one.
pub const CONTROLLER_INTERVAL_MIN: Duration = Duration::from_millis(50);
/// The same between two slices of a scan. A fleet of millions has hundreds of slices, and its rollouts wait for the last.
pub const SCAN_PAUSE: Duration = Duration::from_millis(5);
/// The controller sleeps this multiple of the time that its last pass spent computing.
pub const IDLE_FACTOR: u32 = 4;
/// Maximum of that sleep, which delays the verdict on a report that arrives during it.
pub const IDLE_MAX: Duration = Duration::from_millis(250);
/// How long a progress request waits for the controller to count a rollout's devices. Then the status has no progress.
pub const PROGRESS_WAIT_MAX: Duration = Duration::from_secs(60);
/// Controller steps that are proposed together, so that they share a disk write. Further ones wait for them.
pub const STEPS_IN_FLIGHT_MAX: usize = 32;
/// Rounds in one controller pass. Due steps converge in far fewer, so it then backs off, unless events have arrived meanwhile.
pub const CONTROLLER_ROUNDS_MAX: usize = 256;
/// Initial backoff after a failed controller step.
pub const STEP_BACKOFF_MIN: Duration = Duration::from_millis(250);
/// Maximum backoff after a failed controller step.
pub const STEP_BACKOFF_MAX: Duration = Duration::from_secs(30);
/// The controller runs at least this often, because the wall clock may jump.
pub const CONTROLLER_INTERVAL_MAX: Duration = Duration::from_secs(60);
/// One in this many bytes of the fleet cache holds changed rows. When they exceed that, they are written. Applying waits only if the
/// previous write has not ended.
pub const FLEET_WRITE_BUFFER_PART: u64 = 4;
/// Decoded rows other than event ids may take one in this many bytes of that buffer. Then they are encoded, which delays one entry.
/// Those of a small fleet must not be: only decoded rows are freed when their release is deleted.
pub const FLEET_DECODED_PART: usize = 3;
/// The same once that has happened. New ones are then encoded while they are still in the CPU's cache.
pub const FLEET_DECODED_BATCH_PART: usize = 128;
/// One merge of encoded rows copies at most one in this many bytes of that buffer. Larger runs stay apart until they are written.
pub const FLEET_MERGE_PART: usize = 4;
/// Event ids may take one in this many bytes of that buffer. They are hardly ever read or replaced, so a small fleet would only fill
/// its memory and its snapshots with them.
pub const FLEET_ID_BUFFER_PART: usize = 8;
/// One in this many bytes of the fleet cache holds blocks of files.
pub const FLEET_BLOCK_CACHE_PART: u64 = 4;
/// One in this many bytes of the fleet cache holds rows that were read since the last write. The rest is left for the rows that are
/// being written, for the filter of all keys, and for older versions that readers still use.
pub const FLEET_ROW_CACHE_PART: u64 = 4;
/// The fleet cache of a recovery.
pub const OFFLINE_CACHE_BYTES: u64 = 128 * 1024 * 1024;
/// Interval between probes of monitoring while a rollout has a gate. With an election, it must fit into the staleness bound.
pub const MONITORING_INTERVAL: Duration = Duration::from_millis(250);
/// The same without such a rollout.
pub const MONITORING_IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// Delay after a failed probe.
pub const MONITORING_RETRY_DELAY: Duration = Duration::from_millis(50);
/// While other steps back off, the controller looks for verdicts at least this often.
pub const VERDICT_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// While a rollout has a gate, the leader logs an empty entry after this long without one.
pub const KEEP_ALIVE_IDLE_MIN: Span = Span::from_secs(25);
/// Interval at which it tests that.
pub const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// Interval between checks for a changed quota or a full disk.
pub const CAPACITY_INTERVAL: Duration = Duration::from_secs(1);
/// Each node asks the leader what rollouts wait for at most this often.
pub const WAITS_INTERVAL_MIN: Duration = Duration::from_secs(3);
/// It sleeps this multiple of the last request's duration, because the request delays the controller.
pub const WAITS_IDLE_FACTOR: u32 = 100;
/// It asks at least this often.
pub const WAITS_INTERVAL_MAX: Duration = Duration::from_secs(30);
/// How long a write of the fleet store waits for the archive. Events that a crash then loses are fetched from a peer.
pub const ARCHIVE_SYNC_TIMEOUT: Duration = Duration::from_secs(5);
/// Peers that may read this node's fleet store at once. Further ones retry.
pub const STORE_TRANSFERS_MAX: usize = 16;
/// After this long without a request, the files of such a transfer may be deleted.
pub const STORE_TRANSFER_IDLE_MAX: Duration = Duration::from_secs(30);
/// Timeout of one request of a transfer. The first includes a write of the peer's store.
pub const STORE_REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Interval between progress messages of a transfer.
pub const STORE_PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// How soon a stopping node abandons a transfer.
pub const STORE_CANCEL_INTERVAL: Duration = Duration::from_millis(200);
/// Bytes of a table in one record of a backup. A restore copies the records to a snapshot, whose own have at most 1 MiB.
pub const STORE_COPY_RECORD_BYTES: usize = 256 * 1024;
/// Devices whose boot ids a node watches. Beyond it, a new one evicts another, and clones take longer to find.
pub const CLONE_WATCHES_MAX: usize = 100_000;
/// Cloned device keys that are listed for each product. Further ones replace them.
pub const CLONE_REGISTERS_PER_PRODUCT: u64 = 16;
/// The least time between two updates of the counters of devices. A query counts the changes since the last one itself.
pub const CENSUS_INTERVAL: Duration = Duration::from_secs(2);
/// An update is followed by this multiple of its duration at rest, so under heavy load the counters are older.
pub const CENSUS_IDLE_FACTOR: u32 = 30;
/// The same until all products have been counted once.
pub const CENSUS_FIRST_IDLE_FACTOR: u32 = 1;
/// Rows that an update reads of one product. The rest follows in the next.
pub const CENSUS_STEP_ROWS: u64 = 65_536;
/// Rows that a query reads. If it needs more, it returns the last counters with their time.
pub const CENSUS_QUERY_ROWS: u64 = 16_384;
