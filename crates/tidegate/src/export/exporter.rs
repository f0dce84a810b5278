//! Copies the events that a destination lacks, once or continuously.

use std::ops::Range;
use std::time::Duration;

use tidegate_client::Events;
use tidegate_client::admin::v1::{EventFilter, RecordedEvent};
use tidegate_platform::Backoff;
use tokio::time::{Instant, sleep};

use super::error::{Error, Result};
use super::sink::Sink;
use super::source::{Page, Source};
use crate::exit::Failure;
use crate::output::note;
use crate::progress::Throttle;

/// This many buffered events are written before the sink's flush interval has passed.
const BUFFER_EVENTS_MAX: usize = 200_000;
const PAGE_EVENTS_MAX: u32 = 1_000;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));

/// An export of one filter to one destination.
pub struct Exporter<R, W> {
    source: R,
    sink: W,
    filter: EventFilter,
    /// Events up to `cursor` that are not written yet.
    buffer: Vec<RecordedEvent>,
    cursor: u64,
    /// Consecutive failures.
    retries: u32,
    written: usize,
    progress: Throttle,
}

impl<R: Source, W: Sink> Exporter<R, W> {
    /// `sink` must be opened for `filter`.
    pub fn new(source: R, sink: W, filter: EventFilter) -> Self {
        Self { source, sink, filter, buffer: Vec::new(), cursor: 0, retries: 0, written: 0, progress: Throttle::new() }
    }

    /// The number of events that this run has exported.
    pub fn written(&self) -> usize {
        self.written
    }

    /// Exports the events that the cluster has now.
    pub async fn run_once(&mut self) -> Result {
        let end = self.resume().await?;
        self.copy(Some(end)).await
    }

    /// Exports until a permanent failure. Cancel-safe; call [`flush`](Self::flush) afterwards.
    pub async fn follow(&mut self) -> Failure {
        loop {
            let outcome = match self.resume().await {
                Ok(_) => self.copy(None).await,
                Err(error) => Err(error),
            };
            match outcome {
                Ok(()) => {}
                Err(Error::Permanent(failure)) => return failure,
                Err(Error::Transient(failure)) => {
                    // The destination may have lost what precedes the buffer.
                    self.buffer.clear();
                    let delay = BACKOFF.delay(self.retries);
                    self.retries = self.retries.saturating_add(1);
                    note(format!("warning: {failure}; retrying in {} s", delay.as_secs()));
                    sleep(delay).await;
                }
            }
        }
    }

    /// Writes the buffered events.
    pub async fn flush(&mut self) -> Result {
        if !self.buffer.is_empty() {
            self.sink.write(&self.buffer, self.cursor, &mut self.written).await?;
            self.buffer.clear();
        }
        Ok(())
    }

    /// Sets the cursor from the destination's checkpoints. Returns the cluster's newest position.
    async fn resume(&mut self) -> Result<u64> {
        let (floor, newest) = self.retained().await?;
        self.sink.contents().floor = floor;
        self.sink.load().await?;
        let contents = self.sink.contents();
        contents.checkpoints.ensure_room(&self.filter).map_err(|error| Error::local(error, true))?;
        let checkpoint = contents.checkpoints.position(&self.filter);
        if let Some(reached) = contents.newest().filter(|reached| *reached > newest) {
            // Another exporter may have written newer events in the meantime.
            ensure_same_log(reached, self.retained().await?.1)?;
        }
        self.cursor = match checkpoint {
            Some(position) => position,
            None => self.resume_legacy(floor).await?,
        };
        Ok(newest)
    }

    /// The position before the oldest retained event, and the newest position.
    async fn retained(&mut self) -> Result<(u64, u64)> {
        let mut after = None;
        loop {
            match self.source.read(after, &EventFilter::default(), 1).await? {
                Page::Events(page) => {
                    return Ok((page.events.first().map_or(page.next, |first| first.position - 1), page.newest));
                }
                Page::Compacted { floor } => after = Some(floor),
            }
        }
    }

    /// Where a filter without a checkpoint starts: at `floor`, unless the legacy events show that it was exported before.
    /// Starting at `floor` in that case would export old events again that were removed from the destination.
    async fn resume_legacy(&mut self, floor: u64) -> Result<u64> {
        let contents = self.sink.contents();
        let (Some(&first), Some(&last)) = (contents.legacy.first(), contents.legacy.last()) else { return Ok(floor) };
        if last <= floor {
            return Ok(last);
        }
        note("the destination was written by an earlier version, which did not record its filter; comparing it with the cluster");
        if contents.is_unpruned || first <= floor + 1 {
            return Ok(floor);
        }
        let (present, missing) = self.compare(first..last + 1).await?;
        if present == 0 || missing > 0 {
            return Ok(floor);
        }
        let (_, older) = self.compare(floor + 1..first).await?;
        if older > 0 {
            note(format!(
                "warning: skipping {} before position {first}, where the destination begins: they seem to have been exported and \
                 removed since. If the earlier export had a narrower filter, export to a new destination",
                tidegate_planning::plural(older, "event")
            ));
        }
        self.sink.contents().checkpoints.advance(&self.filter, last);
        Ok(last)
    }

    /// How many of the filter's events in a range of positions are among the legacy events, and how many are not.
    async fn compare(&mut self, range: Range<u64>) -> Result<(usize, usize)> {
        let (mut after, mut present, mut missing) = (range.start - 1, 0, 0);
        while after + 1 < range.end {
            let page = self.read(after).await?;
            let legacy = &self.sink.contents().legacy;
            for recorded in page.events.iter().filter(|recorded| range.contains(&recorded.position)) {
                *(if legacy.contains(&recorded.position) { &mut present } else { &mut missing }) += 1;
            }
            if page.next == after {
                break;
            }
            after = page.next;
        }
        Ok((present, missing))
    }

    /// Copies until the cursor reaches `end`, or without end.
    async fn copy(&mut self, end: Option<u64>) -> Result {
        let mut flushed_at = Instant::now();
        loop {
            let page = match self.read(self.cursor).await {
                Ok(page) => page,
                Err(error) => {
                    // If the cluster is lost, the buffer is the last copy.
                    self.flush().await?;
                    return Err(error);
                }
            };
            let is_idle = page.next == self.cursor;
            if is_idle {
                ensure_same_log(self.cursor, page.newest)?;
            }
            let contents = self.sink.contents();
            self.buffer.extend(page.events.into_iter().filter(|recorded| !contents.contains(recorded)));
            self.cursor = page.next;
            if self.buffer.is_empty() {
                contents.checkpoints.advance(&self.filter, self.cursor);
            }
            let is_done = end.is_some_and(|end| is_idle || self.cursor >= end);
            let is_recovering = self.retries > 0 && !self.buffer.is_empty();
            if is_done || is_recovering || self.buffer.len() >= BUFFER_EVENTS_MAX || flushed_at.elapsed() >= W::FLUSH_INTERVAL {
                self.flush().await?;
                flushed_at = Instant::now();
            }
            if is_done {
                return Ok(());
            }
            // Only a write, or having nothing to write, shows that the outage is over.
            if self.retries > 0 && (is_recovering || is_idle) {
                self.retries = 0;
                note("export resumed");
            }
            if is_idle {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// The next page. Skips events that are gone, with a warning.
    async fn read(&mut self, mut after: u64) -> Result<Events> {
        loop {
            match self.source.read(Some(after), &self.filter, PAGE_EVENTS_MAX).await? {
                Page::Events(page) => {
                    if page.newest.saturating_sub(page.next) > PAGE_EVENTS_MAX.into() {
                        self.progress.note(|| format!("reading events: position {} of {}", page.next, page.newest));
                    }
                    return Ok(page);
                }
                Page::Compacted { floor } => {
                    note(format!(
                        "warning: events between {after} and {floor} are no longer retained: they expired, or the cluster was \
                         restored"
                    ));
                    after = floor;
                }
            }
        }
    }
}

/// Fails if the destination is ahead of the cluster, whose next events would then be skipped.
fn ensure_same_log(reached: u64, newest: u64) -> Result {
    if reached <= newest {
        return Ok(());
    }
    Err(Error::Permanent(Failure::Local(anyhow::anyhow!(
        "the destination has reached position {reached}, but the cluster's newest is {newest}: it was written from another \
         cluster, or from a later epoch; check --endpoint, or export to a new destination"
    ))))
}
