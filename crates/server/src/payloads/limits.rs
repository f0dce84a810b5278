//! Bounds of the background work on files, with what happens at each.

use std::time::Duration;

/// How often a node checks whether it leads and a scan for missing files is due.
pub(super) const MONITOR_TICK: Duration = Duration::from_millis(500);
/// Shortest pause between two scans of a bucket, and the pause between two reads of its claims.
pub(super) const BUCKET_SCAN_PAUSE: Duration = Duration::from_secs(30);
/// Each stored piece extends the pause between two scans by this much, so the cost of scanning does not grow with the storage.
pub(super) const SCAN_PAUSE_PER_PIECE: Duration = Duration::from_millis(2);
/// Files that are checked at once. The next ones wait.
pub(super) const CHECKS_MAX: usize = 8;
/// Longest wait for the leader to recheck files. Then the caller goes on, and the next scan catches up.
pub(super) const RECHECK_WAIT_MAX: Duration = Duration::from_secs(5);
/// Longest wait for a bucket in a status call. Then it is reported as unreachable.
pub(super) const PROBE_WAIT_MAX: Duration = Duration::from_secs(8);
/// Missing files that a status call names. The rest is only counted.
pub(super) const MISSING_LISTED_MAX: usize = 100;
/// Garbage collection passes per grace period.
pub(super) const GC_PASSES_PER_GRACE: u32 = 24;
/// Objects that are deleted at once. Ownership and the catalog are checked again before the next ones.
pub(super) const DELETIONS_MAX: usize = 32;
/// Longest wait of a newly joined node for its connections to the other nodes. After it, the download gets 503.
pub(super) const JOIN_WAIT_MAX: Duration = Duration::from_secs(10);
