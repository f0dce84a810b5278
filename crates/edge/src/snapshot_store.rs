//! An edge's current snapshot, recent changes and stop list.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use arc_swap::{ArcSwap, ArcSwapOption};
use tidegate_distribution::limits::STOPS_MAX;
use tidegate_distribution::{Batch, RecentBatches, Stop, StopCode, Subject, VerifiedCatalog};
use tidegate_eligibility::{Snapshot, Stamp, compile};
use tidegate_model::CatalogChange;
use tokio::sync::watch;

/// One verified catalog, compiled. Never changes once it is stored.
pub(crate) struct CompiledCatalog {
    pub(crate) verified: VerifiedCatalog,
    pub(crate) snapshot: Snapshot,
}

type StopMap = BTreeMap<Subject, Stop>;

/// Holds the newest [`CompiledCatalog`]. The follower is the only writer, and reads are lock-free.
#[derive(Default)]
pub(crate) struct SnapshotStore {
    compiled: ArcSwapOption<CompiledCatalog>,
    recent: Mutex<RecentBatches>,
    version: watch::Sender<(u64, u64)>,
    /// For lookups by checks.
    stops: ArcSwap<StopMap>,
    /// The same stops, for downstream edges.
    downstream_stops: watch::Sender<Arc<[Stop]>>,
}

impl SnapshotStore {
    /// The newest catalog, if there is one.
    pub(crate) fn load(&self) -> Option<Arc<CompiledCatalog>> {
        self.compiled.load_full()
    }

    /// Publishes a full snapshot. Downstream edges then need one too.
    pub(crate) fn replace(&self, verified: VerifiedCatalog, snapshot: Snapshot) {
        *self.recent() = RecentBatches::from(verified.stamp.config_version);
        self.publish(verified, snapshot);
    }

    /// Compiles the batches incrementally and publishes the result.
    pub(crate) fn advance(&self, verified: VerifiedCatalog, batches: Vec<Batch>) {
        let before = self.load().map_or_else(Snapshot::empty, |compiled| compiled.snapshot.clone());
        let changes: Vec<CatalogChange> = batches.iter().flat_map(|batch| batch.changes.iter().cloned()).collect();
        let snapshot = compile(&before, &verified.catalog, &changes, verified.stamp);
        self.recent().extend(batches);
        self.publish(verified, snapshot);
    }

    fn publish(&self, verified: VerifiedCatalog, snapshot: Snapshot) {
        let stamp = verified.stamp;
        self.compiled.store(Some(Arc::new(CompiledCatalog { verified, snapshot })));
        self.version.send_replace((stamp.epoch, stamp.config_version));
        // Prune after publishing: a check that no longer finds a stop entry sees the snapshot that includes the stop.
        self.update_stops(|_| ());
    }

    /// Adds entries to the stop list.
    pub(crate) fn stop(&self, stops: Vec<Stop>) {
        self.update_stops(|list| {
            for stop in stops {
                // The later entry expires later. A full list accepts no new subjects.
                let is_later = list.get(&stop.subject).is_none_or(|known| order(known) < order(&stop));
                if is_later && (list.len() < STOPS_MAX || list.contains_key(&stop.subject)) {
                    list.insert(stop.subject.clone(), stop);
                }
            }
        });
    }

    /// Edits the stop list, and drops entries that the snapshot includes.
    fn update_stops(&self, edit: impl FnOnce(&mut StopMap)) {
        let before = self.stops.load();
        let mut stops: StopMap = StopMap::clone(&before);
        edit(&mut stops);
        let at = self.load().map(|compiled| compiled.verified.stamp).unwrap_or_default();
        stops.retain(|_, stop| order(stop) > (at.epoch, at.config_version));
        if stops != **before {
            let downstream_stops: Arc<[Stop]> = stops.values().cloned().collect();
            self.stops.store(Arc::new(stops));
            self.downstream_stops.send_replace(downstream_stops);
        }
    }

    /// Whether an offer is to be refused although the snapshot of this stamp allows it.
    pub(crate) fn stopped(&self, stamp: Stamp, release: Option<&str>, bundle: &str) -> Option<StopCode> {
        let stops = self.stops.load();
        if stops.is_empty() {
            return None;
        }
        let is_newer = |stop: &&Stop| order(stop) > (stamp.epoch, stamp.config_version);
        let of = |subject: Subject| stops.get(&subject).filter(is_newer).map(|stop| stop.code);
        release.and_then(|id| of(Subject::Release(id.to_owned()))).or_else(|| of(Subject::Bundle(bundle.to_owned())))
    }

    /// Number of stops in force.
    pub(crate) fn stops_count(&self) -> usize {
        self.stops.load().len()
    }

    pub(crate) fn versions(&self) -> watch::Receiver<(u64, u64)> {
        self.version.subscribe()
    }

    pub(crate) fn watch_stops(&self) -> watch::Receiver<Arc<[Stop]>> {
        self.downstream_stops.subscribe()
    }

    pub(crate) fn recent(&self) -> std::sync::MutexGuard<'_, RecentBatches> {
        self.recent.lock().expect("no panic happens under this lock")
    }
}

fn order(stop: &Stop) -> (u64, u64) {
    (stop.epoch, stop.config_version)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_distribution::Roots;
    use tidegate_model::Catalog;

    use super::*;

    fn verified(epoch: u64, config_version: u64) -> VerifiedCatalog {
        let catalog = Catalog::default();
        let stamp = Stamp { config_version, epoch, applied_index: config_version };
        VerifiedCatalog { cluster_id: 7, stamp, roots: Roots::of(&catalog), catalog }
    }

    fn stop(release: &str, epoch: u64, config_version: u64) -> Stop {
        Stop { subject: Subject::Release(release.to_owned()), code: StopCode::Paused, epoch, config_version }
    }

    fn snapshots(config_version: u64) -> SnapshotStore {
        let snapshots = SnapshotStore::default();
        snapshots.replace(verified(1, config_version), Snapshot::empty());
        snapshots
    }

    #[test]
    fn a_stop_denies_and_is_forwarded_until_the_snapshot_includes_it() {
        let snapshots = snapshots(5);
        let at = |config_version| Stamp { config_version, epoch: 1, applied_index: 0 };
        snapshots.stop(vec![stop("r1", 1, 8)]);
        assert_eq!(snapshots.stopped(at(5), Some("r1"), "b1"), Some(StopCode::Paused));
        assert_eq!(snapshots.stopped(at(5), Some("r2"), "b1"), None);
        assert_eq!(snapshots.stopped(at(5), None, "r1"), None, "a bundle of that name is not meant");
        assert_eq!(snapshots.stopped(at(8), Some("r1"), "b1"), None, "this snapshot says so itself");
        assert_eq!(snapshots.watch_stops().borrow().len(), 1);
        snapshots.replace(verified(1, 7), Snapshot::empty());
        assert_eq!(snapshots.stops_count(), 1);
        snapshots.replace(verified(1, 8), Snapshot::empty());
        assert_eq!((snapshots.stops_count(), snapshots.watch_stops().borrow().len()), (0, 0));
    }

    #[test]
    fn an_included_stop_is_dropped_and_a_later_one_expires_later() {
        let snapshots = snapshots(5);
        snapshots.stop(vec![stop("r1", 1, 5)]);
        assert_eq!(snapshots.stops_count(), 0);
        snapshots.stop(vec![stop("r1", 1, 9)]);
        snapshots.stop(vec![stop("r1", 1, 7)]);
        snapshots.replace(verified(1, 8), Snapshot::empty());
        assert_eq!(snapshots.stops_count(), 1);
        snapshots.replace(verified(2, 1), Snapshot::empty());
        assert_eq!(snapshots.stops_count(), 0, "a later epoch holds everything of the earlier one or has taken it back");
    }

    #[test]
    fn a_full_list_takes_no_further_stops() {
        let snapshots = snapshots(5);
        snapshots.stop((0..STOPS_MAX + 5).map(|number| stop(&format!("r{number}"), 1, 9)).collect());
        assert_eq!(snapshots.stops_count(), STOPS_MAX);
    }
}
