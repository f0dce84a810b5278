//! Forwards install events upstream, or queues them on disk while no upstream is reachable.
//!
//! Events are delivered at least once, and the cluster deduplicates them. Sightings are retried too, but wait in memory.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tidegate_distribution::{ReportError, Reporter, Upstreams};
use tidegate_eligibility::Snapshot;
use tidegate_gateway::{Delivery, EventLogError, IngestCounts, Sightings};
use tidegate_model::Timestamp;
use tidegate_platform::{Platform, unless_stopped};
use tidegate_proto::edge::v1::{RelayRequest, RelayResponse, ReportRequest, Sighting};
use tokio::sync::{Mutex, OnceCell, watch};
use tokio::time::Instant;

use crate::event_queue::{EventQueue, QueueError};
use crate::limits::{DELIVERY_INTERVAL, QUOTA_WARNING_INTERVAL};
use crate::metrics::QueueMetrics;
use crate::queue_delivery::{DeliveryError, DeliveryPass};
use crate::report_parts::by_product;

/// The edge's outgoing events and sightings.
pub(crate) struct Reports {
    pub(crate) reporter: Reporter,
    platform: Platform,
    directory: PathBuf,
    /// Opened on first use.
    queue: OnceCell<Arc<EventQueue>>,
    queue_metrics: QueueMetrics,
    is_offline: AtomicBool,
    quota_warned_at: Mutex<Option<Instant>>,
    /// Sightings to forward.
    pub(crate) sightings: Sightings,
}

impl Reports {
    pub(crate) fn new(upstreams: Upstreams, platform: Platform, directory: PathBuf, queue_metrics: QueueMetrics) -> Self {
        Self {
            reporter: Reporter::new(upstreams),
            platform,
            directory,
            queue: OnceCell::new(),
            queue_metrics,
            is_offline: AtomicBool::new(false),
            quota_warned_at: Mutex::default(),
            sightings: Sightings::default(),
        }
    }

    /// Forwards or queues events that were received at `now_ms`. A report that cannot be forwarded is refused unless `may_queue`.
    pub(crate) async fn record(
        &self,
        report: ReportRequest,
        now_ms: i64,
        may_queue: impl Fn(&ReportRequest) -> bool,
    ) -> Result<IngestCounts, EventLogError> {
        record_by_product_if_busy(report, |report| self.forward_or_queue(report, now_ms, &may_queue)).await
    }

    async fn forward_or_queue(
        &self,
        mut report: ReportRequest,
        now_ms: i64,
        may_queue: &impl Fn(&ReportRequest) -> bool,
    ) -> Result<IngestCounts, EventLogError> {
        if !self.is_offline.load(Ordering::Relaxed) {
            match self.forward(&report).await {
                Ok(counts) => return Ok(counts),
                Err(ReportError::Invalid { reason }) => {
                    return Err(EventLogError::Invalid { field: "events".to_owned(), rule: reason });
                }
                Err(ReportError::Busy) => return Err(EventLogError::Busy),
                Err(ReportError::QuotaFull { product }) => return Err(EventLogError::QuotaFull { product }),
                Err(error @ (ReportError::Unreachable { .. } | ReportError::NotFound)) => {
                    if !self.is_offline.swap(true, Ordering::Relaxed) {
                        tracing::warn!(%error, "queueing events on disk");
                    }
                }
            }
        }
        if !may_queue(&report) {
            return Err(EventLogError::Unavailable);
        }
        // Later events can overtake queued ones. By its time of ingestion, an old success would then supersede a failure.
        for event in &mut report.events {
            event.at_ms.get_or_insert(now_ms);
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

    async fn forward(&self, report: &ReportRequest) -> Result<IngestCounts, ReportError> {
        let result = self.reporter.report(report).await;
        if let Err(error @ ReportError::QuotaFull { .. }) = &result {
            let mut warned_at = self.quota_warned_at.lock().await;
            if warned_at.is_none_or(|at| at.elapsed() >= QUOTA_WARNING_INTERVAL) {
                *warned_at = Some(Instant::now());
                tracing::warn!(%error, "the upstream refuses events");
            }
        }
        result
    }

    /// Whether events go to the disk, because the last attempt to forward some has failed.
    pub(crate) fn is_queueing(&self) -> bool {
        self.is_offline.load(Ordering::Relaxed)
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
            let (directory, platform, metrics) = (self.directory.clone(), self.platform.clone(), self.queue_metrics.clone());
            let open = move || EventQueue::open(&directory, &platform, metrics);
            let opened = self.platform.spawner.run_blocking("open event queue", open);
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
        while unless_stopped(&mut stop, tokio::time::sleep(DELIVERY_INTERVAL)).await.is_some() {
            let Some(queue) = self.queue.get() else {
                // Without a queue, the next report must try the upstream again.
                self.is_offline.store(false, Ordering::Relaxed);
                continue;
            };
            match self.drain(queue).await {
                Ok(()) => {}
                Err(DeliveryError::Upstream(error)) => tracing::debug!(%error, "cannot forward queued events"),
                Err(DeliveryError::Queue(error)) => tracing::error!(%error, "cannot forward queued events"),
            }
        }
    }

    /// Forwards all queued events that the upstream accepts now.
    async fn drain(&self, queue: &EventQueue) -> Result<(), DeliveryError> {
        let send = |report: ReportRequest| async move { self.forward(&report).await.map(|counts| self.count_discarded(counts)) };
        let mut pass = DeliveryPass::default();
        loop {
            let has_sent = pass.round(queue, &send).await?;
            // An upstream that refuses one product is online for the others.
            self.is_offline.store(false, Ordering::Relaxed);
            if !has_sent {
                return Ok(queue.compact().await?);
            }
        }
    }

    fn count_discarded(&self, IngestCounts { discarded, .. }: IngestCounts) {
        if discarded > 0 {
            tracing::warn!(count = discarded, "the upstream discarded queued events: invalid token or decommissioned device");
            self.queue_metrics.discarded.inc_by(discarded.into());
        }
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
        unless_stopped(&mut stop, self.sightings.run(current, send)).await;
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
            ReportError::Busy | ReportError::QuotaFull { .. } | ReportError::NotFound | ReportError::Unreachable { .. } => {
                Delivery::Failed
            }
        }
    }
}

/// Records a report. If it is refused and has several products, records each separately, because the refusal may concern only one.
/// Any error is still returned: the sender repeats all events, and the cluster deduplicates them.
async fn record_by_product_if_busy<F: Future<Output = Result<IngestCounts, EventLogError>>>(
    report: ReportRequest,
    record: impl Fn(ReportRequest) -> F,
) -> Result<IngestCounts, EventLogError> {
    if report.events.windows(2).all(|pair| pair[0].product == pair[1].product) {
        return record(report).await;
    }
    match record(report.clone()).await {
        Err(EventLogError::Busy | EventLogError::QuotaFull { .. }) => {}
        result => return result,
    }
    let mut total = Ok(IngestCounts::default());
    for part in by_product(report).into_values() {
        let result = record(part).await;
        total = total.and_then(|total| result.map(|counts| sum(total, counts)));
    }
    total
}

fn sum(a: IngestCounts, b: IngestCounts) -> IngestCounts {
    IngestCounts {
        accepted: a.accepted.saturating_add(b.accepted),
        duplicates: a.duplicates.saturating_add(b.duplicates),
        queued: a.queued.saturating_add(b.queued),
        discarded: a.discarded.saturating_add(b.discarded),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::cell::RefCell;
    use std::future::ready;
    use std::io;
    use std::net::SocketAddr;
    use std::sync::atomic::AtomicUsize;
    use std::time::Duration;

    use tidegate_distribution::Authorization;
    use tidegate_eligibility::{Request, Stamp};
    use tidegate_gateway::DeviceToken;
    use tidegate_model::{Catalog, CatalogChange, Created, Object, Product, ProductId, Stored};
    use tidegate_platform::net::NetFuture;
    use tidegate_platform::{Io, KnownNodes, Listener, Network};

    use super::*;
    use crate::event_queue::tests::report;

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

    fn disconnected(directory: PathBuf) -> (Arc<Reports>, Arc<RefusingNetwork>) {
        let network = Arc::new(RefusingNetwork::default());
        let upstreams = Upstreams {
            network: Arc::clone(&network) as Arc<dyn Network>,
            addresses: KnownNodes::fixed(vec!["upstream:1".to_owned()]),
            authorization: Authorization::default(),
        };
        (Arc::new(Reports::new(upstreams, Platform::system(), directory, QueueMetrics::default())), network)
    }

    #[tokio::test]
    async fn a_refused_product_keeps_no_other_in_the_same_request_from_being_recorded() {
        let recorded = RefCell::new(Vec::new());
        let full = || EventLogError::QuotaFull { product: "full".to_owned() };
        let record = |report: ReportRequest| {
            if report.events.iter().any(|event| event.product == "full") {
                return ready(Err(full()));
            }
            recorded.borrow_mut().push(report);
            ready(Ok(IngestCounts::default()))
        };
        let mixed = report(&["app failed a", "full running b", "os succeeded c", "app failed d"]);
        assert_eq!(record_by_product_if_busy(mixed, record).await, Err(full()));
        assert_eq!(recorded.into_inner(), [report(&["app failed a", "app failed d"]), report(&["os succeeded c"])]);
    }

    #[tokio::test]
    async fn a_queued_event_without_a_time_gets_its_time_of_receipt() {
        let directory = tempfile::tempdir().unwrap();
        let (reports, _) = disconnected(directory.path().join("events"));
        let mut sent = report(&["os succeeded a", "os failed b"]);
        sent.events[1].at_ms = Some(5);
        assert_eq!(reports.record(sent, 7, |_| true).await, Ok(IngestCounts { queued: 2, ..IngestCounts::default() }));
        let (_, queued) = reports.queue().await.unwrap().oldest(|_, _| true).await.unwrap();
        assert_eq!(queued[0].events.iter().map(|event| event.at_ms).collect::<Vec<_>>(), [Some(7), Some(5)]);
    }

    #[tokio::test(start_paused = true)]
    async fn unchanged_devices_cause_no_upstream_call_for_an_hour() {
        let body = Product { allow_unregistered: true, ..Product::new(ProductId::new("os").unwrap()) };
        let product = Stored { version: 1, created: Created { config_version: 1, seq: 0 }, body };
        let mut catalog = Catalog::default();
        catalog.apply(&CatalogChange::Put(Object::Product(Arc::new(product))));
        let snapshot = Snapshot::of(&catalog, Stamp { config_version: 1, epoch: 1, applied_index: 1 });
        let directory = tempfile::tempdir().unwrap();
        let (reports, network) = disconnected(directory.path().join("events"));
        let (_running, stop) = watch::channel(false);
        let forward = async |now: Timestamp| {
            let forwarding = reports.forward_sightings(|| Some((snapshot.clone(), now)), stop.clone());
            tokio::time::timeout(Duration::from_secs(1), forwarding).await.unwrap_err();
        };
        let check_all = |now| {
            for device in (0..100).map(|number| format!("d{number}")) {
                let request = Request { product: "os", device: Some(&device), version: Some("1.0.0"), ..Request::default() };
                reports.sightings.record(
                    &catalog,
                    (&request, None),
                    tidegate_gateway::CheckOutcome::Idle,
                    &DeviceToken::default(),
                    now,
                );
            }
        };
        let at = |minute: i64| Timestamp::from_secs(minute * 60);
        forward(at(0)).await;
        // The first check is forwarded, and the one that makes the device regular.
        (0..=3).for_each(|minute| check_all(at(minute)));
        reports.sightings.flush(|_| ready(Delivery::Confirmed)).await;
        for minute in 4..=63 {
            check_all(at(minute));
            forward(at(minute)).await;
            assert_eq!(network.0.load(Ordering::Relaxed) > 0, minute == 63, "minute {minute}");
        }
    }

    #[tokio::test]
    async fn an_edge_that_cannot_queue_retries_its_upstream() {
        let file = tempfile::NamedTempFile::new().unwrap();
        // A directory cannot be created inside a file.
        let (reports, network) = disconnected(file.path().join("events"));
        let (_running, stop) = watch::channel(false);
        let delivering = tokio::spawn(Arc::clone(&reports).deliver(stop));
        for _ in 0..2 {
            let before = network.0.load(Ordering::Relaxed);
            while network.0.load(Ordering::Relaxed) == before {
                assert_eq!(reports.record(ReportRequest::default(), 0, |_| true).await, Err(EventLogError::Unavailable));
            }
        }
        delivering.abort();
    }
}
