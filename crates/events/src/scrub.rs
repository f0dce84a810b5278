//! Removes erased devices and products from this node's disk: from the archive, the event log and the fleet store.
//!
//! Queries omit them from the moment the erasure is applied. A scrub reads the whole archive and builds a snapshot, so it is
//! delayed, and one scrub serves all erasures that arrive meanwhile. Every step is idempotent.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use tidegate_platform::Backoff;
use tidegate_replica::RequestError;
use tidegate_store::archive::ScrubState;
use tidegate_store::{Archive, Fault};
use tokio::time::{Instant, sleep};

use crate::blocks::blank_erased;
use crate::erasures::Erasures;
use crate::events::Events;
use crate::limits::{SCRUB_BACKOFF_MAX, SCRUB_BACKOFF_MIN, SCRUB_POLL_INTERVAL, SCRUB_PROGRESS_INTERVAL};

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Disk(#[from] Fault),
    #[error(transparent)]
    Node(#[from] RequestError),
}

struct Scrubber {
    service: Arc<Events>,
    /// [`ScrubState::pending_since_ms`] for the gauge; 0 if nothing is pending.
    pending_since_ms: AtomicI64,
}

/// Scrubs `delay` after the first erasure that is still on disk.
pub(crate) async fn run(service: Arc<Events>, delay: Duration) {
    let scrubber = Scrubber { service, pending_since_ms: AtomicI64::new(0) };
    futures_util::future::join(scrubber.run(delay), scrubber.report_age()).await;
}

impl Scrubber {
    async fn run(&self, delay: Duration) {
        let mut state = self.with_store(Archive::scrub_state).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read which erasures are complete; repeating them");
            ScrubState::default()
        });
        self.pending_since_ms.store(state.pending_since_ms.unwrap_or(0), Ordering::Relaxed);
        loop {
            self.service.loaded().await;
            while self.service.records.erasures().generation() <= state.generation {
                sleep(SCRUB_POLL_INTERVAL).await;
            }
            let now_ms = self.now_ms();
            let since_ms = state.pending_since_ms.map_or(now_ms, |since_ms| since_ms.min(now_ms));
            self.save(ScrubState { pending_since_ms: Some(since_ms), ..state }).await;
            sleep(delay.saturating_sub(Duration::from_millis(now_ms.abs_diff(since_ms)))).await;
            state = self.scrub_until_done().await;
            self.save(state).await;
        }
    }

    async fn scrub_until_done(&self) -> ScrubState {
        let mut backoff = Backoff::new(SCRUB_BACKOFF_MIN, SCRUB_BACKOFF_MAX);
        loop {
            self.service.loaded().await;
            let (began_ms, erasures) = (self.now_ms(), self.service.records.erasures());
            let generation = erasures.generation();
            tracing::info!(generation, "removing erased data from disk");
            // A step that keeps failing must not keep the data in the other places.
            let results = [
                ("archive", self.scrub_archive(erasures).await.map_err(|error| error.to_string())),
                ("event log", self.service.log.scrub().await.map_err(|error| error.to_string())),
                ("fleet store", self.service.purge_fleet_store().await.map_err(|error| error.to_string())),
            ];
            let report =
                |(part, result)| self.service.replica.report_task(&format!("remove erased data from the {part}"), result);
            if results.map(report).iter().all(Option::is_some) {
                tracing::info!(generation, elapsed_ms = self.now_ms() - began_ms, "removed erased data from disk");
                let has_more = self.service.records.erasures().generation() > generation;
                return ScrubState { generation, pending_since_ms: has_more.then_some(began_ms) };
            }
            sleep(backoff.next_delay()).await;
        }
    }

    /// Rewrites one file at a time, so that a stopping node waits for one at most. Continues after a file that fails.
    async fn scrub_archive(&self, erasures: Erasures) -> Result<(), Error> {
        let archive = &self.service.archive;
        let queued = archive.queued();
        while archive.processed() < queued {
            sleep(SCRUB_POLL_INTERVAL).await;
        }
        let own = Arc::clone(archive);
        self.service.replica.blocking("event scrub", move || drop(own.lock_backfill())).await?;

        let (files, mut result, mut reported) = (archive.store.files(), Ok(()), Instant::now());
        for (done, &first) in files.iter().enumerate() {
            let erasures = erasures.clone();
            let rewritten =
                self.with_store(move |store| store.rewrite(first, &|block| blank_erased(&block.body, &erasures))).await;
            result = result.and(rewritten.map(drop));
            if reported.elapsed() >= SCRUB_PROGRESS_INTERVAL {
                tracing::info!(done = done + 1, files = files.len(), "removing erased events from the archive");
                reported = Instant::now();
            }
        }
        result.and(self.with_store(Archive::remove_leftovers).await)
    }

    /// After a failure, a restart only repeats a scrub or its delay.
    async fn save(&self, state: ScrubState) {
        self.pending_since_ms.store(state.pending_since_ms.unwrap_or(0), Ordering::Relaxed);
        if let Err(error) = self.with_store(move |store| store.set_scrub_state(state)).await {
            tracing::warn!(%error, "cannot record the progress of erasure");
        }
    }

    async fn report_age(&self) {
        loop {
            let seconds = match self.pending_since_ms.load(Ordering::Relaxed) {
                0 => 0,
                since_ms => (self.now_ms().saturating_sub(since_ms) / 1_000).max(1),
            };
            self.service.archive.erasure_age.set(seconds);
            sleep(SCRUB_POLL_INTERVAL).await;
        }
    }

    async fn with_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Archive) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Error> {
        let archive = Arc::clone(&self.service.archive);
        Ok(self.service.replica.blocking("event scrub", move || work(&archive.store)).await??)
    }

    fn now_ms(&self) -> i64 {
        self.service.replica.platform.clock.wall_ms()
    }
}
