//! Runs fleet scans in the background, so that the time of a request does not depend on the size of the fleet.
//!
//! Equal requests share one scan and its result. All scans take turns on one thread.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidegate_controller::scans::{Inputs, Scan};
use tidegate_events::Events;
use tidegate_model::Timestamp;
use tidegate_replica::{Replica, Result};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::limits::{
    SCAN_IDLE_MAX, SCAN_REFRESH_FACTOR, SCAN_REUSE_FACTOR, SCAN_SMALL_AGE_MAX, SCAN_SMALL_ROWS, SCAN_WAIT, SCANS_MAX,
    VIEW_TIMEOUT,
};

/// Who wants a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demand {
    /// A user is waiting for it.
    User,
    /// An open page refreshes itself. An older result will do.
    Refresh,
}

/// The result of a scan, perhaps a partial one.
pub struct Scanned<T> {
    /// The result.
    pub value: Arc<T>,
    /// The percentage of the rows that it covers; `None` if it is complete.
    pub percent: Option<u64>,
    /// When the scan began.
    pub as_of: Timestamp,
}

/// The scans of one node.
pub struct Scans {
    entries: Mutex<BTreeMap<String, Arc<watch::Sender<Entry>>>>,
    pub(crate) stepper: Stepper,
}

struct Entry {
    /// A repeated scan replaces a complete result only with another complete one.
    result: Result<Option<Arc<dyn Any + Send + Sync>>>,
    rows: u64,
    as_of: Timestamp,
    is_running: bool,
    /// When the last scan ended, and its working time.
    finished: Option<(Instant, Duration)>,
    read_at: Instant,
}

impl Entry {
    fn new(as_of: Timestamp) -> Self {
        Self { result: Ok(None), rows: 0, as_of, is_running: false, finished: None, read_at: Instant::now() }
    }

    fn is_due(&self, demand: Demand, rows: u64, watched: u32) -> bool {
        let rest = |cost: Duration| match demand {
            Demand::User if rows <= SCAN_SMALL_ROWS => Duration::ZERO,
            Demand::User => cost * SCAN_REUSE_FACTOR,
            Demand::Refresh if rows <= SCAN_SMALL_ROWS => SCAN_SMALL_AGE_MAX.min(cost * SCAN_REFRESH_FACTOR * watched),
            Demand::Refresh => cost * SCAN_REFRESH_FACTOR * watched,
        };
        !self.is_running && self.finished.is_none_or(|(at, cost)| at.elapsed() >= rest(cost))
    }
}

/// Reads the fleet one step at a time, in turn with all others.
#[derive(Clone)]
pub(crate) struct Stepper {
    replica: Arc<Replica>,
    pub(crate) events: Arc<Events>,
    pub(crate) turn: Arc<tokio::sync::Mutex<()>>,
}

impl Stepper {
    /// Returns the result of `work`, and the time that it took.
    pub(crate) async fn step<T: Send + 'static>(
        &self,
        work: impl FnOnce(Inputs<'_>) -> T + Send + 'static,
    ) -> Result<(T, Duration)> {
        let _turn = self.turn.lock().await;
        let (published, fleet_state, now) = (self.replica.published()?, self.events.evidence(), self.replica.decision_time());
        let run = move || {
            let began = Instant::now();
            (work(Inputs { catalog: published.state.catalog(), fleet_state: &fleet_state, now }), began.elapsed())
        };
        let result = self.replica.blocking("fleet scan", run).await?;
        self.events.require_loaded().map(|()| result)
    }

    async fn run<S>(&self, entry: &Arc<watch::Sender<Entry>>, begin: impl Future<Output = Result<S>>) -> Result<()>
    where
        S: Scan<Output: Send + Sync> + Send + 'static,
    {
        let (as_of, began) = (self.replica.now(), Instant::now());
        let (mut scan, mut cost, mut rows) = (begin.await?, began.elapsed(), 0);
        while Arc::strong_count(entry) > 1 && entry.borrow().read_at.elapsed() < SCAN_IDLE_MAX && self.replica.is_open() {
            let ((read, advanced), elapsed) = self.step(move |inputs| (scan.step(inputs), scan)).await?;
            (scan, cost, rows) = (advanced, cost + elapsed, rows + read.unwrap_or_default());
            if read.is_none() || entry.borrow().finished.is_none() {
                let (output, finished) = (Arc::new(scan.output()), read.is_none().then(|| (Instant::now(), cost)));
                entry.send_modify(|entry| *entry = Entry { result: Ok(Some(output)), rows, as_of, finished, ..*entry });
            }
            if read.is_none() {
                break;
            }
        }
        Ok(())
    }
}

impl Scans {
    /// No scans yet.
    #[must_use]
    pub fn new(replica: Arc<Replica>, events: Arc<Events>) -> Self {
        Self { entries: Mutex::default(), stepper: Stepper { replica, events, turn: Arc::default() } }
    }

    /// The result of the scan that `key` names, which reads about `rows` rows. Runs `begin` unless there is a recent enough one.
    pub(crate) async fn get<S>(
        &self,
        key: String,
        (demand, rows): (Demand, u64),
        begin: impl Future<Output = Result<S>> + Send + 'static,
    ) -> Result<Scanned<S::Output>>
    where
        S: Scan<Output: Default + Send + Sync> + Send + 'static,
    {
        let (entry, watched) = self.entry(key);
        let is_due = entry.send_if_modified(|entry| {
            let is_due = entry.is_due(demand, rows, watched);
            (entry.read_at, entry.is_running) = (Instant::now(), entry.is_running || is_due);
            is_due
        });
        if is_due {
            let (stepper, entry) = (self.stepper.clone(), Arc::clone(&entry));
            let task = async move {
                if let Err(error) = stepper.run(&entry, begin).await {
                    entry.send_modify(|entry| (entry.result, entry.finished) = (Err(error), None));
                }
                entry.send_modify(|entry| entry.is_running = false);
            };
            self.stepper.replica.platform.spawner.spawn("fleet scan", Box::pin(task));
        }
        if is_due || rows <= SCAN_SMALL_ROWS {
            let wait = if rows <= SCAN_SMALL_ROWS { VIEW_TIMEOUT } else { SCAN_WAIT };
            let _has_ended = tokio::time::timeout(wait, entry.subscribe().wait_for(|entry| !entry.is_running)).await.is_ok();
        }
        let entry = entry.borrow();
        Ok(Scanned {
            value: entry.result.clone()?.and_then(|value| value.downcast().ok()).unwrap_or_default(),
            percent: entry.finished.is_none().then(|| (entry.rows * 100 / rows.max(1)).min(99)),
            as_of: entry.as_of,
        })
    }

    /// The entry of a key, and the number of all entries.
    fn entry(&self, key: String) -> (Arc<watch::Sender<Entry>>, u32) {
        let (mut entries, read_at) = (self.entries.lock().expect("no panic happens under this lock"), Instant::now());
        entries.retain(|_, entry| read_at - entry.borrow().read_at < SCAN_IDLE_MAX);
        if entries.len() >= SCANS_MAX && !entries.contains_key(&key) {
            let oldest = entries.values().map(|entry| entry.borrow().read_at).min();
            entries.retain(|_, entry| Some(entry.borrow().read_at) != oldest);
        }
        let new = Entry::new(self.stepper.replica.now());
        let entry = Arc::clone(entries.entry(key).or_insert_with(|| Arc::new(watch::Sender::new(new))));
        (entry, u32::try_from(entries.len()).expect("entries are bounded"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn refreshes_repeat_a_scan_less_often_the_more_it_costs_and_the_more_are_watched() {
        let entry = Entry { finished: Some((Instant::now(), Duration::from_secs(1))), ..Entry::new(Timestamp::default()) };
        let is_due = |demand, rows, watched| entry.is_due(demand, rows, watched);
        assert!(is_due(Demand::User, 5, 1) && !is_due(Demand::User, 1 << 20, 1));
        tokio::time::advance(Duration::from_secs(SCAN_REFRESH_FACTOR.into())).await;
        assert!(is_due(Demand::User, 1 << 20, 2) && is_due(Demand::Refresh, 1 << 20, 1) && !is_due(Demand::Refresh, 1 << 20, 2));
    }
}
