//! The time at which device reports were last known to be recorded or judged. Nodes and edges renew it with probes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tidegate_platform::{BootTime, Clock};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::limits::FIRST_PROOF_WAIT;

/// A proof that ages unless it is renewed, so every failure ends it, including one of the task that renews it. Reads take no lock.
pub struct MonitoringProof {
    clock: Arc<dyn Clock>,
    /// Boot time in microseconds; 0 before the first proof.
    as_of_us: AtomicU64,
    exists: watch::Sender<bool>,
    expected_by: Instant,
}

impl MonitoringProof {
    /// Nothing is proven yet.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            as_of_us: AtomicU64::new(0),
            exists: watch::Sender::new(false),
            expected_by: Instant::now() + FIRST_PROOF_WAIT,
        }
    }

    /// Records the response to a probe that was sent at `sent_at`, from a source whose own proof was `age` old.
    pub fn renew(&self, sent_at: BootTime, age: Duration) {
        // An age that reaches back before boot proves nothing.
        let as_of_us = u64::try_from(sent_at.0.saturating_sub(age).as_micros()).unwrap_or(0);
        if as_of_us > 0 && self.as_of_us.fetch_max(as_of_us, Ordering::AcqRel) == 0 {
            self.exists.send_replace(true);
        }
    }

    /// The time that is proven.
    #[must_use]
    pub fn as_of(&self) -> Option<BootTime> {
        let as_of_us = self.as_of_us.load(Ordering::Acquire);
        (as_of_us > 0).then(|| BootTime(Duration::from_micros(as_of_us)))
    }

    /// The time since then.
    #[must_use]
    pub fn age(&self) -> Option<Duration> {
        self.as_of().map(|as_of| self.clock.boot().since(as_of))
    }

    /// Whether the process has just started, and has no proof yet.
    #[must_use]
    pub fn is_pending(&self) -> bool {
        self.as_of().is_none() && Instant::now() < self.expected_by
    }

    /// Waits while it [is pending](Self::is_pending).
    pub async fn settled(&self) {
        let _exists = timeout_at(self.expected_by, self.exists.subscribe().wait_for(|exists| *exists)).await.is_ok();
    }
}
