//! This node's proofs that device reports are recorded and judged. `monitoring` renews them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidegate_gateway::MonitoringProof;
use tidegate_platform::{BootTime, Clock};

pub(crate) struct Monitor {
    pub(crate) recording: MonitoringProof,
    pub(crate) judging: MonitoringProof,
    /// The older of the two, which checks read.
    pub(crate) combined: MonitoringProof,
    pub(crate) controller: ControllerLiveness,
}

/// When this node's controller last had no verdict left to write.
pub(crate) struct ControllerLiveness {
    clock: Arc<dyn Clock>,
    judged: MonitoringProof,
    is_idle: AtomicBool,
}

/// Ends the idle state when the control loop wakes, is canceled or panics.
struct IdleGuard<'a>(&'a ControllerLiveness);

impl Monitor {
    pub(crate) fn new(clock: &Arc<dyn Clock>) -> Self {
        let proof = || MonitoringProof::new(Arc::clone(clock));
        let controller = ControllerLiveness { clock: Arc::clone(clock), judged: proof(), is_idle: AtomicBool::new(false) };
        Self { recording: proof(), judging: proof(), combined: proof(), controller }
    }
}

impl ControllerLiveness {
    /// Records that all verdicts of the evaluation that began at `began_at` are written.
    pub(crate) fn record_judged(&self, began_at: BootTime) {
        self.judged.renew(began_at, Duration::ZERO);
    }

    /// Counts as up to date until the future is dropped. Poll it only while no input is pending. Never returns.
    pub(crate) async fn idle(&self) {
        let _guard = IdleGuard(self);
        self.is_idle.store(true, Ordering::Release);
        std::future::pending().await
    }

    pub(crate) fn age(&self) -> Option<Duration> {
        if self.is_idle.load(Ordering::Acquire) { Some(Duration::ZERO) } else { self.judged.age() }
    }
}

impl Drop for IdleGuard<'_> {
    fn drop(&mut self) {
        self.0.record_judged(self.0.clock.boot());
        self.0.is_idle.store(false, Ordering::Release);
    }
}
