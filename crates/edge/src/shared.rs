//! State shared by the tasks of an edge, and its readiness.

use std::collections::BTreeMap;
use std::mem::{Discriminant, discriminant};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use tidegate_distribution::replica::ReplicaError;
use tidegate_distribution::{Authorization, Guards, Scope, Upstreams};
use tidegate_gateway::admission::{Rules, Sender, admit};
use tidegate_gateway::{DeviceToken, EventLogError, IngestCounts, MonitoringProof, event_rules};
use tidegate_model::Timestamp;
use tidegate_pieces::PieceCache;
use tidegate_platform::{Freshness, KnownNodes, Network, Platform};
use tidegate_proto::edge::v1::ReportRequest;
use tidegate_store::{Fault, PieceStore};
use tokio::sync::Semaphore;

use crate::config::Config;
use crate::limits::FOLLOWERS_MAX;
use crate::metrics::Metrics;
use crate::payloads::Upstream;
use crate::refusal::explain;
use crate::report_parts;
use crate::reports::Reports;
use crate::snapshot_store::SnapshotStore;

pub(crate) struct Shared {
    pub(crate) config: Config,
    pub(crate) scope: Scope,
    pub(crate) platform: Platform,
    pub(crate) snapshots: SnapshotStore,
    pub(crate) guards: ArcSwap<Guards>,
    pub(crate) freshness: Freshness,
    pub(crate) monitoring: MonitoringProof,
    pub(crate) upstreams: Arc<KnownNodes>,
    /// Sent upstream, and required by the admin listener.
    pub(crate) authorization: Authorization,
    pub(crate) followers: Arc<Semaphore>,
    pub(crate) metrics: Metrics,
    pub(crate) reports: Arc<Reports>,
    pub(crate) payloads: Arc<PieceCache>,
    pub(crate) failures: crate::recent_failures::RecentFailures,
    is_open: AtomicBool,
    is_connected: AtomicBool,
    /// Rejected upstreams with the reason, until a probe succeeds.
    refusals: Mutex<BTreeMap<String, (Discriminant<ReplicaError>, String)>>,
}

impl Shared {
    /// Fails if the file cache cannot be opened.
    pub(crate) fn new(
        config: Config,
        scope: Scope,
        platform: Platform,
        upstream: Arc<dyn Network>,
        metrics: Metrics,
    ) -> Result<Self, Fault> {
        let authorization = Authorization::default();
        authorization.set(config.authorization.as_ref().and_then(|text| text.parse().ok()));
        let addresses = KnownNodes::open(Arc::clone(&platform.vfs), &config.data_dir, config.upstreams.clone());
        let upstreams = Upstreams { network: upstream, addresses: Arc::clone(&addresses), authorization: authorization.clone() };
        let reports = Arc::new(Reports::new(upstreams, platform.clone(), config.data_dir.join("events"), metrics.queue.clone()));
        let store = PieceStore::open(Arc::clone(&platform.vfs), &config.data_dir.join("payloads"))?;
        let (source, spawner) = (Arc::new(Upstream(Arc::clone(&reports))), Arc::clone(&platform.spawner));
        let payloads = PieceCache::bounded(store, source, spawner, config.payload_bytes)?;
        Ok(Self {
            upstreams: addresses,
            authorization,
            reports,
            payloads,
            scope,
            snapshots: SnapshotStore::default(),
            guards: ArcSwap::default(),
            freshness: Freshness::new(Arc::clone(&platform.clock), config.max_staleness),
            monitoring: MonitoringProof::new(Arc::clone(&platform.clock)),
            followers: Arc::new(Semaphore::new(FOLLOWERS_MAX)),
            metrics,
            failures: Default::default(),
            is_open: AtomicBool::new(true),
            is_connected: AtomicBool::new(false),
            refusals: Mutex::default(),
            config,
            platform,
        })
    }

    /// Forwards or queues install events. The node that receives them verifies their device tokens.
    pub(crate) async fn record(&self, report: ReportRequest) -> Result<IngestCounts, EventLogError> {
        // Validation needs a catalog.
        let compiled = self.snapshots.load().ok_or(EventLogError::Unavailable)?;
        let unknown = event_rules::check_senders(&compiled.verified.catalog, &report.events).err();
        drop(compiled);
        // This catalog may lack a new product or device, so only a node refuses one. Its refusal names no field.
        match (self.reports.record(report, self.freshness.decision_wall_ms(), |report| self.admits(report)).await, unknown) {
            (Err(EventLogError::Invalid { .. }), Some(unknown)) => Err(unknown.into()),
            (result, _) => result,
        }
    }

    /// Whether this edge's catalog admits all events. Queueing others would promise a delivery that the node is expected to discard.
    /// The edge cannot discard them itself, because its catalog may lack a new token.
    fn admits(&self, report: &ReportRequest) -> bool {
        let Some(compiled) = self.snapshots.load() else { return false };
        let (guards, now) = (self.guards.load(), Timestamp::from_millis(self.freshness.decision_wall_ms()));
        report_parts::events(report.clone()).all(|(event, token)| {
            admit(
                Rules { catalog: &compiled.verified.catalog, trust: &guards.products, now },
                &event.product,
                &event.device,
                Sender::Device(&DeviceToken::new(&token)),
            )
            .inspect_err(|reason| tracing::debug!(product = event.product, ?reason, "refused to queue events"))
            .is_ok()
        })
    }

    /// Starts draining.
    pub(crate) fn close(&self) {
        self.is_open.store(false, Ordering::Release);
    }

    /// False while draining.
    pub(crate) fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Acquire)
    }

    /// Whether the edge is open and fresh.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_open() && self.freshness.current_staleness().is_some_and(|age| age <= self.config.max_staleness)
    }

    pub(crate) fn withholds_rollouts(&self) -> bool {
        !tidegate_check::is_monitored(self.monitoring.age(), self.config.max_staleness)
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.is_connected.load(Ordering::Relaxed)
    }

    pub(crate) fn set_connected(&self, is_connected: bool) {
        self.is_connected.store(is_connected, Ordering::Relaxed);
    }

    /// Records a rejected upstream. Returns the explanation if the reason is new.
    pub(crate) fn refuse(&self, upstream: &str, refused: &ReplicaError) -> Option<String> {
        let cluster_id = self.snapshots.load().map(|compiled| compiled.verified.cluster_id);
        let (kind, why) = (discriminant(refused), explain(refused, cluster_id, &self.config.data_dir));
        let mut refusals = self.refusals.lock().expect("no panic happens under this lock");
        let known = refusals.insert(upstream.to_owned(), (kind, why.clone()));
        known.is_none_or(|(known, _)| known != kind).then_some(why)
    }

    pub(crate) fn is_refused(&self, upstream: &str) -> bool {
        self.refusals.lock().expect("no panic happens under this lock").contains_key(upstream)
    }

    pub(crate) fn clear_refusals(&self) {
        self.refusals.lock().expect("no panic happens under this lock").clear();
    }

    /// Why the edge is not ready, if it is not.
    pub(crate) fn unready(&self) -> Option<String> {
        if !self.is_open() {
            return Some("draining".to_owned());
        }
        let age = self.freshness.current_staleness();
        if age.is_some_and(|age| age <= self.config.max_staleness) {
            return None;
        }
        if let Some(rejection) = self.rejections().into_iter().next() {
            return Some(rejection);
        }
        let cause = if self.is_connected() { "the upstream is stale" } else { "not connected to an upstream" };
        Some(match age {
            Some(age) => format!("no proof of freshness for {} s: {cause}", age.as_secs()),
            None => format!("no proof of freshness: {cause}"),
        })
    }

    /// One line for each rejected upstream.
    fn rejections(&self) -> Vec<String> {
        let refusals = self.refusals.lock().expect("no panic happens under this lock");
        refusals.iter().map(|(upstream, (_, why))| format!("{upstream} was rejected: {why}")).collect()
    }

    /// Active alarms, one line each.
    pub(crate) fn alarms(&self) -> Vec<String> {
        let clock =
            self.freshness.clock_alarm_ms().map(|ahead_ms| format!("the wall clock is {ahead_ms} ms ahead of the upstream's"));
        let disconnected = (!self.is_connected()).then(|| "not connected to an upstream".to_owned());
        let withheld = (self.is_ready() && self.withholds_rollouts())
            .then(|| "gated rollouts are withheld: device reports cannot be delivered or judged".to_owned());
        self.rejections().into_iter().chain(clock).chain(disconnected).chain(withheld).collect()
    }

    pub(crate) fn refresh_metrics(&self) {
        let metrics = &self.metrics;
        let compiled = self.snapshots.load();
        let gauge = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        metrics.config_version.set(compiled.as_ref().map_or(0, |compiled| gauge(compiled.verified.stamp.config_version)));
        metrics.objects.set(compiled.as_ref().map_or(0, |compiled| gauge(compiled.verified.catalog.len() as u64)));
        metrics.ready.set(i64::from(self.is_ready()));
        metrics.rollouts_withheld.set(i64::from(self.withholds_rollouts()));
        metrics.connected.set(i64::from(self.is_connected()));
        metrics.staleness.set(self.freshness.current_staleness().map_or(-1.0, |age| age.as_secs_f64()));
        metrics.stops.set(gauge(self.snapshots.stops_count() as u64));
        metrics.followers.set(gauge((FOLLOWERS_MAX - self.followers.available_permits().min(FOLLOWERS_MAX)) as u64));
        metrics.clock_alarm.set(i64::from(self.freshness.clock_alarm_ms().is_some()));
    }
}
