//! Tracks open connections, and closes them on idle timeout or drain.
//!
//! A check takes microseconds, so a timer per request or a channel poll per wakeup would be too costly. Instead one task sweeps
//! all connections twice a second and wakes those that must close.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Context;

use futures_util::task::AtomicWaker;

use crate::limits::{DOWNLOAD_STALL_MAX, HEAD_WAIT_MAX, SEATS_LOOK};

/// What a connection must do. It only ever escalates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(crate) enum Order {
    Serve = 0,
    /// Finish running requests, then close.
    Drain = 1,
    /// Close immediately.
    Cut = 2,
}

/// Looks after which an idle connection has been idle for [`HEAD_WAIT_MAX`], whenever within the first of them it began.
fn looks_max() -> u64 {
    u64::try_from(HEAD_WAIT_MAX.as_millis() / SEATS_LOOK.as_millis()).unwrap_or(u64::MAX).saturating_add(1)
}

/// The same for a connection whose client takes nothing of a file.
fn stalled_looks_max() -> u64 {
    u64::try_from(DOWNLOAD_STALL_MAX.as_millis() / SEATS_LOOK.as_millis()).unwrap_or(u64::MAX).saturating_add(1)
}

/// All open connections.
#[derive(Default)]
pub(crate) struct ConnectionTracker {
    /// The number of sweeps, which is this module's clock.
    looks: Arc<AtomicU64>,
    connections: Mutex<Connections>,
}

#[derive(Default)]
struct Connections {
    next: u64,
    tracker: BTreeMap<u64, Arc<State>>,
}

/// Shared between a connection and the sweeper.
struct State {
    looks: Arc<AtomicU64>,
    order: AtomicU8,
    waker: AtomicWaker,
    /// The tick of the last activity.
    active_at: AtomicU64,
    /// Requests in flight.
    running: AtomicUsize,
    /// Downloads among them.
    sending: AtomicUsize,
    /// HTTP/2 detects dead connections with pings, so it has no idle timeout.
    is_kept_by_protocol: AtomicBool,
}

impl ConnectionTracker {
    /// Tracks a connection until the result is dropped.
    pub(crate) fn enter(self: &Arc<Self>) -> TrackedConnection {
        let state = Arc::new(State {
            looks: Arc::clone(&self.looks),
            order: AtomicU8::new(Order::Serve as u8),
            waker: AtomicWaker::new(),
            active_at: AtomicU64::new(self.looks.load(Ordering::Relaxed)),
            running: AtomicUsize::new(0),
            sending: AtomicUsize::new(0),
            is_kept_by_protocol: AtomicBool::new(false),
        });
        let mut connections = self.lock();
        let number = connections.next;
        connections.next += 1;
        connections.tracker.insert(number, Arc::clone(&state));
        TrackedConnection { tracker: Arc::clone(self), number, state }
    }

    /// Advances the clock and closes idle or stalled connections.
    pub(crate) fn look(&self) {
        let now = self.looks.fetch_add(1, Ordering::Relaxed) + 1;
        for state in self.lock().tracker.values() {
            let is_idle = state.running.load(Ordering::Acquire) == 0 && !state.is_kept_by_protocol.load(Ordering::Acquire);
            let sending = state.sending.load(Ordering::Acquire);
            let is_sending = sending > 0 && sending == state.running.load(Ordering::Acquire);
            let quiet = now.saturating_sub(state.active_at.load(Ordering::Relaxed));
            if is_idle && quiet >= looks_max() || is_sending && quiet >= stalled_looks_max() {
                state.tell(Order::Cut);
            }
        }
    }

    /// Signals all open connections.
    pub(crate) fn tell(&self, order: Order) {
        self.lock().tracker.values().for_each(|state| state.tell(order));
    }

    fn lock(&self) -> MutexGuard<'_, Connections> {
        self.connections.lock().expect("no panic happens under this lock")
    }
}

impl State {
    fn tell(&self, order: Order) {
        if self.order.fetch_max(order as u8, Ordering::AcqRel) < order as u8 {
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
    pub(crate) fn order(&self, cx: &Context<'_>) -> Order {
        self.state.waker.register(cx.waker());
        match self.state.order.load(Ordering::Acquire) {
            order if order == Order::Serve as u8 => Order::Serve,
            order if order == Order::Drain as u8 => Order::Drain,
            _ => Order::Cut,
        }
    }

    /// Counts a request as in flight until the guard is dropped.
    pub(crate) fn begin(&self) -> Busy {
        self.state.running.fetch_add(1, Ordering::AcqRel);
        Busy(Arc::clone(&self.state))
    }

    pub(crate) fn leave_to_protocol(&self) {
        self.state.is_kept_by_protocol.store(true, Ordering::Release);
    }
}

impl Drop for TrackedConnection {
    fn drop(&mut self) {
        self.tracker.lock().tracker.remove(&self.number);
    }
}

/// A request in flight.
pub(crate) struct Busy(Arc<State>);

impl Busy {
    /// Turns the request into a download, to which the stall timeout applies.
    pub(crate) fn into_sending(self) -> Sending {
        self.0.sending.fetch_add(1, Ordering::AcqRel);
        Sending(self)
    }
}

/// A download in progress.
pub(crate) struct Sending(Busy);

impl Sending {
    /// Restarts the stall timeout.
    pub(crate) fn go_on(&self) {
        let state = &self.0.0;
        state.active_at.store(state.looks.load(Ordering::Relaxed), Ordering::Relaxed);
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        self.0.0.sending.fetch_sub(1, Ordering::AcqRel);
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.active_at.store(self.0.looks.load(Ordering::Relaxed), Ordering::Relaxed);
        self.0.running.fetch_sub(1, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    fn order(tracked: &TrackedConnection) -> Order {
        tracked.order(&Context::from_waker(Waker::noop()))
    }

    #[test]
    fn only_who_is_idle_for_too_long_is_cut() {
        let tracker = Arc::new(ConnectionTracker::default());
        let (idle, busy, asking, pinged) = (tracker.enter(), tracker.enter(), tracker.enter(), tracker.enter());
        let _running = busy.begin();
        pinged.leave_to_protocol();
        for _ in 0..looks_max() - 1 {
            tracker.look();
            drop(asking.begin());
        }
        assert_eq!(order(&idle), Order::Serve);
        tracker.look();
        let orders = [&idle, &busy, &asking, &pinged].map(order);
        assert_eq!(orders, [Order::Cut, Order::Serve, Order::Serve, Order::Serve]);
    }

    #[test]
    fn a_file_is_sent_for_as_long_as_somebody_takes_it() {
        let tracker = Arc::new(ConnectionTracker::default());
        let (slow, stuck) = (tracker.enter(), tracker.enter());
        let (taken, _left) = (slow.begin().into_sending(), stuck.begin().into_sending());
        for look in 0..stalled_looks_max() {
            assert_eq!((order(&slow), order(&stuck)), (Order::Serve, Order::Serve), "look {look}");
            tracker.look();
            taken.go_on();
        }
        assert_eq!((order(&slow), order(&stuck)), (Order::Serve, Order::Cut));
    }

    #[test]
    fn orders_go_to_those_who_are_there_and_only_get_sterner() {
        let tracker = Arc::new(ConnectionTracker::default());
        let (here, gone) = (tracker.enter(), tracker.enter());
        drop(gone);
        tracker.tell(Order::Cut);
        tracker.tell(Order::Drain);
        assert_eq!((order(&here), order(&tracker.enter())), (Order::Cut, Order::Serve));
    }
}
