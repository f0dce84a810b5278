//! The fleet state, and how sightings and events change it.
//!
//! An event is resolved against the catalog once, at ingestion ([`Attribution`]). The state is then a deterministic function of
//! the ingested sequence.

use imbl::{OrdMap, OrdSet};
use tidegate_model::{BundleId, DeviceKey, ProductId, ReleaseId, Timestamp};

use crate::attempt::Attempt;
use crate::codes::Reports;
use crate::crashes::CrashComparison;
use crate::ids::SeenIds;
use crate::index::Frequencies;
use crate::spans::Spans;
use crate::sum::Sum;
use crate::tables::{TableId, Tables};
use crate::tally::Tally;
use crate::totals::Totals;
use crate::version_counts::VersionCounts;

/// All attempts at one release.
#[derive(Clone, Debug)]
pub struct ReleaseAttempts {
    /// The product of the release.
    pub product: ProductId,
    pub(crate) bundle: BundleId,
    /// The table that has them.
    pub table: TableId,
    /// The size of `table`.
    pub rows: Sum,
    /// Its attempts by their progress, except those that are `crashing`.
    pub tally: Tally,
    /// The devices that have crashed more than once.
    pub crashing: OrdSet<DeviceKey>,
    pub(crate) last_report_at: Option<Timestamp>,
    /// How long its successful installations took.
    pub durations: Spans,
    /// Codes of failures.
    pub(crate) codes: OrdMap<String, Reports>,
    /// Totals of `table`.
    pub(crate) totals: Totals,
    /// Totals of evicted attempts.
    pub forgotten: Totals,
    /// The attempts that have only failed to download it, by their first stage and previous release. The stored `tally` and `totals`
    /// count them as failed, so readers take these off. It is not stored.
    pub failed_downloads: OrdMap<(Option<u32>, Option<ReleaseId>), u64>,
}

impl ReleaseAttempts {
    pub(crate) fn new(product: ProductId, bundle: BundleId, table: TableId) -> Self {
        let (rows, tally, crashing, last_report_at, durations, codes, totals, forgotten, failed_downloads) = Default::default();
        Self {
            product,
            bundle,
            table,
            rows,
            tally,
            crashing,
            last_report_at,
            durations,
            codes,
            totals,
            forgotten,
            failed_downloads,
        }
    }

    /// Adds an attempt to `failed_downloads` or removes it, if it is one.
    pub(crate) fn count_failed_download(&mut self, attempt: &Attempt, is_present: bool) {
        if attempt.counts_as_failed_download() {
            crate::bucket::count(&mut self.failed_downloads, (attempt.first_in, attempt.before.clone()), is_present);
        }
    }
}

type LocalRollback = (ProductId, BundleId, DeviceKey);

/// The evidence. Cloning is cheap and yields a snapshot.
#[derive(Clone, Debug, Default)]
pub struct FleetState {
    pub(crate) ids: SeenIds,
    pub(crate) tables: Tables,
    pub(crate) products: OrdMap<ProductId, ProductRows>,
    /// The size of the shared registers.
    pub(crate) shared: Sum,
    pub(crate) versions: VersionCounts,
    pub(crate) crashes: CrashComparison,
    pub(crate) by_release: OrdMap<ReleaseId, ReleaseAttempts>,
    /// The bundles that devices have rolled back locally.
    pub roll_backs: OrdSet<LocalRollback>,
    /// Number of ingested events.
    pub(crate) arrivals: u64,
    /// Releases whose gate has failed and was not acknowledged yet.
    pub(crate) failed_gates: OrdSet<ReleaseId>,
    /// Time of the last acknowledgement of a failed gate, and `arrivals` at that point.
    pub(crate) acknowledged: OrdMap<ReleaseId, (Timestamp, u64)>,
    /// Index of attempts with failures, for finding new ones without a scan.
    pub failed_attempts: OrdMap<(ReleaseId, DeviceKey), (usize, Timestamp)>,
    /// The failed attempts that their devices have since named as unhealthy. It only wakes the controller.
    pub newly_unhealthy: OrdSet<(ReleaseId, DeviceKey)>,
    /// The failed attempts that have succeeded since. Likewise, and it is not stored.
    pub recovered: OrdSet<(ReleaseId, DeviceKey)>,
}

/// What is known about the rows of one product.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProductRows {
    /// Has its devices, event ids, registers and index.
    pub(crate) table: TableId,
    /// Of its devices, attempts and registers.
    pub(crate) totals: Sum,
    pub(crate) frequencies: Frequencies,
    /// The usual check intervals of its devices.
    pub(crate) intervals: Spans,
    /// The devices that were offered a release and have not tried it.
    pub(crate) offers: OrdMap<ReleaseId, Tally>,
    /// The devices that wait for an update slot, by cohort.
    pub(crate) queued: OrdMap<String, imbl::OrdSet<DeviceKey>>,
    /// How often its devices were written. It is not stored.
    pub(crate) device_writes: u64,
}
