//! The evidence that this node keeps, shared by whoever takes it in and the loop that acts on it.

use std::sync::{Mutex, MutexGuard};

use tidegate_controller::{Event, Health, Intake, Sighting};
use tidegate_model::{BundleId, Catalog, CatalogChange, DeviceKey, ProductId, Timestamp};
use tidegate_proto::peer::v1 as wire;
use tidegate_proto::storage::v1::WebhookState;
use tokio::sync::Notify;

use crate::registers::Registers;

/// The delivery state of each webhook, by its id.
pub(crate) type WebhookStates = imbl::OrdMap<String, WebhookState>;

/// Evidence of devices.
#[derive(Default)]
pub struct Records {
    /// What this process heard. It counts until the cluster has an event log, and lives as long as the process.
    health: Mutex<Health>,
    /// What the event log has come to here. Changed in place: what somebody looks at meanwhile has to be copied before it changes, so that
    /// nobody holds a view for longer than needed.
    replicated: Mutex<Health>,
    /// Registers of the event log.
    registers: Mutex<Registers>,
    webhooks: Mutex<WebhookStates>,
    news: Notify,
}

impl Records {
    /// How far a webhook's messages were delivered.
    #[must_use]
    pub fn webhook_state(&self, id: &str) -> Option<WebhookState> {
        self.webhooks().get(id).cloned()
    }

    pub(crate) fn webhooks(&self) -> MutexGuard<'_, WebhookStates> {
        self.webhooks.lock().expect("no panic happens under this lock")
    }

    fn health(&self) -> MutexGuard<'_, Health> {
        self.health.lock().expect("no panic happens under this lock")
    }

    /// The evidence of this process as it is now. Costs nothing.
    #[must_use]
    pub(crate) fn frozen(&self) -> Health {
        self.health().clone()
    }

    /// That of the event log. Costs nothing.
    #[must_use]
    pub fn replicated(&self) -> Health {
        self.replicated.lock().expect("no panic happens under this lock").clone()
    }

    /// Changes what the event log has come to, all at once for whoever looks at it.
    pub(crate) fn change_replicated<T>(&self, change: impl FnOnce(&mut Health) -> T) -> T {
        change(&mut self.replicated.lock().expect("no panic happens under this lock"))
    }

    /// The registers of the event log. Costs nothing.
    #[must_use]
    pub fn registers(&self) -> Registers {
        self.registers.lock().expect("no panic happens under this lock").clone()
    }

    /// Looks something up in the evidence of the event log, without holding it.
    pub fn look_at_replicated<T>(&self, look: impl FnOnce(&Health) -> T) -> T {
        look(&self.replicated.lock().expect("no panic happens under this lock"))
    }

    /// Looks something up in the registers.
    pub fn look_at_registers<T>(&self, look: impl FnOnce(&Registers) -> T) -> T {
        look(&self.registers.lock().expect("no panic happens under this lock"))
    }

    /// Changes them.
    pub(crate) fn change_registers(&self, change: impl FnOnce(&mut Registers)) {
        change(&mut self.registers.lock().expect("no panic happens under this lock"));
    }

    /// The event log has come to something else.
    pub(crate) fn tell_news(&self) {
        self.news.notify_one();
    }

    /// Takes in what devices sent, at `at`.
    pub(crate) fn take_in(&self, catalog: &Catalog, events: &[Event], sightings: &[Sighting], at: Timestamp) -> wire::TakenIn {
        let mut taken_in = wire::TakenIn::default();
        {
            let mut health = self.health();
            for sighting in sightings {
                health.sight(sighting, at);
            }
            for event in events {
                match health.take_in(catalog, event, at) {
                    Intake::Counted => taken_in.accepted += 1,
                    Intake::Duplicate => taken_in.duplicates += 1,
                    Intake::NotAttributed => {
                        taken_in.accepted += 1;
                        taken_in.unattributed += 1;
                    }
                }
            }
        }
        self.news.notify_one();
        taken_in
    }

    /// Notes what applied entries changed; a registration counts as being seen.
    pub(crate) fn learn(&self, changes: &[CatalogChange], at: Timestamp) {
        self.health().learn(changes, at);
    }

    /// Forgets a device's failures and local roll-back of a bundle.
    pub(crate) fn clear(&self, product: &ProductId, device: &DeviceKey, bundle: &BundleId) {
        self.health().clear(product, device, bundle);
        self.news.notify_one();
    }

    /// Resolves when something was taken in since the last call. For the one loop that acts on it.
    pub(crate) async fn news(&self) {
        self.news.notified().await;
    }
}
