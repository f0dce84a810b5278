//! A proven upper bound on the staleness of a replica, and the time at which it decides. Used by members and edges.
//!
//! The guarantee: when a decision was made, the replica contained every change acknowledged at least that long before. It
//! compares no clocks across machines. The replica reads its boot clock, probes an up-to-date source, and has a proof once it has
//! caught up with the response. If the source is a replica too, its staleness is added.
//!
//! To serve a check: take [`Freshness::proof`] **first**, load the snapshot, decide, and only then call [`Freshness::staleness`],
//! which reads the clocks. A stall in between overstates staleness, never understates it. Any doubt (no response yet, a clock
//! step, a source of unknown age) yields `None` or a growing age. Nothing is persisted.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use tokio::sync::{Notify, Semaphore, watch};

use crate::clock::{BootTime, Clock};
use crate::limits::{
    CLOCK_ROUND_TRIP_MAX, CLOCK_SKEW_MAX, CLOCK_STEP_MAX, FRESHNESS_FAILURE_MEMORY, FRESHNESS_TIMEOUT, FRESHNESS_WAITERS_MAX,
};

/// A snapshot loaded after this was taken contains everything acknowledged before [`as_of`](Self::as_of).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proof {
    /// Boot time just before the probe was sent, minus the source's staleness.
    pub as_of: BootTime,
    /// Wall minus boot clock at that time, in milliseconds: a later difference is a stepped clock.
    offset_ms: i64,
    /// When this copy of it was taken.
    #[cfg(feature = "testing")]
    taken_at: BootTime,
}

/// The clock readings taken before a probe was sent.
#[derive(Clone, Copy, Debug)]
pub struct ProbeStart {
    at: BootTime,
    offset_ms: i64,
    generation: u64,
}

/// The replica is too stale, or of unknown age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("snapshot age {staleness:?} must be <= {bound:?}")]
pub struct Stale {
    /// Proven age, if there is any proof.
    pub staleness: Option<Duration>,
    /// The required bound.
    pub bound: Duration,
}

/// An injected bug, to show that tests detect it.
#[cfg(feature = "testing")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Breakage {
    /// Reads the clock before the decision, so that a stall in between goes unnoticed.
    ClockReadFirst,
    /// Age is always zero.
    NeverExpires,
}

/// Tracks the staleness of one replica. Cheap to clone.
#[derive(Clone)]
pub struct Freshness {
    inner: Arc<Inner>,
}

struct Inner {
    clock: Arc<dyn Clock>,
    max_staleness: Duration,
    proof: ArcSwapOption<Proof>,
    was_proven: AtomicBool,
    /// Outlives the proof.
    reference: ArcSwapOption<Reference>,
    /// Incremented when the proof is dropped, which invalidates probes in flight. Guards `proof` writes.
    generation: Mutex<u64>,
    attempts: watch::Sender<Attempt>,
    wanted: Notify,
    waiters: Semaphore,
    dropped: AtomicU64,
    #[cfg(feature = "testing")]
    breakage: Option<Breakage>,
}

/// The cluster's wall time and the boot time that it belongs to.
struct Reference {
    wall_ms: i64,
    at: BootTime,
    /// Whether the round trip took at most [`CLOCK_ROUND_TRIP_MAX`].
    is_timely: bool,
}

/// The outcome of the latest probe.
#[derive(Clone, Copy, Debug)]
enum Attempt {
    Succeeded,
    Failed(BootTime),
    /// No source is reachable.
    Unreachable,
}

impl Freshness {
    /// A tracker without a proof.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>, max_staleness: Duration) -> Self {
        let inner = Inner {
            clock,
            max_staleness,
            proof: ArcSwapOption::empty(),
            was_proven: AtomicBool::new(false),
            reference: ArcSwapOption::empty(),
            generation: Mutex::new(0),
            attempts: watch::Sender::new(Attempt::Succeeded),
            wanted: Notify::new(),
            waiters: Semaphore::new(FRESHNESS_WAITERS_MAX),
            dropped: AtomicU64::new(0),
            #[cfg(feature = "testing")]
            breakage: None,
        };
        Self { inner: Arc::new(inner) }
    }

    /// A new tracker with an injected bug.
    #[cfg(feature = "testing")]
    #[must_use]
    pub fn broken(self, breakage: Option<Breakage>) -> Self {
        let mut fresh = Self::new(Arc::clone(&self.inner.clock), self.inner.max_staleness);
        Arc::get_mut(&mut fresh.inner).expect("the tracker is not shared yet").breakage = breakage;
        fresh
    }

    /// The configured staleness bound.
    #[must_use]
    pub fn max_staleness(&self) -> Duration {
        self.inner.max_staleness
    }

    /// The latest proof, of any age; `None` before the first response and after a clock step. Take it before loading the
    /// snapshot.
    #[must_use]
    pub fn proof(&self) -> Option<Proof> {
        let proof = **self.inner.proof.load().as_ref()?;
        #[cfg(feature = "testing")]
        let proof = Proof { taken_at: self.inner.clock.boot(), ..proof };
        Some(proof)
    }

    /// Current age of a snapshot loaded after `proof` was taken. Reads the clocks, so call it after deciding. After a clock step
    /// it drops the proof, requests a probe and returns `None`.
    #[must_use]
    pub fn staleness(&self, proof: &Proof) -> Option<Duration> {
        let (now, wall_ms) = self.inner.clock.both();
        #[cfg(feature = "testing")]
        match self.inner.breakage {
            Some(Breakage::NeverExpires) => return Some(Duration::ZERO),
            Some(Breakage::ClockReadFirst) => return Some(padded(proof.taken_at.since(proof.as_of))),
            None => {}
        }
        if is_stepped(proof.offset_ms, offset_ms(wall_ms, now)) {
            self.drop_proof(proof);
            return None;
        }
        Some(padded(now.since(proof.as_of)))
    }

    /// Age of the latest proof, for readiness and metrics. Checks use [`staleness`](Self::staleness).
    #[must_use]
    pub fn current_staleness(&self) -> Option<Duration> {
        self.proof().and_then(|proof| self.staleness(&proof))
    }

    /// Returns a proof at most `bound` old, waiting up to [`FRESHNESS_TIMEOUT`] for a probe. Fails fast if a probe failed
    /// recently, no source is reachable, or too many callers wait.
    ///
    /// # Errors
    /// [`Stale`] if there is no such proof in time.
    pub async fn ensure_fresh(&self, bound: Duration) -> Result<Proof, Stale> {
        if let Some(proof) = self.within(bound) {
            return Ok(proof);
        }
        let mut attempts = self.inner.attempts.subscribe();
        let Ok(_slot) = self.inner.waiters.try_acquire() else {
            return Err(self.stale(bound));
        };
        let fails_fast = match *attempts.borrow_and_update() {
            Attempt::Succeeded => false,
            Attempt::Failed(at) => self.inner.clock.boot().since(at) < FRESHNESS_FAILURE_MEMORY,
            Attempt::Unreachable => true,
        };
        if fails_fast {
            return Err(self.stale(bound));
        }
        self.inner.wanted.notify_one();
        let wait = async {
            while attempts.changed().await.is_ok() {
                let attempt = *attempts.borrow_and_update();
                let proof = self.within(bound);
                if proof.is_some() || !matches!(attempt, Attempt::Succeeded) {
                    return proof;
                }
            }
            None
        };
        let proof = tokio::time::timeout(FRESHNESS_TIMEOUT, wait).await.ok().flatten();
        proof.or_else(|| self.within(bound)).ok_or_else(|| self.stale(bound))
    }

    /// The decision time in Unix milliseconds: the earlier of the local wall clock and the cluster's, extrapolated by the boot
    /// clock, so that a fast clock opens nothing early. Response latency makes it slightly late. Before the first response it is
    /// the local clock; no check may be served then.
    #[must_use]
    pub fn decision_wall_ms(&self) -> i64 {
        let local = self.inner.clock.wall_ms();
        self.inner.reference.load().as_ref().map_or(local, |reference| local.min(self.extrapolate(reference)))
    }

    /// How far the local wall clock is ahead of the cluster's, if that is far enough for an alarm.
    #[must_use]
    pub fn clock_alarm_ms(&self) -> Option<i64> {
        let reference = self.inner.reference.load();
        let cluster_ms =
            reference.as_ref().filter(|reference| reference.is_timely).map(|reference| self.extrapolate(reference))?;
        let ahead_ms = self.inner.clock.wall_ms().saturating_sub(cluster_ms);
        (u128::from(ahead_ms.unsigned_abs()) > CLOCK_SKEW_MAX.as_millis()).then_some(ahead_ms)
    }

    fn extrapolate(&self, reference: &Reference) -> i64 {
        reference.wall_ms.saturating_add(whole_ms(self.inner.clock.boot().since(reference.at)))
    }

    /// Reads the clocks for a probe; every retry needs a new reading. Drops the proof if the clock was stepped.
    #[must_use]
    pub fn start_probe(&self) -> ProbeStart {
        if let Some(proof) = self.proof() {
            let (boot, wall_ms) = self.inner.clock.both();
            if is_stepped(proof.offset_ms, offset_ms(wall_ms, boot)) {
                self.drop_proof(&proof);
            }
        }
        let generation = *self.generation();
        // Read first: the age counts from here.
        let at = self.inner.clock.boot();
        let (boot, wall_ms) = self.inner.clock.both();
        ProbeStart { at, offset_ms: offset_ms(wall_ms, boot), generation }
    }

    /// Records the cluster's wall time from a response, and returns whether it was timely. A late response (the process may have
    /// been suspended) is used only if there is no other.
    pub fn note_time(&self, probe: &ProbeStart, wall_ms: i64) -> bool {
        let at = self.inner.clock.boot();
        let is_timely = at.since(probe.at) <= CLOCK_ROUND_TRIP_MAX;
        if is_timely || self.inner.reference.load().is_none() {
            self.inner.reference.store(Some(Arc::new(Reference { wall_ms, at, is_timely })));
        }
        is_timely
    }

    /// Records that the replica has caught up with a response whose source was `age` stale. Returns `false` if the clock was
    /// stepped meanwhile, or if the age reaches back before boot.
    pub fn prove(&self, probe: &ProbeStart, age: Duration) -> bool {
        let Some(as_of) = probe.at.0.checked_sub(age).map(BootTime) else { return false };
        let generation = self.generation();
        if *generation != probe.generation {
            return false;
        }
        self.inner.was_proven.store(true, Ordering::Release);
        if self.inner.proof.load().as_deref().is_none_or(|known| known.as_of < as_of) {
            let proof = Proof {
                as_of,
                offset_ms: probe.offset_ms,
                #[cfg(feature = "testing")]
                taken_at: as_of,
            };
            self.inner.proof.store(Some(Arc::new(proof)));
        }
        true
    }

    /// A probe succeeded: wakes the waiters.
    pub fn probe_succeeded(&self) {
        self.inner.attempts.send_replace(Attempt::Succeeded);
    }

    /// A probe failed: stale checks fail fast for a while.
    pub fn probe_failed(&self) {
        self.inner.attempts.send_replace(Attempt::Failed(self.inner.clock.boot()));
    }

    /// No source is reachable: stale checks fail fast until the next response.
    pub fn unreachable(&self) {
        self.inner.attempts.send_replace(Attempt::Unreachable);
    }

    /// Requests an immediate probe.
    pub fn request_probe(&self) {
        self.inner.wanted.notify_one();
    }

    /// Resolves when a probe is requested.
    pub async fn probe_requested(&self) {
        self.inner.wanted.notified().await;
    }

    /// Whether there has been a proof since startup. From then on, the replica has everything that it served before a restart.
    #[must_use]
    pub fn was_proven(&self) -> bool {
        self.inner.was_proven.load(Ordering::Acquire)
    }

    /// The number of proofs dropped by clock steps.
    #[must_use]
    pub fn dropped_count(&self) -> u64 {
        self.inner.dropped.load(Ordering::Relaxed)
    }

    fn within(&self, bound: Duration) -> Option<Proof> {
        self.proof().filter(|proof| self.staleness(proof).is_some_and(|age| age <= bound))
    }

    fn stale(&self, bound: Duration) -> Stale {
        Stale { staleness: self.current_staleness(), bound }
    }

    /// Drops this proof, unless it was superseded, and invalidates probes in flight.
    fn drop_proof(&self, proof: &Proof) {
        let mut generation = self.generation();
        if self.inner.proof.load().as_deref().is_some_and(|current| current.as_of == proof.as_of) {
            self.inner.proof.store(None);
            *generation += 1;
            self.inner.dropped.fetch_add(1, Ordering::Relaxed);
            self.inner.wanted.notify_one();
            tracing::warn!("wall and boot clock disagree, freshness dropped");
        }
    }

    fn generation(&self) -> MutexGuard<'_, u64> {
        self.inner.generation.lock().expect("no panic happens under this lock")
    }
}

/// Adds 0.1% for clock drift.
#[must_use]
pub fn padded(time: Duration) -> Duration {
    time + time / 1_000
}

/// Milliseconds, rounded up so that staleness is never understated.
#[must_use]
pub fn millis_ceil(age: Duration) -> u64 {
    u64::try_from(age.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

/// Milliseconds, rounded down.
#[must_use]
pub fn whole_ms(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// Wall minus boot clock.
#[must_use]
pub fn offset_ms(wall_ms: i64, boot: BootTime) -> i64 {
    wall_ms.saturating_sub(whole_ms(boot.0))
}

/// Whether the wall clock was stepped between two offsets.
fn is_stepped(before_ms: i64, now_ms: i64) -> bool {
    u128::from(now_ms.abs_diff(before_ms)) > CLOCK_STEP_MAX.as_millis()
}

#[cfg(test)]
mod tests;
