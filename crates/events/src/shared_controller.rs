//! The leader's one [`Controller`], shared by the control loop and by progress requests.

use std::sync::Arc;

use tidegate_controller::Controller;
use tokio::sync::{Mutex, Notify, OwnedMutexGuard};

/// The locks are fair, and a request that waits for one occupies no thread.
#[derive(Default)]
pub(crate) struct SharedController {
    controller: Arc<Mutex<Controller>>,
    /// Progress requests queue here first, so that the control loop waits for at most one of them.
    pub(crate) readers: Mutex<()>,
    /// Progress requests that need a long scan take turns, so that they use one core and do not crowd the queue of `readers`.
    scanners: Arc<Mutex<()>>,
    /// Wakes the control loop for the result of a query.
    pub(crate) query_results: Notify,
}

impl SharedController {
    pub(crate) async fn lock(&self) -> OwnedMutexGuard<Controller> {
        Arc::clone(&self.controller).lock_owned().await
    }

    pub(crate) async fn scanner_turn(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.scanners).lock_owned().await
    }

    /// Whether the counters of a rollout are incomplete.
    pub(crate) async fn is_scanning(&self) -> bool {
        self.controller.lock().await.scanning().next().is_some()
    }

    /// Drops the counters, which hold on to old versions of the evidence.
    pub(crate) async fn reset(&self) {
        *self.controller.lock().await = Controller::default();
    }
}
