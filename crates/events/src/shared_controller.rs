//! The leader's one [`Controller`], shared by the control loop and by progress requests.

use std::sync::Arc;

use tidegate_controller::{Controller, Health};
use tidegate_machine::State;
use tidegate_model::Timestamp;
use tidegate_replica::Result;
use tokio::sync::Mutex;

use crate::events::Events;

/// The locks are fair, and a request that waits for one occupies no thread.
#[derive(Default)]
pub(crate) struct SharedController {
    controller: Arc<Mutex<Controller>>,
    /// Progress requests queue here first, so that the control loop waits for at most one of them.
    pub(crate) readers: Mutex<()>,
}

impl SharedController {
    /// Drops the counters, which hold on to old versions of the evidence.
    pub(crate) async fn reset(&self) {
        *self.controller.lock().await = Controller::default();
    }
}

impl Events {
    /// Runs `work` on the blocking pool. Its inputs are read under the lock, so the controller never gets older ones than before.
    pub(crate) async fn with_controller<T: Send + 'static>(
        self: &Arc<Self>,
        name: &'static str,
        work: impl FnOnce(&mut Controller, &State, &Health, Timestamp) -> T + Send + 'static,
    ) -> Result<T> {
        let (service, mut shared) = (Arc::clone(self), Arc::clone(&self.controller.controller).lock_owned().await);
        let run = move || {
            let published = service.replica.published()?;
            // Taken out, so that a panic leaves a new controller and not a half-updated one.
            let mut controller = std::mem::take(&mut *shared);
            let result = work(&mut controller, &published.state, &service.evidence(), service.replica.now());
            if service.replica.is_leader() {
                *shared = controller;
            }
            Ok(result)
        };
        self.replica.blocking(name, run).await?
    }
}
