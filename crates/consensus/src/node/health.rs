//! The fault, shutdown and leadership state of a node.

use tokio::sync::watch;

use crate::fault::Fault;
use crate::status::Leadership;

/// Shared by everything that can fail.
#[derive(Default)]
pub(crate) struct Health {
    fault: watch::Sender<Option<Fault>>,
    stop: watch::Sender<bool>,
    pub(super) leadership: watch::Sender<Leadership>,
}

impl Health {
    /// Reports a fault; the first one counts, and is logged here, once.
    pub(crate) fn fail(&self, fault: Fault) {
        self.fault.send_if_modified(|known| {
            if known.is_some() || *self.stop.borrow() {
                return false;
            }
            tracing::error!(%fault, "fatal consensus error");
            *known = Some(fault);
            true
        });
    }

    /// Waits for the first fault.
    pub(crate) async fn failed(&self) -> Fault {
        let mut faults = self.fault.subscribe();
        faults.wait_for(Option::is_some).await.ok().and_then(|fault| fault.clone()).unwrap_or(Fault::Panicked)
    }

    /// Signals all tasks to stop.
    pub(crate) fn stop(&self) {
        self.stop.send_replace(true);
    }

    pub(crate) fn stopping(&self) -> watch::Receiver<bool> {
        self.stop.subscribe()
    }

    pub(crate) fn is_stopped(&self) -> bool {
        *self.stop.borrow() || self.fault.borrow().is_some()
    }
}
