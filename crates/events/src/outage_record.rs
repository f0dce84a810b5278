//! When this node last saw the event log take reports. `outages` keeps it up to date.

use std::sync::{Mutex, MutexGuard};

use tidegate_controller::Outage;
use tidegate_model::Timestamp;
use tidegate_platform::BootTime;

/// What this node has observed since it started.
pub(crate) struct Outages {
    pub(crate) started_at: Timestamp,
    observed: Mutex<Observed>,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Observed {
    /// When reports were last proven to be recorded and judged.
    pub(crate) available_at: Option<BootTime>,
    pub(crate) ended: Option<Outage>,
}

impl Outages {
    pub(crate) fn new(started_at: Timestamp) -> Self {
        Self { started_at, observed: Mutex::default() }
    }

    pub(crate) fn observed(&self) -> MutexGuard<'_, Observed> {
        self.observed.lock().expect("no panic happens under this lock")
    }
}
