//! Counts discarded device reports for `rollout status`, `doctor` and the metrics.
//!
//! Each node counts in memory and periodically adds its counts to registers of the event log, so a flood of bad reports costs one write per
//! release and interval. Keys are products and releases of the catalog, never names that a device chose. The totals are diagnostics: a crash
//! can lose one interval, and a retried write can count one twice.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, Weak};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use prost::Message as _;
use tidegate_gateway::admission::Discard;
use tidegate_model::{Catalog, Release, ReleaseId, Timestamp};
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::edge::v1::Sighting;
use tidegate_proto::storage::v1::{DiscardedReports, RegisterWrite};

use crate::context::Context;
use crate::limits::{DISCARDS_FLUSH_INTERVAL, DISCARDS_RECENT_MS};

const KEY_PREFIX: &str = "discarded/";

type Labels = [(&'static str, &'static str); 2];
const UNAUTHENTICATED_EVENT: Labels = [("kind", "event"), ("reason", "unauthenticated")];
const DECOMMISSIONED_EVENT: Labels = [("kind", "event"), ("reason", "decommissioned")];
const UNAUTHENTICATED_CHECK: Labels = [("kind", "check"), ("reason", "unauthenticated")];

/// The reports that this node discarded.
#[derive(Default)]
pub(crate) struct Discards {
    /// Counts that are not replicated yet, by register key.
    pending: Mutex<BTreeMap<String, DiscardedReports>>,
    metric: Family<Labels, Counter>,
}

impl Discards {
    /// Registers the metric. Its series start at zero, so that `increase` sees the first discard.
    pub(crate) fn register(&self, registry: &mut Registry) {
        for labels in [UNAUTHENTICATED_EVENT, DECOMMISSIONED_EVENT, UNAUTHENTICATED_CHECK] {
            self.metric.get_or_create(&labels).inc_by(0);
        }
        registry.register("tidegate_reports_discarded", "Device reports not admitted as evidence", self.metric.clone());
    }

    pub(super) fn count_event(&self, event: &InstallEvent, release: Option<&ReleaseId>, reason: Discard, now: Timestamp) {
        let mut counts = zero(&event.product, release, &event.device, now);
        let (count, labels) = match reason {
            Discard::Unauthenticated => (&mut counts.unauthenticated, UNAUTHENTICATED_EVENT),
            Discard::Decommissioned => (&mut counts.decommissioned, DECOMMISSIONED_EVENT),
        };
        *count = 1;
        self.metric.get_or_create(&labels).inc();
        self.add(counts);
    }

    pub(super) fn count_check(&self, sighting: &Sighting, now: Timestamp) {
        self.metric.get_or_create(&UNAUTHENTICATED_CHECK).inc();
        self.add(DiscardedReports { unauthenticated_checks: 1, ..zero(&sighting.product, None, &sighting.device, now) });
    }

    fn add(&self, counts: DiscardedReports) {
        let mut pending = self.pending();
        let total = pending.entry(key(&counts.product, &counts.release)).or_default();
        *total = sum(std::mem::take(total), counts);
    }

    fn pending(&self) -> MutexGuard<'_, BTreeMap<String, DiscardedReports>> {
        self.pending.lock().expect("no panic happens under this lock")
    }
}

impl Context {
    /// The cluster-wide totals of one release.
    pub(super) fn discards_of(&self, release: &Release) -> DiscardedReports {
        self.stored_discards(&key(release.product.as_str(), release.id.as_str())).1
    }

    /// The cluster-wide totals that grew recently.
    pub(crate) fn recent_discards(&self) -> Vec<DiscardedReports> {
        let since_ms = self.platform.clock.wall_ms() - DISCARDS_RECENT_MS;
        self.all_discards().into_iter().filter(|total| total.last_at_ms >= since_ms).collect()
    }

    fn all_discards(&self) -> Vec<DiscardedReports> {
        let registers = self.records.registers();
        registers.beginning(KEY_PREFIX).filter_map(|(_, value)| DiscardedReports::decode(value.clone()).ok()).collect()
    }

    /// Revision and content of a register.
    fn stored_discards(&self, key: &str) -> (u64, DiscardedReports) {
        let (revision, value) = self.records.look_at_registers(|registers| registers.get(key));
        (revision, DiscardedReports::decode(value).unwrap_or_default())
    }

    /// Adds the pending counts to their registers. Counts that lose a race or find no leader stay pending.
    async fn flush_discards(&self) {
        let pending = std::mem::take(&mut *self.discards.pending());
        for (key, counts) in pending {
            let (expected_revision, stored) = self.stored_discards(&key);
            let value = sum(stored, counts.clone()).encode_to_vec().into();
            if self.write_register(RegisterWrite { key, expected_revision, value }).await != Ok(true) {
                self.discards.add(counts);
            }
        }
    }

    /// Deletes the totals of deleted products and releases. Only the leader does, because its catalog does not lag.
    async fn prune_discards(&self) {
        if !self.handle().is_ok_and(|handle| handle.leadership().borrow().is_here) || !self.knows_catalog() {
            return;
        }
        for total in self.all_discards() {
            if is_orphan(&total, self.snapshots.load().state.catalog()) {
                let key = key(&total.product, &total.release);
                let write = RegisterWrite { expected_revision: self.stored_discards(&key).0, key, ..RegisterWrite::default() };
                // The next interval retries.
                let _is_deleted = self.write_register(write).await == Ok(true);
            }
        }
    }
}

/// Replicates this node's counts until the node is gone.
pub(crate) async fn replicate_discards(context: Weak<Context>) {
    loop {
        tokio::time::sleep(DISCARDS_FLUSH_INTERVAL).await;
        let Some(context) = context.upgrade() else { return };
        context.flush_discards().await;
        context.prune_discards().await;
    }
}

fn key(product: &str, release: &str) -> String {
    format!("{KEY_PREFIX}{product}/{release}")
}

fn zero(product: &str, release: Option<&ReleaseId>, device: &str, now: Timestamp) -> DiscardedReports {
    DiscardedReports {
        product: product.to_owned(),
        release: release.map(ToString::to_string).unwrap_or_default(),
        last_device: device.to_owned(),
        last_at_ms: now.as_millis(),
        ..DiscardedReports::default()
    }
}

fn sum(a: DiscardedReports, b: DiscardedReports) -> DiscardedReports {
    DiscardedReports {
        unauthenticated: a.unauthenticated + b.unauthenticated,
        decommissioned: a.decommissioned + b.decommissioned,
        unauthenticated_checks: a.unauthenticated_checks + b.unauthenticated_checks,
        ..std::cmp::max_by_key(a, b, |counts| counts.last_at_ms)
    }
}

fn is_orphan(total: &DiscardedReports, catalog: &Catalog) -> bool {
    let has_release = total.release.is_empty() || catalog.releases().get(total.release.as_str()).is_some();
    !has_release || catalog.products().get(total.product.as_str()).is_none()
}
