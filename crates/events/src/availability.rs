//! Whether this node's fleet state may be used. It may not while the event log loads, or after it has failed.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use tidegate_consensus::{Handle, Loading, Slot};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::limits::LOADING_GRACE;

/// The phase of the event log on this node, and the slot behind its handle.
///
/// Invariant: the slot is filled exactly in the phases `CatchingUp` and `Loaded`. Both change under the lock of the channel.
pub(crate) struct Availability {
    phase: watch::Sender<Phase>,
    slot: Slot,
    /// Until then, requests wait for the first load.
    grace_ends_at: Instant,
    faults: AtomicU64,
}

pub(crate) enum Phase {
    /// It reads its snapshot and log, and takes no part in its group.
    Loading(Arc<Loading>),
    /// It runs, and fetches what it has missed.
    CatchingUp,
    Loaded,
    /// It is stopped, for this reason.
    Failed(String),
}

/// The first fault of one run of the event log. Readers may outlive the run, and must not stop the next one.
#[derive(Default)]
pub(crate) struct RunFault {
    reason: OnceLock<String>,
    availability: Weak<Availability>,
}

impl Availability {
    pub(crate) fn new(slot: Slot) -> Arc<Self> {
        let phase = watch::Sender::new(Phase::Loading(Arc::default()));
        Arc::new(Self { phase, slot, grace_ends_at: Instant::now() + LOADING_GRACE, faults: AtomicU64::new(0) })
    }

    /// Begins a run. The previous one, if any, must have failed.
    pub(crate) fn begin_run(self: &Arc<Self>, loading: Arc<Loading>) -> Arc<RunFault> {
        self.phase.send_replace(Phase::Loading(loading));
        Arc::new(RunFault { reason: OnceLock::new(), availability: Arc::downgrade(self) })
    }

    /// Lets the handle reach the started group, unless the run has failed.
    pub(crate) fn attach(&self, log: Handle) {
        self.phase.send_modify(|phase| {
            if matches!(phase, Phase::Loading(_)) {
                self.slot.fill(log);
                *phase = Phase::CatchingUp;
            }
        });
    }

    /// Makes the fleet state usable, unless the run has failed.
    pub(crate) fn open(&self) {
        self.phase.send_modify(|phase| {
            if matches!(phase, Phase::CatchingUp) {
                *phase = Phase::Loaded;
            }
        });
    }

    pub(crate) fn is_loaded(&self) -> bool {
        matches!(*self.phase.borrow(), Phase::Loaded)
    }

    /// Why the fleet state cannot be used.
    pub(crate) fn reason(&self) -> Option<String> {
        match &*self.phase.borrow() {
            Phase::Loading(loading) => Some(format!("fleet state is loading ({}%)", loading.percent())),
            Phase::CatchingUp => Some("fleet state is loading (catching up with the other nodes)".to_owned()),
            Phase::Loaded => None,
            Phase::Failed(reason) => Some(format!("fleet state has failed and will be reloaded: {reason}")),
        }
    }

    pub(crate) async fn loaded(&self) {
        // `self` has the sender, so the wait cannot fail.
        let _is_open = self.subscribe().wait_for(|phase| matches!(phase, Phase::Loaded)).await.is_ok();
    }

    /// Waits for the first load, until the grace period ends.
    pub(crate) async fn settled(&self) {
        if self.is_in_grace() {
            let _is_loaded = timeout_at(self.grace_ends_at, self.loaded()).await.is_ok();
        }
    }

    /// Whether the node has just started, without a fault.
    pub(crate) fn is_in_grace(&self) -> bool {
        self.faults() == 0 && Instant::now() < self.grace_ends_at
    }

    /// Waits for a fault, and returns its reason.
    pub(crate) async fn failed(&self) -> String {
        let mut phase = self.subscribe();
        loop {
            if let Phase::Failed(reason) = &*phase.borrow_and_update() {
                return reason.clone();
            }
            phase.changed().await.expect("`self` has the sender");
        }
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Phase> {
        self.phase.subscribe()
    }

    pub(crate) fn faults(&self) -> u64 {
        self.faults.load(Ordering::Relaxed)
    }
}

impl RunFault {
    /// Ends the run. On return the handle refuses calls, so nothing that is computed from a failed read can be proposed.
    pub(crate) fn raise(&self, reason: String) {
        self.reason.get_or_init(|| {
            if let Some(availability) = self.availability.upgrade() {
                availability.faults.fetch_add(1, Ordering::Relaxed);
                availability.phase.send_modify(|phase| {
                    availability.slot.clear();
                    *phase = Phase::Failed(reason.clone());
                });
            }
            reason
        });
    }

    pub(crate) fn is_raised(&self) -> bool {
        self.reason.get().is_some()
    }
}
