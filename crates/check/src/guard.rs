//! What a node or an edge provides for one check.

use std::sync::LazyLock;
use std::time::Duration;

use tidegate_eligibility::{Snapshot, Target};
use tidegate_model::TrustTable;

/// Pins a snapshot for one check, with its stop list and proof of freshness.
pub trait SnapshotGuard {
    /// The snapshot to decide on.
    fn snapshot(&self) -> &Snapshot;

    /// The product guards that are at least as new as the snapshot. Decisions do not depend on them, but admission does.
    fn trust(&self) -> &TrustTable {
        static NONE: LazyLock<TrustTable> = LazyLock::new(TrustTable::new);
        &NONE
    }

    /// Looks up a release and its bundle in the stop list.
    fn stopped(&self, release: Option<&str>, bundle: &str) -> Option<Stop>;

    /// The staleness bound, which a product may tighten. `None` for hypothetical checks.
    fn max_staleness(&self) -> Option<Duration>;

    /// Age of the snapshot: reads the clock at the moment of the call. `None` means unknown, and counts as too old.
    fn staleness(&self) -> Option<Duration>;

    /// Time since reports that are sent here were last proven to be recorded and judged; `None` before the first proof. Beyond the
    /// staleness bound, gated rollouts in progress are withheld.
    fn monitoring_age(&self) -> Option<Duration>;

    /// Whether the device has reported that it failed to install the target. Only asked if an incremental package fits it.
    fn has_failed(&self, _device: &str, _target: &Target<'_>) -> bool {
        false
    }
}

/// Why an offer is refused although the snapshot allows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// The rollout was paused.
    Paused,
    /// The release was withdrawn, or its bundle recalled.
    Withdrawn,
}
