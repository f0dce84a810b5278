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

    pub(crate) fn faults(&self) -> watch::Receiver<Option<Fault>> {
        self.fault.subscribe()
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

    pub(crate) fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.subscribe()
    }
}
