//! Limits concurrent backups, and remembers the last one.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use tokio::sync::Semaphore;

use crate::limits::BACKUPS_MAX;

/// The backups that one node sends.
pub struct Backups {
    pub(crate) slots: Arc<Semaphore>,
    pub(crate) last_sent_ms: AtomicI64,
}

impl Default for Backups {
    fn default() -> Self {
        Self { slots: Arc::new(Semaphore::new(BACKUPS_MAX)), last_sent_ms: AtomicI64::new(0) }
    }
}

impl Backups {
    /// When this process last sent a complete backup, in Unix milliseconds.
    #[must_use]
    pub fn last_sent_ms(&self) -> Option<i64> {
        Some(self.last_sent_ms.load(Ordering::Relaxed)).filter(|at| *at > 0)
    }
}
