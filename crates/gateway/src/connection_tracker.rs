//! Tracks open connections, and closes them on idle timeout or drain.
//!
//! A check takes microseconds, so a timer per request or a channel poll per wakeup would be too costly. Instead one task sweeps
//! all connections twice a second and wakes those that must close.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Context;

use futures_util::task::AtomicWaker;

use crate::limits::{DOWNLOAD_STALL_TIMEOUT, IDLE_TIMEOUT, SWEEP_INTERVAL};

/// What a connection must do. It only ever escalates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(crate) enum Directive {
    Serve = 0,
    /// Finish running requests, then close.
    Drain = 1,
    /// Close immediately.
    Close = 2,
}

/// The timeouts in sweeps, plus one for the partial interval in which the last activity fell.
const IDLE_TICKS: u64 = (IDLE_TIMEOUT.as_millis() / SWEEP_INTERVAL.as_millis()) as u64 + 1;
const STALL_TICKS: u64 = (DOWNLOAD_STALL_TIMEOUT.as_millis() / SWEEP_INTERVAL.as_millis()) as u64 + 1;

/// All open connections.
#[derive(Default)]
pub(crate) struct ConnectionTracker {
    /// The number of sweeps, which is this module's clock.
    ticks: Arc<AtomicU64>,
    connections: Mutex<Connections>,
}

#[derive(Default)]
struct Connections {
    next: u64,
    tracker: BTreeMap<u64, Arc<State>>,
}

/// Shared between a connection and the sweeper.
struct State {
    ticks: Arc<AtomicU64>,
    directive: AtomicU8,
    waker: AtomicWaker,
    /// The tick of the last activity.
    active_at: AtomicU64,
    /// Requests in flight.
    running: AtomicUsize,
    /// Downloads among them.
    sending: AtomicUsize,
    /// HTTP/2 detects dead connections with pings, so it has no idle timeout.
    has_keepalive: AtomicBool,
}

impl ConnectionTracker {
    /// Tracks a connection until the result is dropped.
    pub(crate) fn track(self: &Arc<Self>) -> TrackedConnection {
        let state = Arc::new(State {
            ticks: Arc::clone(&self.ticks),
            directive: AtomicU8::new(Directive::Serve as u8),
            waker: AtomicWaker::new(),
            active_at: AtomicU64::new(self.ticks.load(Ordering::Relaxed)),
            running: AtomicUsize::new(0),
            sending: AtomicUsize::new(0),
            has_keepalive: AtomicBool::new(false),
        });
        let mut connections = self.lock();
        let number = connections.next;
        connections.next += 1;
        connections.tracker.insert(number, Arc::clone(&state));
        TrackedConnection { tracker: Arc::clone(self), number, state }
    }

    /// Advances the clock and closes idle or stalled connections.
    pub(crate) fn sweep(&self) {
        let now = self.ticks.fetch_add(1, Ordering::Relaxed) + 1;
        for state in self.lock().tracker.values() {
            let is_idle = state.running.load(Ordering::Acquire) == 0 && !state.has_keepalive.load(Ordering::Acquire);
            let sending = state.sending.load(Ordering::Acquire);
            let is_sending = sending > 0 && sending == state.running.load(Ordering::Acquire);
            let quiet = now.saturating_sub(state.active_at.load(Ordering::Relaxed));
            if is_idle && quiet >= IDLE_TICKS || is_sending && quiet >= STALL_TICKS {
                state.signal(Directive::Close);
            }
        }
    }

    /// Signals all open connections.
    pub(crate) fn signal(&self, directive: Directive) {
        self.lock().tracker.values().for_each(|state| state.signal(directive));
    }

    fn lock(&self) -> MutexGuard<'_, Connections> {
        self.connections.lock().expect("no panic happens under this lock")
    }
}

impl State {
    fn signal(&self, directive: Directive) {
        if self.directive.fetch_max(directive as u8, Ordering::AcqRel) < directive as u8 {
            self.waker.wake();
        }
    }
}

/// A connection's entry in the tracker.
pub(crate) struct TrackedConnection {
    tracker: Arc<ConnectionTracker>,
    number: u64,
    state: Arc<State>,
}

impl TrackedConnection {
    /// The current directive. Wakes the task when it changes.
    pub(crate) fn directive(&self, cx: &Context<'_>) -> Directive {
        self.state.waker.register(cx.waker());
        match self.state.directive.load(Ordering::Acquire) {
            directive if directive == Directive::Serve as u8 => Directive::Serve,
            directive if directive == Directive::Drain as u8 => Directive::Drain,
            _ => Directive::Close,
        }
    }

    /// Counts a request as in flight until the guard is dropped.
    pub(crate) fn begin(&self) -> RequestGuard {
        self.state.running.fetch_add(1, Ordering::AcqRel);
        RequestGuard(Arc::clone(&self.state))
    }

    pub(crate) fn disable_idle_timeout(&self) {
        self.state.has_keepalive.store(true, Ordering::Release);
    }
}

impl Drop for TrackedConnection {
    fn drop(&mut self) {
        self.tracker.lock().tracker.remove(&self.number);
    }
}

/// A request in flight.
pub(crate) struct RequestGuard(Arc<State>);

impl RequestGuard {
    /// Turns the request into a download, to which the stall timeout applies.
    pub(crate) fn into_download(self) -> DownloadGuard {
        self.0.sending.fetch_add(1, Ordering::AcqRel);
        DownloadGuard { request: self }
    }
}

/// A download in progress.
pub(crate) struct DownloadGuard {
    request: RequestGuard,
}

impl DownloadGuard {
    /// Restarts the stall timeout.
    pub(crate) fn record_progress(&self) {
        let state = &self.request.0;
        state.active_at.store(state.ticks.load(Ordering::Relaxed), Ordering::Relaxed);
    }
}

impl Drop for DownloadGuard {
    fn drop(&mut self) {
        self.request.0.sending.fetch_sub(1, Ordering::AcqRel);
    }
}

impl Drop for RequestGuard {
    fn drop(&mut self) {
        self.0.active_at.store(self.0.ticks.load(Ordering::Relaxed), Ordering::Relaxed);
        self.0.running.fetch_sub(1, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    fn directive(tracked: &TrackedConnection) -> Directive {
        tracked.directive(&Context::from_waker(Waker::noop()))
    }

    #[test]
    fn only_idle_connections_time_out() {
        let tracker = Arc::new(ConnectionTracker::default());
        let (idle, guard, active, pinged) = (tracker.track(), tracker.track(), tracker.track(), tracker.track());
        let _running = guard.begin();
        pinged.disable_idle_timeout();
        for _ in 0..IDLE_TICKS - 1 {
            tracker.sweep();
            drop(active.begin());
        }
        assert_eq!(directive(&idle), Directive::Serve);
        tracker.sweep();
        let directives = [&idle, &guard, &active, &pinged].map(directive);
        assert_eq!(directives, [Directive::Close, Directive::Serve, Directive::Serve, Directive::Serve]);
    }

    #[test]
    fn only_stalled_downloads_time_out() {
        let tracker = Arc::new(ConnectionTracker::default());
        let (slow, stuck) = (tracker.track(), tracker.track());
        let (taken, _left) = (slow.begin().into_download(), stuck.begin().into_download());
        for sweep in 0..STALL_TICKS {
            assert_eq!((directive(&slow), directive(&stuck)), (Directive::Serve, Directive::Serve), "look {sweep}");
            tracker.sweep();
            taken.record_progress();
        }
        assert_eq!((directive(&slow), directive(&stuck)), (Directive::Serve, Directive::Close));
    }

    #[test]
    fn directives_reach_open_connections_and_only_escalate() {
        let tracker = Arc::new(ConnectionTracker::default());
        let (here, gone) = (tracker.track(), tracker.track());
        drop(gone);
        tracker.signal(Directive::Close);
        tracker.signal(Directive::Drain);
        assert_eq!((directive(&here), directive(&tracker.track())), (Directive::Close, Directive::Serve));
    }
}
