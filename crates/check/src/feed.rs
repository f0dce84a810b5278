//! A feed without a device, decided in the same order as a check: the snapshot, the stop list, and then the snapshot's age.

use tidegate_eligibility::{FeedCandidate, FeedKind, Phasing, Reason, Snapshot, needs_monitoring};
use tidegate_model::{Bundle, Cohort, Release, Timestamp};

use crate::decide::{exceeds, lacks_monitoring, staleness_bound};
use crate::guard::SnapshotGuard;

/// The releases that a cohort offers to any reader. As with [`crate::Offer`], only a decision creates one.
#[derive(Clone, Debug)]
pub struct Feed<'s> {
    cohort: &'s Cohort,
    entries: Vec<FeedEntry<'s>>,
    excluded: Vec<(&'s Release, Reason)>,
}

/// A release that a feed may list.
#[derive(Clone, Copy, Debug)]
pub struct FeedEntry<'s> {
    /// The release.
    pub release: &'s Release,
    /// Its bundle.
    pub bundle: &'s Bundle,
    /// The ramp that the feed must state.
    pub phasing: Option<Phasing>,
}

impl<'s> Feed<'s> {
    /// Decides the feed for one request. It is empty if the snapshot is too old.
    pub fn decide(guard: &'s (impl SnapshotGuard + ?Sized), cohort: &'s Cohort, now: Timestamp) -> Self {
        let mut feed = Self::of(guard.snapshot(), cohort, FeedKind::Live, now);
        feed.entries.retain(|entry| guard.stopped(Some(entry.release.id.as_str()), entry.bundle.id.as_str()).is_none());
        if lacks_monitoring(guard) {
            feed.entries.retain(|entry| !needs_monitoring(guard.snapshot().catalog(), entry.release));
        }
        let bound = staleness_bound(guard, cohort.product.as_str());
        // The clock is read last.
        if exceeds(guard.staleness(), bound) {
            feed.entries.clear();
        }
        feed
    }

    /// Decides a feed that an operator exports to a file. No staleness bound applies to a file.
    #[must_use]
    pub fn for_export(snapshot: &'s Snapshot, cohort: &'s Cohort, now: Timestamp) -> Self {
        Self::of(snapshot, cohort, FeedKind::Static, now)
    }

    fn of(snapshot: &'s Snapshot, cohort: &'s Cohort, kind: FeedKind, now: Timestamp) -> Self {
        let mut feed = Self { cohort, entries: Vec::new(), excluded: Vec::new() };
        for FeedCandidate { release, verdict } in tidegate_eligibility::decide_feed(snapshot, cohort, kind, now) {
            match (verdict, snapshot.catalog().bundles().get(&release.bundle)) {
                (Ok(phasing), Some(bundle)) => feed.entries.push(FeedEntry { release, bundle: &bundle.body, phasing }),
                (Ok(_), None) => feed.excluded.push((release, Reason::NotAvailable)),
                (Err(reason), _) => feed.excluded.push((release, reason)),
            }
        }
        feed
    }

    /// The cohort.
    #[must_use]
    pub fn cohort(&self) -> &'s Cohort {
        self.cohort
    }

    /// The releases to list, the earliest created first.
    #[must_use]
    pub fn entries(&self) -> &[FeedEntry<'s>] {
        &self.entries
    }

    /// Published releases that the catalog excludes, each with the reason.
    #[must_use]
    pub fn excluded(&self) -> &[(&'s Release, Reason)] {
        &self.excluded
    }
}
