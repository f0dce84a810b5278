//! The real gateway and the real handling of reports, over the virtual cluster. Each request takes one second.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_body_util::{BodyExt as _, Full};
use prometheus_client::registry::Registry;
use tidegate_check::{SnapshotGuard, Stop, Target};
use tidegate_eligibility::{Request, Snapshot};
use tidegate_events::record_in_memory;
use tidegate_fleet::{FleetState, Register, Written};
use tidegate_gateway::gateway::GatewayOptions;
use tidegate_gateway::limits::{SIGHTING_INDEX_TICKS, SIGHTINGS_INTERVAL};
use tidegate_gateway::{
    CheckOutcome, Delivery, DeviceStateView, DeviceToken, EventLogError, Gateway, IngestCounts, Metrics, PinnedSnapshot,
    ReadConsistency, RegisterWrite, Sightings, SnapshotSource, Status,
};
use tidegate_model::withdrawal::UNHEALTHY_ATTRIBUTE;
use tidegate_model::{BundleId, Catalog, DeviceKey, ProductId, ReleaseId, Span, Timestamp, Updater};
use tidegate_platform::{Platform, SeededRandom};
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::edge::v1::Sighting;

use crate::cluster::Cluster;

const STALENESS_MAX: Duration = Duration::from_secs(5);

/// Faults that are planted between the gateway and the fleet state, to show that the property can fail.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    UnknownVersionsAreIgnored,
    DamageIsIgnored,
    OffersAreNotRecorded,
}

pub struct Node {
    source: Source,
    gateway: Gateway,
    /// Each line with the key of its device, or none.
    transcript: Mutex<Vec<(String, String)>>,
}

#[derive(Clone)]
struct Source {
    cluster: Arc<Mutex<Cluster>>,
    sightings: Arc<Sightings>,
    fault: Option<Fault>,
}

/// The cluster at one instant.
struct View {
    snapshot: Snapshot,
    fleet_state: FleetState,
    now: Timestamp,
}

impl Node {
    pub fn new(cluster: Cluster, fault: Option<Fault>) -> Self {
        let (source, mut registry) =
            (Source { cluster: Arc::new(cluster.into()), sightings: Arc::default(), fault }, Registry::default());
        let platform = Platform { random: Arc::new(SeededRandom::new(1)), ..Platform::system() };
        let (metrics, options) =
            (Metrics::register(&mut registry), GatewayOptions { serves_all_protocols: true, ..Default::default() });
        let gateway = Gateway::new(source.clone(), &platform, metrics, Arc::new(registry), options);
        Self { source, gateway, transcript: Mutex::default() }
    }

    pub fn cluster(&self) -> MutexGuard<'_, Cluster> {
        self.source.cluster()
    }

    /// Runs `work` beside the gateway's background task.
    pub async fn serving<T>(&self, work: impl Future<Output = T>) -> T {
        let current = || Some(self.source.view()).map(|view| (view.snapshot, view.now));
        tokio::select! {
            biased;
            result = work => result,
            () = self.source.sightings.run(current, |batch| self.source.deliver(batch)) => unreachable!("it never returns"),
        }
    }

    /// Runs the controller, and lets the gateway catch up with the catalog in Tokio's virtual time.
    pub async fn run_until(&self, until: Timestamp) {
        self.cluster().run_until(until).expect("the controller converges");
        tokio::time::sleep(SIGHTINGS_INTERVAL * (SIGHTING_INDEX_TICKS as u32 + 1)).await;
    }

    pub fn pass_a_second(&self) {
        let mut cluster = self.cluster();
        cluster.now = cluster.now.plus(Span::from_secs(1));
    }

    pub async fn deliver_sightings(&self) {
        self.source.sightings.flush(|batch| self.source.deliver(batch)).await;
    }

    /// Sends a request such as `GET /path` for a device, and returns the status and the body.
    pub async fn send(&self, key: &str, line: &str, headers: &[(&str, &str)], body: String) -> (u16, String) {
        let (method, target) = line.split_once(' ').expect("a method and a target");
        let request = http::Request::builder().method(method).uri(target).header("host", "updates.example");
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        self.pass_a_second();
        let response = self.gateway.handle(request.body(Full::new(Bytes::from(body.clone()))).expect("it is valid")).await;
        let status = response.status().as_u16();
        let text = response.into_body().collect().await.expect("the body is in memory").to_bytes();
        let text = String::from_utf8_lossy(&text).into_owned();
        let offer = super::machine::offered_in(&text).map(|version| format!(" offers {version}")).unwrap_or_default();
        self.note(key, &format!("  {line} {body:.150} -> {status}{offer}"));
        (status, text)
    }

    pub fn note(&self, key: &str, text: &str) {
        let line = format!("{} {text}", &self.cluster().now.to_string()[11..19]);
        self.transcript.lock().expect("no thread has panicked").push((key.to_owned(), line));
    }

    /// What the operator and one device have done.
    pub fn transcript(&self, key: &str) -> String {
        let lines = self.transcript.lock().expect("no thread has panicked");
        Vec::from_iter(lines.iter().filter(|(of, _)| of.is_empty() || of == key).map(|(_, line)| line.as_str())).join("\n")
    }
}

impl Source {
    fn cluster(&self) -> MutexGuard<'_, Cluster> {
        self.cluster.lock().expect("no thread has panicked")
    }

    fn view(&self) -> View {
        let cluster = self.cluster();
        View { snapshot: cluster.snapshot.clone(), fleet_state: cluster.fleet_state.clone(), now: cluster.now }
    }

    fn ingest(&self, events: Vec<InstallEvent>, sightings: Vec<Sighting>) {
        let tidegate_virtual::Cluster { state, fleet_state, now, .. } = &mut **self.cluster();
        record_in_memory(fleet_state, state.catalog(), (events, sightings), *now).expect("the gateway makes valid events");
    }

    async fn deliver(&self, mut batch: Vec<Sighting>) -> Delivery {
        for sighting in &mut batch {
            match self.fault {
                Some(Fault::UnknownVersionsAreIgnored) if sighting.version.starts_with('0') => sighting.version.clear(),
                Some(Fault::DamageIsIgnored) => drop(sighting.attributes.remove(UNHEALTHY_ATTRIBUTE)),
                Some(Fault::OffersAreNotRecorded) => sighting.offered.clear(),
                Some(Fault::UnknownVersionsAreIgnored) | None => {}
            }
        }
        self.ingest(Vec::new(), batch);
        Delivery::Confirmed
    }
}

impl SnapshotSource for Source {
    fn current(&self) -> Option<PinnedSnapshot<'_>> {
        Some(Box::new(self.view()))
    }

    fn decision_now(&self) -> Timestamp {
        self.cluster().now
    }

    fn max_staleness(&self) -> Duration {
        STALENESS_MAX
    }

    fn ensure_fresh(&self, _bound: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    fn record_sighting(
        &self,
        catalog: &Catalog,
        check: (&Request<'_>, Option<Updater>),
        outcome: CheckOutcome<'_>,
        token: &DeviceToken,
        at: Timestamp,
    ) {
        self.sightings.record(catalog, check, outcome, token, at);
    }

    fn record(&self, events: Vec<InstallEvent>, _: DeviceToken) -> BoxFuture<'_, Result<IngestCounts, EventLogError>> {
        self.ingest(events, Vec::new());
        Box::pin(async { Ok(IngestCounts::default()) })
    }

    fn device_state(&self, _: ReadConsistency) -> BoxFuture<'_, Option<Box<dyn DeviceStateView>>> {
        Box::pin(async { Some(Box::new(self.view()) as Box<dyn DeviceStateView>) })
    }

    fn write_register(&self, write: RegisterWrite) -> BoxFuture<'_, Result<bool, EventLogError>> {
        let new = Register { revision: write.expected_revision + 1, value: write.value[..].into() };
        let written = self.cluster().fleet_state.write_register(write.key, write.expected_revision, new);
        Box::pin(async move { Ok(written == Written::Yes) })
    }

    fn node(&self) -> &str {
        "node"
    }

    fn is_ready(&self) -> bool {
        true
    }

    fn status(&self) -> Status {
        Status::default()
    }
}

impl SnapshotGuard for View {
    fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    fn stopped(&self, _release: Option<&str>, _bundle: &str) -> Option<Stop> {
        None
    }

    fn max_staleness(&self) -> Option<Duration> {
        Some(STALENESS_MAX)
    }

    fn staleness(&self) -> Option<Duration> {
        Some(Duration::ZERO)
    }

    fn monitoring_age(&self) -> Option<Duration> {
        Some(Duration::ZERO)
    }

    fn has_failed(&self, device: &str, target: &Target<'_>) -> bool {
        DeviceKey::new(device).is_ok_and(|key| self.fleet_state.has_failed(&target.bundle.product, &key, &target.bundle.id))
    }
}

impl DeviceStateView for View {
    fn running_release(&self, product: &ProductId, device: &DeviceKey) -> Option<ReleaseId> {
        self.fleet_state.running_release(product, device)
    }

    fn blocks_retry(&self, product: &ProductId, device: &DeviceKey, bundle: &BundleId) -> bool {
        self.fleet_state.blocks_retry(product, device, bundle, self.now)
    }

    fn register(&self, key: &str) -> Option<(u64, Bytes)> {
        Some(self.fleet_state.register(key).map(|it| (it.revision, Bytes::copy_from_slice(&it.value))).unwrap_or_default())
    }
}
