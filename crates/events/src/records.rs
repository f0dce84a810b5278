//! This node's evidence, shared by ingestion, readers and the controller loop.

use std::sync::{Mutex, MutexGuard};

use tidegate_controller::{Event, Health, IngestResult};
use tidegate_model::{BundleId, Catalog, CatalogChange, DeviceKey, ProductId, Timestamp};
use tidegate_proto::peer::v1 as wire;
use tidegate_proto::storage::v1::WebhookState;
use tokio::sync::Notify;

use crate::convert::TimedSighting;
use crate::registers::Registers;

/// The delivery state of each webhook, by its id.
pub(crate) type WebhookStates = imbl::OrdMap<String, WebhookState>;

/// Evidence, registers and webhook states.
#[derive(Default)]
pub struct Records {
    /// In-memory evidence, used until the cluster has an event log.
    in_memory: Mutex<Health>,
    /// The evidence of the event log. It is copy-on-write, so holding a clone makes applying slower.
    replicated: Mutex<Health>,
    registers: Mutex<Registers>,
    webhooks: Mutex<WebhookStates>,
    /// The greatest time at which an applied entry was proposed.
    log_time_ms: Mutex<i64>,
    changed: Notify,
}

impl Records {
    /// How far a webhook's messages were delivered.
    #[must_use]
    pub fn webhook_state(&self, id: &str) -> Option<WebhookState> {
        self.webhooks().get(id).cloned()
    }

    pub(crate) fn webhooks(&self) -> MutexGuard<'_, WebhookStates> {
        lock(&self.webhooks)
    }

    /// Hold this lock while changing or copying the event log's state, so that a copy never has half of an entry.
    pub(crate) fn log_time_ms(&self) -> MutexGuard<'_, i64> {
        lock(&self.log_time_ms)
    }

    /// A cheap clone of the in-memory evidence.
    #[must_use]
    pub(crate) fn in_memory(&self) -> Health {
        lock(&self.in_memory).clone()
    }

    /// A cheap clone of the event log's evidence.
    #[must_use]
    pub fn replicated(&self) -> Health {
        lock(&self.replicated).clone()
    }

    /// Changes the event log's evidence, atomically for readers.
    pub(crate) fn change_replicated<T>(&self, change: impl FnOnce(&mut Health) -> T) -> T {
        change(&mut lock(&self.replicated))
    }

    /// A cheap clone of the registers.
    #[must_use]
    pub fn registers(&self) -> Registers {
        lock(&self.registers).clone()
    }

    /// Reads the event log's evidence under its lock, without a clone.
    pub fn with_replicated<T>(&self, read: impl FnOnce(&Health) -> T) -> T {
        read(&lock(&self.replicated))
    }

    /// Reads the registers under their lock.
    pub fn with_registers<T>(&self, read: impl FnOnce(&Registers) -> T) -> T {
        read(&lock(&self.registers))
    }

    pub(crate) fn change_registers(&self, change: impl FnOnce(&mut Registers)) {
        change(&mut lock(&self.registers));
    }

    /// Wakes the controller loop.
    pub(crate) fn notify_changed(&self) {
        self.changed.notify_one();
    }

    /// Adds reports to the in-memory evidence.
    pub(crate) fn ingest(
        &self,
        catalog: &Catalog,
        events: &[Event],
        sightings: Vec<TimedSighting>,
        at: Timestamp,
    ) -> wire::TakenIn {
        let mut counts = wire::TakenIn::default();
        {
            let mut health = lock(&self.in_memory);
            for TimedSighting { mut sighting, checked_at } in sightings {
                let inferred = health.reconcile(catalog, &mut sighting, checked_at, at);
                health.record_sighting(&sighting, at);
                if let Some(event) = inferred {
                    health.ingest(catalog, &event, at);
                }
            }
            for event in events {
                match health.ingest(catalog, event, at) {
                    IngestResult::Counted => counts.accepted += 1,
                    IngestResult::Duplicate => counts.duplicates += 1,
                    IngestResult::NotAttributed => {
                        counts.accepted += 1;
                        counts.unattributed += 1;
                    }
                }
            }
        }
        self.changed.notify_one();
        counts
    }

    /// Applies catalog changes to the in-memory evidence. A registration counts as a sighting.
    pub(crate) fn learn(&self, changes: &[CatalogChange], at: Timestamp) {
        lock(&self.in_memory).apply_changes(changes, at);
    }

    /// Forgets a device's failures and local roll-back of a bundle.
    pub(crate) fn clear(&self, product: &ProductId, device: &DeviceKey, bundle: &BundleId) {
        lock(&self.in_memory).clear(product, device, bundle);
        self.changed.notify_one();
    }

    /// Resolves once the evidence has changed since the last call. Supports only one waiter.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no panic happens under this lock")
}
