//! Counts the reports that this node discards, until `discards` replicates the counts.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use tidegate_gateway::admission::{Discard, Unproven};
use tidegate_model::{ReleaseId, Timestamp};
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::edge::v1::Sighting;
use tidegate_proto::storage::v1::DiscardedReports;

pub(crate) const KEY_PREFIX: &str = "discarded/";
/// See `unverified_use`.
pub(crate) const USE_PREFIX: &str = "unverified/";
/// See `clones`.
pub(crate) const CLONE_PREFIX: &str = "cloned/";

type Labels = [(&'static str, &'static str); 2];
const UNAUTHENTICATED_EVENT: Labels = [("kind", "event"), ("reason", "unauthenticated")];
const DECOMMISSIONED_EVENT: Labels = [("kind", "event"), ("reason", "decommissioned")];
const UNKNOWN_EVENT: Labels = [("kind", "event"), ("reason", "unknown_device")];
const UNAUTHENTICATED_CHECK: Labels = [("kind", "check"), ("reason", "unauthenticated")];

/// The reports that this node discarded.
#[derive(Default)]
pub(crate) struct Discards {
    /// Counts that are not replicated yet, by register key.
    pending: Mutex<BTreeMap<String, DiscardedReports>>,
    metric: Family<Labels, Counter>,
    unproven: Counter,
    pub(crate) boots: crate::boot_watches::BootWatches,
}

impl Discards {
    /// Registers the metric. Its series start at zero, so that `increase` sees the first discard.
    pub(crate) fn register(&self, registry: &mut Registry) {
        for labels in [UNAUTHENTICATED_EVENT, DECOMMISSIONED_EVENT, UNKNOWN_EVENT, UNAUTHENTICATED_CHECK] {
            self.metric.get_or_create(&labels).inc_by(0);
        }
        registry.register(
            "tidegate_reports_unproven",
            "Device reports without a valid credential, in the mode observe",
            self.unproven.clone(),
        );
        registry.register("tidegate_reports_discarded", "Device reports not admitted as evidence", self.metric.clone());
    }

    pub(crate) fn count_event(&self, event: &InstallEvent, release: Option<&ReleaseId>, reason: Discard, now: Timestamp) {
        let mut counts = zero(&event.product, release, &event.device, now);
        let (count, labels) = match reason {
            Discard::Unauthenticated(cause) => {
                counts.last_cause = describe(cause);
                (&mut counts.unauthenticated, UNAUTHENTICATED_EVENT)
            }
            Discard::Decommissioned => (&mut counts.decommissioned, DECOMMISSIONED_EVENT),
            // Its device or product was deleted during the request, so there may be no register for it.
            Discard::UnknownDevice => {
                self.metric.get_or_create(&UNKNOWN_EVENT).inc();
                return;
            }
        };
        *count = 1;
        self.metric.get_or_create(&labels).inc();
        self.add(counts);
    }

    pub(crate) fn count_check(&self, sighting: &Sighting, cause: Unproven, now: Timestamp) {
        self.metric.get_or_create(&UNAUTHENTICATED_CHECK).inc();
        self.add(DiscardedReports {
            unauthenticated_checks: 1,
            last_cause: describe(cause),
            ..zero(&sighting.product, None, &sighting.device, now)
        });
    }

    /// Counts reports that were admitted only because their product does not enforce device identity yet: product, device and cause.
    pub(crate) fn count_unproven(&self, reports: Vec<(String, String, Unproven)>, now: Timestamp) {
        for (product, device, cause) in reports {
            self.unproven.inc();
            self.add(DiscardedReports { unproven: 1, last_cause: describe(cause), ..zero(&product, None, &device, now) });
        }
    }

    fn add(&self, counts: DiscardedReports) {
        self.add_to(key(&counts.product, &counts.release), counts);
    }

    pub(crate) fn add_to(&self, key: String, counts: DiscardedReports) {
        let mut pending = self.pending();
        let total = pending.entry(key).or_default();
        *total = sum(std::mem::take(total), counts);
    }

    pub(crate) fn pending(&self) -> MutexGuard<'_, BTreeMap<String, DiscardedReports>> {
        self.pending.lock().expect("no panic happens under this lock")
    }
}

pub(crate) fn key(product: &str, release: &str) -> String {
    format!("{KEY_PREFIX}{product}/{release}")
}

/// Empty if there was no credential to find fault with.
fn describe(cause: Unproven) -> String {
    if matches!(cause, Unproven::Missing | Unproven::Private) { String::new() } else { cause.to_string() }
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

pub(crate) fn sum(a: DiscardedReports, b: DiscardedReports) -> DiscardedReports {
    DiscardedReports {
        unauthenticated: a.unauthenticated + b.unauthenticated,
        unproven: a.unproven + b.unproven,
        decommissioned: a.decommissioned + b.decommissioned,
        unauthenticated_checks: a.unauthenticated_checks + b.unauthenticated_checks,
        ..std::cmp::max_by_key(a, b, |counts| counts.last_at_ms)
    }
}
