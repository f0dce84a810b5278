//! Forwards install events upstream, or queues them on disk while no upstream is reachable.
//!
//! Events are delivered at least once, and the cluster deduplicates them. Sightings are retried too, but wait in memory.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use prost::Message as _;
use tidegate_distribution::{ReportError, Reporter, Upstreams};
use tidegate_eligibility::Snapshot;
use tidegate_gateway::limits::EVENTS_MAX;
use tidegate_gateway::{Delivery, EventLogError, IngestCounts, Sightings};
use tidegate_model::Timestamp;
use tidegate_platform::Platform;
use tidegate_proto::edge::v1::{RelayRequest, RelayResponse, ReportRequest, Sighting};
use tokio::sync::{OnceCell, watch};

use crate::event_queue::{EventQueue, QueueError};
use crate::limits::DELIVERY_INTERVAL;

/// The edge's outgoing events and sightings.
pub(crate) struct Reports {
    pub(crate) reporter: Reporter,
    platform: Platform,
    directory: PathBuf,
    /// Opened on first use.
    queue: OnceCell<Arc<EventQueue>>,
    is_offline: AtomicBool,
    /// Sightings to forward.
    pub(crate) sightings: Sightings,
}

impl Reports {
    pub(crate) fn new(upstreams: Upstreams, platform: Platform, directory: PathBuf) -> Self {
        Self {
            reporter: Reporter::new(upstreams),
            platform,
            directory,
            queue: OnceCell::new(),
            is_offline: AtomicBool::new(false),
            sightings: Sightings::default(),
        }
    }

    /// Forwards or queues events.
    pub(crate) async fn record(&self, report: ReportRequest) -> Result<IngestCounts, EventLogError> {
        if !self.is_offline.load(Ordering::Relaxed) {
            match self.reporter.report(&report).await {
                Ok(counts) => return Ok(counts),
                Err(ReportError::Invalid { reason }) => {
                    return Err(EventLogError::Invalid { field: "events".to_owned(), rule: reason });
                }
                Err(ReportError::Busy) => return Err(EventLogError::Busy),
                Err(error @ (ReportError::Unreachable { .. } | ReportError::NotFound)) => {
                    if !self.is_offline.swap(true, Ordering::Relaxed) {
                        tracing::warn!(%error, "queueing events on disk");
                    }
                }
            }
        }
        self.enqueue(&report).await.map_err(|error| match error {
            QueueError::Full => EventLogError::Busy,
            QueueError::Disk { .. } => {
                tracing::error!(%error, "events were refused");
                EventLogError::Unavailable
            }
        })?;
        let queued = report.events.len().try_into().unwrap_or(u32::MAX);
        Ok(IngestCounts { queued, ..IngestCounts::default() })
    }

    /// Relays a device request to a node.
    pub(crate) async fn relay(&self, request: &RelayRequest) -> Result<RelayResponse, EventLogError> {
        self.reporter.relay(request).await.map_err(|error| {
            tracing::debug!(%error, "cannot relay a device request");
            EventLogError::Unavailable
        })
    }

    async fn enqueue(&self, report: &ReportRequest) -> Result<(), QueueError> {
        self.queue().await?.push(report).await
    }

    async fn queue(&self) -> Result<&Arc<EventQueue>, QueueError> {
        let open = async || {
            let (directory, platform) = (self.directory.clone(), self.platform.clone());
            let opened = self.platform.spawner.run_blocking("open event queue", move || EventQueue::open(&directory, &platform));
            opened.await.map_err(QueueError::disk)?.map(Arc::new).map_err(QueueError::disk)
        };
        self.queue.get_or_try_init(open).await
    }

    /// Forwards queued events until `stop` turns true.
    pub(crate) async fn deliver(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        if self.platform.vfs.exists(&self.directory).unwrap_or(false)
            && let Err(error) = self.queue().await
        {
            tracing::error!(%error, "cannot open the event queue");
        }
        loop {
            tokio::select! {
                biased;
                _ = stop.wait_for(|is_stopping| *is_stopping) => return,
                () = tokio::time::sleep(DELIVERY_INTERVAL) => {}
            }
            let Some(queue) = self.queue.get().filter(|queue| queue.bytes() > 0) else {
                // With an empty queue, the next report must try the upstream again.
                self.is_offline.store(false, Ordering::Relaxed);
                continue;
            };
            while queue.bytes() > 0 {
                match self.deliver_batch(queue).await {
                    Ok(count) => tracing::info!(count, "forwarded queued events"),
                    Err(reason) => {
                        tracing::debug!(reason, "cannot forward queued events");
                        break;
                    }
                }
            }
        }
    }

    /// Forwards the oldest reports as one batch, or one by one if the batch is invalid.
    async fn deliver_batch(&self, queue: &EventQueue) -> Result<usize, String> {
        let mut batch = Vec::new();
        let mut count = 0;
        for (number, report) in queue.oldest().map_err(|fault| fault.to_string())? {
            count += report.events.len();
            if count > EVENTS_MAX && !batch.is_empty() {
                break;
            }
            batch.push((number, report));
        }
        let mut merged = ReportRequest::default();
        for (_, report) in &batch {
            merged.events.extend_from_slice(&report.events);
            merged.authorizations.extend_from_slice(&report.authorizations);
            // Requests queued by older builds have no tokens; the next request's must not shift onto their events.
            merged.authorizations.resize(merged.events.len(), String::new());
        }
        let count = merged.events.len();
        match self.reporter.report(&merged).await {
            Err(ReportError::Invalid { .. }) => {
                for (_, report) in &batch {
                    match self.reporter.report(report).await {
                        Ok(_) => {}
                        Err(ReportError::Invalid { reason }) => {
                            tracing::warn!(reason, count = report.events.len(), "the upstream rejected queued events");
                        }
                        Err(error) => return Err(error.to_string()),
                    }
                }
            }
            result => drop(result.map_err(|error| error.to_string())?),
        }
        self.is_offline.store(false, Ordering::Relaxed);
        let bytes = batch.iter().map(|(_, report)| report.encoded_len() as u64).sum();
        let last = batch.last().map_or(0, |(number, _)| *number);
        queue.pop(last, bytes).await.map_err(|error| error.to_string())?;
        Ok(count)
    }

    /// Forwards sightings until `stop` turns true. `current` returns the newest snapshot and the decision time.
    pub(crate) async fn forward_sightings(
        &self,
        current: impl Fn() -> Option<(Snapshot, Timestamp)>,
        mut stop: watch::Receiver<bool>,
    ) {
        // Queued events go first: a check that arrives before its device's report of a success would add an inferred one.
        let send = |batch| async move {
            if self.is_offline.load(Ordering::Relaxed) { Delivery::Failed } else { self.send_sightings(batch).await }
        };
        tokio::select! {
            biased;
            _ = stop.wait_for(|is_stopping| *is_stopping) => {}
            () = self.sightings.run(current, send) => {}
        }
    }

    /// Forwards the queued sightings at shutdown.
    pub(crate) async fn flush_sightings(&self) {
        self.sightings.flush(|batch| self.send_sightings(batch)).await;
    }

    async fn send_sightings(&self, sightings: Vec<Sighting>) -> Delivery {
        let Err(error) = self.reporter.report(&ReportRequest { sightings, ..ReportRequest::default() }).await else {
            return Delivery::Confirmed;
        };
        tracing::debug!(%error, "cannot forward sightings");
        match error {
            ReportError::Invalid { .. } => Delivery::Rejected,
            ReportError::Busy | ReportError::NotFound | ReportError::Unreachable { .. } => Delivery::Failed,
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::io;
    use std::net::SocketAddr;
    use std::sync::atomic::AtomicUsize;

    use tidegate_distribution::Authorization;
    use tidegate_platform::net::NetFuture;
    use tidegate_platform::{Io, Listener, Network};

    use super::*;

    /// Refuses all connections, and counts the attempts.
    #[derive(Default)]
    struct RefusingNetwork(AtomicUsize);

    impl Network for RefusingNetwork {
        fn connect<'a>(&'a self, _: &'a str) -> NetFuture<'a, Box<dyn Io>> {
            self.0.fetch_add(1, Ordering::Relaxed);
            Box::pin(std::future::ready(Err(io::ErrorKind::ConnectionRefused.into())))
        }

        fn listen(&self, _: SocketAddr) -> NetFuture<'_, Box<dyn Listener>> {
            Box::pin(std::future::ready(Err(io::ErrorKind::Unsupported.into())))
        }
    }

    #[tokio::test]
    async fn an_edge_that_cannot_queue_retries_its_upstream() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let network = Arc::new(RefusingNetwork::default());
        let upstreams = Upstreams {
            network: Arc::clone(&network) as Arc<dyn Network>,
            addresses: vec!["upstream:1".to_owned()],
            authorization: Authorization::default(),
        };
        // A directory cannot be created inside a file.
        let reports = Arc::new(Reports::new(upstreams, Platform::system(), file.path().join("events")));
        let (_running, stop) = watch::channel(false);
        let delivering = tokio::spawn(Arc::clone(&reports).deliver(stop));
        for _ in 0..2 {
            let before = network.0.load(Ordering::Relaxed);
            while network.0.load(Ordering::Relaxed) == before {
                assert_eq!(reports.record(ReportRequest::default()).await, Err(EventLogError::Unavailable));
            }
        }
        delivering.abort();
    }
}
