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

    /// Runs a call of openraft; `None` once there is a fault.
    ///
    /// The first call that finds openraft's core stopped waits for its task. If that call is canceled, all later ones panic. A fault is
    /// reported before the core stops, so a guarded call gets neither role.
    pub(crate) async fn unless_failed<T>(&self, call: impl Future<Output = T>) -> Option<T> {
        let mut faults = self.faults();
        tokio::select! {
            biased;
            () = async { drop(faults.wait_for(Option::is_some).await) } => None,
            result = call => Some(result),
        }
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

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test]
    async fn a_fault_ends_pending_calls_and_prevents_new_ones() {
        let health = Health::default();
        assert_eq!(health.unless_failed(ready(1)).await, Some(1));
        let fail = async { health.fail(Fault::DiskStalled { stalled_ms: 1 }) };
        assert_eq!(tokio::join!(health.unless_failed(pending::<u8>()), fail).0, None);
        assert_eq!(health.unless_failed(ready(1)).await, None);
    }
}
