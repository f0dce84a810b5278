//! A small catalog and a scriptable snapshot source.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use prometheus_client::registry::Registry;
use serde_json::Value;
use tidegate_check::{SnapshotGuard, Stop};
use tidegate_eligibility::{Snapshot, Stamp, compile};
use tidegate_gateway::gateway::GatewayOptions;
use tidegate_gateway::{
    Body, DeviceStateView, DeviceToken, EventLogError, Gateway, IngestCounts, Member, MemberState, Metrics, PinnedSnapshot,
    ReadConsistency, RegisterWrite, SnapshotSource, Status,
};
use tidegate_model::{
    Artifact, Bundle, BundleId, Catalog, CatalogChange, Cohort, CohortId, Created, DeviceKey, Digests, Exposure, Gate,
    GraphPlacement, InstallMode, Object, Outcomes, Policy, Product, ProductId, Release, ReleaseId, Requirement, Rollout,
    RolloutState, Salt, Selector, Span, Stage, Stored, Timestamp, Urgency, VersionText,
};
use tidegate_platform::{Platform, SeededRandom};
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};
use tokio::sync::Notify;

/// 2026-01-01T00:00:00Z.
pub const NOW: Timestamp = Timestamp::from_secs(1_767_225_600);
/// The node's own bound on staleness.
pub const BOUND: Duration = Duration::from_secs(5);
/// Poll interval of every product here.
pub const POLL: Span = Span::from_secs(300);

fn stored<T>(seq: u32, body: T) -> Arc<Stored<T>> {
    Arc::new(Stored { version: 1, created: Created { config_version: 7, seq }, body })
}

/// The parameters of a test product.
pub struct ProductSpec {
    /// Its id; ids of everything in it begin with it.
    pub id: &'static str,
    /// Its bound on staleness.
    pub max_staleness: Option<Span>,
    /// Whether it flattens reasons.
    pub flatten_reasons: bool,
    /// States of its two releases.
    pub states: [RolloutState; 2],
}

/// A product with cohort `stable` and two releases: `ID-r0` (1.0.0), and `ID-r1` (2.0.0) after it.
fn product(spec: &ProductSpec) -> Vec<Object> {
    let id = ProductId::new(spec.id).unwrap();
    let cohort = CohortId::new("stable").unwrap();
    let name = |kind: &str| format!("{}-{kind}", spec.id);
    let bundle = |number: u32, version: &str| {
        stored(
            number,
            Bundle {
                version: Some(VersionText::new(version).unwrap()),
                artifacts: vec![Artifact {
                    name: "image".to_owned(),
                    size: 1_048_576,
                    sha256: "ab".repeat(32),
                    base_sha256: None,
                    url: Some("https://updates.example/image?a=\"1\"".to_owned()),
                    digests: Digests { md5: Some("ab".repeat(16)), sha1: Some("ab".repeat(20)), sha512: Some("ab".repeat(64)) },
                    signature: Some("c2lnbmVk".to_owned()),
                    platform: None,
                }],
                ..Bundle::new(BundleId::new(&name(&format!("b{number}"))).unwrap(), id.clone())
            },
        )
    };
    let release = |number: u32, version: &str, next: Option<ReleaseId>, state: RolloutState| {
        let rollout = Rollout {
            state,
            salt: Some(Salt([7; 16])),
            stage_opened_at: Some(Timestamp::from_secs(1)),
            activated_at: Some(Timestamp::from_secs(1)),
            paused_at: (state == RolloutState::Paused).then_some(Timestamp::from_secs(2)),
            was_completed: state == RolloutState::Completed,
            ..Rollout::draft()
        };
        stored(
            number,
            Release {
                id: ReleaseId::new(&name(&format!("r{number}"))).unwrap(),
                product: id.clone(),
                cohort: cohort.clone(),
                bundle: BundleId::new(&name(&format!("b{number}"))).unwrap(),
                version: Some(VersionText::new(version).unwrap()),
                version_requirement: None,
                required: false,
                disabled: false,
                dead_end: false,
                requirement: Requirement::default(),
                urgency: Urgency::Normal,
                install_mode: InstallMode::Auto,
                published_at: None,
                notes: String::new(),
                consents: BTreeSet::new(),
                place: GraphPlacement::Latest,
                linked: true,
                next,
                rollout,
            },
        )
    };
    let latest = ReleaseId::new(&name("r1")).unwrap();
    vec![
        Object::Product(stored(
            0,
            Product {
                allow_unregistered: true,
                default_cohort: Some(cohort.clone()),
                max_staleness: spec.max_staleness,
                poll_interval: Some(POLL),
                flatten_reasons: spec.flatten_reasons,
                version_identifies_release: Some(true),
                ..Product::new(id.clone())
            },
        )),
        Object::Cohort(stored(1, Cohort::new(cohort.clone(), id.clone()))),
        Object::Bundle(bundle(0, "1.0.0")),
        Object::Bundle(bundle(1, "2.0.0")),
        Object::Release(release(0, "1.0.0", Some(latest), spec.states[0])),
        Object::Release(release(1, "2.0.0", None, spec.states[1])),
    ]
}

/// A product with default settings.
pub fn plain(id: &'static str, states: [RolloutState; 2]) -> ProductSpec {
    ProductSpec { id, max_staleness: None, flatten_reasons: false, states }
}

/// Products `os` (offers), `tight` (offers, bound 1 s), `held` (paused) and `quiet` (paused, flattens).
pub fn snapshot(config_version: u64) -> Snapshot {
    let plain = |id, latest| plain(id, [RolloutState::Completed, latest]);
    let specs = [
        plain("os", RolloutState::Completed),
        ProductSpec { max_staleness: Some(Span::from_secs(1)), ..plain("tight", RolloutState::Completed) },
        plain("held", RolloutState::Paused),
        ProductSpec { flatten_reasons: true, ..plain("quiet", RolloutState::Paused) },
    ];
    snapshot_of(&specs, config_version)
}

/// A snapshot of these products.
pub fn snapshot_of(specs: &[ProductSpec], config_version: u64) -> Snapshot {
    snapshot_with(specs, config_version, |_| {})
}

/// Like [`snapshot_of`], with every release edited by `edit`.
pub fn snapshot_with(specs: &[ProductSpec], config_version: u64, edit: impl Fn(&mut Release)) -> Snapshot {
    let edited = |mut object: Object| {
        if let Object::Release(stored) = &mut object {
            edit(&mut Arc::make_mut(stored).body);
        }
        CatalogChange::Put(object)
    };
    let changes: Vec<CatalogChange> = specs.iter().flat_map(product).map(edited).collect();
    let mut catalog = Catalog::default();
    for change in &changes {
        catalog.apply(change);
    }
    let stamp = Stamp { config_version, epoch: 1, applied_index: config_version + 3 };
    compile(&Snapshot::empty(), &catalog, &changes, stamp)
}

/// The next snapshot, with the product `os` edited.
pub fn with_edited_os(snapshot: &Snapshot, edit: impl FnOnce(&mut Product)) -> Snapshot {
    let mut catalog = snapshot.catalog().clone();
    let mut product = Arc::clone(catalog.products().get("os").unwrap());
    edit(&mut Arc::make_mut(&mut product).body);
    let change = CatalogChange::Put(Object::Product(product));
    catalog.apply(&change);
    compile(snapshot, &catalog, &[change], Stamp { config_version: snapshot.stamp().config_version + 1, ..snapshot.stamp() })
}

/// The next snapshot, in which this gate decides on `os-r1`.
pub fn with_gate(snapshot: &Snapshot, gate: Gate) -> Snapshot {
    let stages = vec![Stage {
        name: "all".to_owned(),
        selector: Selector::default(),
        exposure: Exposure::All,
        domains: None,
        gate: Some(gate),
    }];
    let change =
        CatalogChange::Put(Object::Policy(stored(9, Policy { stages, ..Policy::implicit(ReleaseId::new("os-r1").unwrap()) })));
    let mut catalog = snapshot.catalog().clone();
    catalog.apply(&change);
    compile(snapshot, &catalog, &[change], Stamp { config_version: snapshot.stamp().config_version + 1, ..snapshot.stamp() })
}

/// The state of the source, which a test may change while requests run.
pub struct Script {
    /// The newest snapshot.
    pub snapshot: Option<Snapshot>,
    /// Age of views, as the clock shows it now.
    pub staleness: Option<Duration>,
    /// Age of the proof of monitoring.
    pub monitoring_age: Option<Duration>,
    /// Added to the age whenever the decision time is read, to simulate a stall.
    pub stop: Duration,
    /// The decision time.
    pub now: Timestamp,
    /// The result of the next probe.
    pub probe: Option<(Snapshot, Duration)>,
    /// Release on the stop list.
    pub stopped: Option<(String, Stop)>,
    /// Whether the process is ready.
    pub is_ready: bool,
    /// Why it is not ready.
    pub unready: Option<String>,
    /// The result of ingesting events.
    pub events: Result<IngestCounts, EventLogError>,
    /// Ingested events.
    pub recorded: Vec<InstallEvent>,
    /// Replicated registers; `None` simulates a lost quorum.
    pub registers: Option<BTreeMap<String, (u64, Bytes)>>,
    /// Simulates a disk error after the quorum was confirmed.
    pub do_reads_fail: bool,
    /// Calls in their order.
    pub calls: Vec<&'static str>,
}

/// A source under the control of a test.
#[derive(Clone)]
pub struct Fake {
    pub script: Arc<Mutex<Script>>,
    /// While set, probes wait for the notification.
    pub gate: Arc<Mutex<Option<Arc<Notify>>>>,
    /// Notified when a probe starts.
    probing: Arc<Notify>,
}

/// The fake's snapshot guard.
struct FakeGuard<'a>(&'a Fake, Snapshot);

impl SnapshotGuard for FakeGuard<'_> {
    fn snapshot(&self) -> &Snapshot {
        &self.1
    }

    fn stopped(&self, release: Option<&str>, _bundle: &str) -> Option<Stop> {
        let script = self.0.script.lock().unwrap();
        script.stopped.as_ref().filter(|(id, _)| Some(id.as_str()) == release).map(|(_, stop)| *stop)
    }

    fn max_staleness(&self) -> Option<Duration> {
        Some(BOUND)
    }

    fn staleness(&self) -> Option<Duration> {
        let mut script = self.0.script.lock().unwrap();
        script.calls.push("staleness");
        script.staleness
    }

    fn monitoring_age(&self) -> Option<Duration> {
        self.0.script.lock().unwrap().monitoring_age
    }
}

impl Fake {
    /// A source with a fresh snapshot of config version 9.
    pub fn new() -> Self {
        let script = Script {
            snapshot: Some(snapshot(9)),
            staleness: Some(Duration::from_micros(11_500)),
            monitoring_age: Some(Duration::ZERO),
            stop: Duration::ZERO,
            now: NOW,
            probe: None,
            stopped: None,
            is_ready: true,
            unready: None,
            events: Ok(IngestCounts::default()),
            recorded: Vec::new(),
            registers: Some(BTreeMap::new()),
            do_reads_fail: false,
            calls: Vec::new(),
        };
        Self { script: Arc::new(Mutex::new(script)), gate: Arc::default(), probing: Arc::new(Notify::new()) }
    }

    /// Edits the script.
    pub fn set(&self, change: impl FnOnce(&mut Script)) {
        change(&mut self.script.lock().unwrap());
    }

    /// Waits until a probe has begun.
    pub async fn probe_begun(&self) {
        tokio::time::timeout(Duration::from_secs(10), self.probing.notified()).await.expect("a probe begins");
    }

    /// Takes the recorded calls.
    pub fn calls(&self) -> Vec<&'static str> {
        std::mem::take(&mut self.script.lock().unwrap().calls)
    }
}

impl DeviceStateView for Fake {
    fn running_release(&self, _product: &ProductId, _device: &DeviceKey) -> Option<ReleaseId> {
        None
    }

    fn blocks_retry(&self, product: &ProductId, device: &DeviceKey, _bundle: &BundleId) -> bool {
        let script = self.script.lock().unwrap();
        let mut own = script.recorded.iter().filter(|event| event.product == product.as_str() && event.device == device.as_str());
        own.next_back().is_some_and(|event| event.kind() == InstallEventKind::Failed)
    }

    fn register(&self, key: &str) -> Option<(u64, Bytes)> {
        let script = self.script.lock().unwrap();
        let registers = script.registers.as_ref().filter(|_| !script.do_reads_fail)?;
        Some(registers.get(key).cloned().unwrap_or_default())
    }
}

impl SnapshotSource for Fake {
    fn current(&self) -> Option<PinnedSnapshot<'_>> {
        let mut script = self.script.lock().unwrap();
        script.calls.push("current");
        script.snapshot.clone().map(|snapshot| Box::new(FakeGuard(self, snapshot)) as PinnedSnapshot<'_>)
    }

    fn decision_now(&self) -> Timestamp {
        let mut script = self.script.lock().unwrap();
        script.calls.push("decision_now");
        script.staleness = script.staleness.map(|age| age + script.stop);
        script.now
    }

    fn max_staleness(&self) -> Duration {
        BOUND
    }

    fn ensure_fresh(&self, _bound: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.script.lock().unwrap().calls.push("ensure_fresh");
            let gate = self.gate.lock().unwrap().clone();
            self.probing.notify_one();
            if let Some(gate) = gate {
                gate.notified().await;
            }
            let mut script = self.script.lock().unwrap();
            if let Some((snapshot, staleness)) = script.probe.take() {
                script.snapshot = Some(snapshot);
                script.staleness = Some(staleness);
            }
        })
    }

    fn record(&self, events: Vec<InstallEvent>, _: DeviceToken) -> BoxFuture<'_, Result<IngestCounts, EventLogError>> {
        let mut script = self.script.lock().unwrap();
        script.recorded.extend(events);
        Box::pin(std::future::ready(script.events.clone()))
    }

    fn device_state(&self, _recall: ReadConsistency) -> BoxFuture<'_, Option<Box<dyn DeviceStateView>>> {
        let memory = self.script.lock().unwrap().registers.is_some().then(|| Box::new(self.clone()) as Box<dyn DeviceStateView>);
        Box::pin(std::future::ready(memory))
    }

    fn write_register(&self, write: RegisterWrite) -> BoxFuture<'_, Result<bool, EventLogError>> {
        let mut script = self.script.lock().unwrap();
        let written = script.registers.as_mut().ok_or(EventLogError::Unavailable).map(|registers| {
            let known = registers.get(&write.key).map_or(0, |(revision, _)| *revision);
            if known == write.expected_revision {
                registers.insert(write.key, (known + 1, write.value));
            }
            known == write.expected_revision
        });
        Box::pin(std::future::ready(written))
    }

    fn node(&self) -> &str {
        "2"
    }

    fn is_ready(&self) -> bool {
        self.script.lock().unwrap().is_ready
    }

    fn unready_reason(&self) -> Option<String> {
        self.script.lock().unwrap().unready.clone()
    }

    fn outcomes(&self, _release: &ReleaseId) -> BTreeMap<Option<u32>, Outcomes> {
        let tried = Outcomes { attempted: 4, succeeded: 2, failed: 1, running: 1, ..Outcomes::default() };
        BTreeMap::from([(None, tried), (Some(0), tried)])
    }

    fn status(&self) -> Status {
        Status {
            console_url: None,
            term: Some(3),
            leader: Some("1".to_owned()),
            members: vec![Member {
                node: "1".to_owned(),
                role: "leader".to_owned(),
                device_addr: "127.0.0.1:7401".to_owned(),
                matched_index: Some(12),
                state: MemberState::Up,
                ..Member::default()
            }],
            alarms: Vec::new(),
        }
    }
}

/// A gateway over `fake`, with jitter from a fixed seed.
pub fn gateway(fake: &Fake) -> Arc<Gateway> {
    gateway_within(fake, GatewayOptions::default())
}

/// The same with other limits.
pub fn gateway_within(fake: &Fake, bounds: GatewayOptions) -> Arc<Gateway> {
    Arc::new(unshared(fake, bounds))
}

/// The same for one owner.
pub fn unshared(fake: &Fake, bounds: GatewayOptions) -> Gateway {
    let mut registry = Registry::default();
    let metrics = Metrics::register(&mut registry);
    let platform = Platform { random: Arc::new(SeededRandom::new(1)), ..Platform::system() };
    Gateway::new(fake.clone(), &platform, metrics, Arc::new(registry), bounds)
}

/// A buffered response.
#[derive(Debug)]
pub struct TestResponse {
    pub status: StatusCode,
    pub headers: http::HeaderMap,
    pub body: Bytes,
}

impl TestResponse {
    /// The body as JSON.
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {:?}", self.body))
    }

    /// A header as text; empty if there is none.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    /// `code` of a problem document.
    pub fn code(&self) -> String {
        assert_eq!(self.header("content-type"), "application/problem+json", "{self:?}");
        self.json()["code"].as_str().unwrap().to_owned()
    }

    pub async fn read(response: Response<Body>) -> Self {
        let (head, body) = response.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        Self { status: head.status, headers: head.headers, body }
    }
}

/// Sends one request in process.
pub async fn send(gateway: &Gateway, method: Method, target: &str, body: impl Into<Bytes>) -> TestResponse {
    send_with(gateway, method, target, &[], body).await
}

/// Sends one request with headers in process.
pub async fn send_with(
    gateway: &Gateway,
    method: Method,
    target: &str,
    headers: &[(&str, &str)],
    body: impl Into<Bytes>,
) -> TestResponse {
    let mut request = Request::builder().method(method).uri(target);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    TestResponse::read(gateway.handle(request.body(Full::new(body.into())).unwrap()).await).await
}

/// Posts a check.
pub async fn post(gateway: &Gateway, body: impl Into<Bytes>) -> TestResponse {
    send(gateway, Method::POST, "/v1/check", body).await
}

/// A gateway whose products serve every protocol.
pub fn with_all_protocols(fake: &Fake) -> Arc<Gateway> {
    gateway_within(fake, GatewayOptions { serves_all_protocols: true, ..GatewayOptions::default() })
}
