//! Server and follower over loopback, through disconnects, restores and wrong upstreams.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidegate_distribution::{
    Authorization, Batch, Event, FollowError, Following, Origin, RecentBatches, Replica, ReportError, Reporter, Roots, Scope,
    Sink, Snapshots, StampedCatalog, Stop, StopCode, StreamError, Subject, Upstreams, VerifiedCatalog, incoming,
};
use tidegate_eligibility::Stamp;
use tidegate_model::{
    Bundle, BundleId, BundleState, Catalog, CatalogChange, Created, Hold, HoldId, HoldKind, HoldScope, Object, Principal,
    ProductId, Stored, Timestamp,
};
use tidegate_platform::net::NetFuture;
use tidegate_platform::{Freshness, Io, KnownNodes, Listener, Network, Platform, Spawner, SystemClock, TcpNetwork};
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::edge::v1::snapshot_service_server::SnapshotServiceServer;
use tidegate_proto::edge::v1::{
    FetchPieceListRequest, FetchPieceListResponse, FetchPieceRequest, FetchPieceResponse, RelayRequest, RelayResponse,
    ReportRequest, ReportResponse,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tonic::{Code, Status};

const TIMEOUT: Duration = Duration::from_secs(30);

fn hold(id: &str, reason: &str) -> Object {
    let body = Hold {
        id: HoldId::new(id).unwrap(),
        product: ProductId::new("app").unwrap(),
        scope: HoldScope::Product,
        kind: HoldKind::Freeze,
        release: None,
        bundle: None,
        from: Timestamp::from_secs(0),
        until: None,
        window: None,
        critical_pierces: false,
        reason: reason.to_owned(),
        author: Principal::new("ops").unwrap(),
    };
    Object::Hold(Arc::new(Stored { version: 1, created: Created { config_version: 1, seq: 0 }, body }))
}

/// An origin whose catalog the test writes.
struct FakeOrigin {
    cluster_id: u128,
    scope: Scope,
    platform: Platform,
    present: Mutex<StampedCatalog>,
    recent: Mutex<RecentBatches>,
    versions: watch::Sender<(u64, u64)>,
    stops: watch::Sender<Arc<[Stop]>>,
    staleness: Mutex<Option<Duration>>,
    slots: Arc<Semaphore>,
    closing: watch::Sender<bool>,
    /// The response to reports.
    reports: Mutex<Code>,
}

impl FakeOrigin {
    fn new(cluster_id: u128, epoch: u64) -> Arc<Self> {
        let catalog = Catalog::default();
        let stamp = Stamp { config_version: 1, epoch, applied_index: 1 };
        Arc::new(Self {
            cluster_id,
            scope: Scope::default(),
            platform: Platform::system(),
            present: Mutex::new(StampedCatalog { stamp, roots: Roots::of(&catalog), catalog }),
            recent: Mutex::new(RecentBatches::from(1)),
            versions: watch::Sender::new((epoch, 1)),
            stops: watch::Sender::new(Arc::new([])),
            staleness: Mutex::new(Some(Duration::from_millis(5))),
            slots: Arc::new(Semaphore::new(64)),
            closing: watch::Sender::new(false),
            reports: Mutex::new(Code::Ok),
        })
    }

    fn commit(&self, objects: Vec<Object>) -> u64 {
        let changes: Arc<[CatalogChange]> = objects.into_iter().map(CatalogChange::Put).collect();
        let mut present = self.present.lock().unwrap();
        let mut catalog = present.catalog.clone();
        changes.iter().for_each(|change| drop(catalog.apply(change)));
        let config_version = present.stamp.config_version + 1;
        let (batch, roots) = Batch::between(config_version, &present.catalog, &catalog, &present.roots, changes);
        self.recent.lock().unwrap().extend([batch]);
        let stamp = Stamp { config_version, ..present.stamp };
        *present = StampedCatalog { stamp, catalog, roots };
        drop(present);
        self.versions.send_modify(|version| version.1 = config_version);
        config_version
    }

    /// Drops the recent batches, like a node that has just restarted.
    fn forget(&self) {
        *self.recent.lock().unwrap() = RecentBatches::from(self.present.lock().unwrap().stamp.config_version);
    }
}

impl Origin for FakeOrigin {
    fn cluster_id(&self) -> u128 {
        self.cluster_id
    }
    fn scope(&self) -> &Scope {
        &self.scope
    }
    fn current_catalog(&self) -> Result<StampedCatalog, FollowError> {
        Ok(self.present.lock().unwrap().clone())
    }
    fn recent(&self, config_version: u64) -> Option<Vec<Batch>> {
        self.recent.lock().unwrap().since(config_version)
    }
    async fn since(&self, config_version: u64) -> Result<Vec<Batch>, FollowError> {
        self.recent(config_version).ok_or(FollowError::Gone { from: config_version, floor: 0 })
    }
    fn versions(&self) -> watch::Receiver<(u64, u64)> {
        self.versions.subscribe()
    }
    fn stops(&self) -> watch::Receiver<Arc<[Stop]>> {
        self.stops.subscribe()
    }
    fn closing(&self) -> watch::Receiver<bool> {
        self.closing.subscribe()
    }
    fn staleness(&self) -> Option<Duration> {
        *self.staleness.lock().unwrap()
    }
    fn monitoring_age(&self) -> Option<Duration> {
        self.staleness()
    }

    fn decision_time_ms(&self) -> i64 {
        1_000
    }
    async fn report(&self, report: ReportRequest) -> Result<ReportResponse, Status> {
        let accepted = u32::try_from(report.events.len()).unwrap();
        match *self.reports.lock().unwrap() {
            Code::Ok => Ok(ReportResponse { accepted, ..ReportResponse::default() }),
            refused => Err(Status::new(refused, "refused on purpose")),
        }
    }
    async fn piece_list(&self, _request: FetchPieceListRequest) -> Result<FetchPieceListResponse, Status> {
        Err(Status::not_found("this book has no files"))
    }

    async fn piece(&self, _request: FetchPieceRequest) -> Result<FetchPieceResponse, Status> {
        Err(Status::not_found("this book has no files"))
    }

    async fn relay(&self, request: RelayRequest) -> Result<RelayResponse, Status> {
        match *self.reports.lock().unwrap() {
            Code::Ok => Ok(RelayResponse { status: 200, body: request.path.into(), ..RelayResponse::default() }),
            refused => Err(Status::new(refused, "refused on purpose")),
        }
    }
    fn slot(&self) -> Result<OwnedSemaphorePermit, FollowError> {
        Arc::clone(&self.slots).try_acquire_owned().map_err(|_| FollowError::Busy)
    }
    fn spawner(&self) -> &dyn Spawner {
        self.platform.spawner.as_ref()
    }
    fn status(&self, refused: FollowError) -> Status {
        Status::unavailable(refused.to_string())
    }
}

/// A running server, stopped on drop.
struct Served {
    address: SocketAddr,
    _stop: watch::Sender<bool>,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for Served {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn serve(origin: &Arc<FakeOrigin>) -> Served {
    let listener = Platform::system().network.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let address = listener.local_addr().unwrap();
    let (stop, stopping) = watch::channel(false);
    let calls = tidegate_distribution::AdminCalls::new(SnapshotServiceServer::new(Snapshots(Arc::clone(origin))));
    let spawner = Arc::clone(&origin.platform.spawner);
    let task =
        tokio::spawn(
            async move { incoming::serve(listener, calls, incoming::Protocols::Grpc, 64, spawner, stopping).await.unwrap() },
        );
    Served { address, _stop: stop, task }
}

/// A call that the sink received.
#[derive(Clone, Debug, PartialEq)]
enum SinkCall {
    Replaced(u64),
    Advanced(u64, usize),
    Stopped(usize),
    Refused(String),
    Lost,
    Proven(bool),
}

struct RecordingSink {
    verified: Arc<Mutex<Option<VerifiedCatalog>>>,
    notes: watch::Sender<Vec<SinkCall>>,
}

impl RecordingSink {
    fn note(&self, note: SinkCall) {
        self.notes.send_modify(|notes| notes.push(note));
    }
}

impl Sink for RecordingSink {
    async fn replaced(&mut self, verified: &VerifiedCatalog) {
        *self.verified.lock().unwrap() = Some(verified.clone());
        self.note(SinkCall::Replaced(verified.stamp.config_version));
    }
    fn advanced(&mut self, verified: &VerifiedCatalog, batches: Vec<Batch>) {
        *self.verified.lock().unwrap() = Some(verified.clone());
        self.note(SinkCall::Advanced(verified.stamp.config_version, batches.len()));
    }
    fn stopped(&mut self, stops: Vec<Stop>) {
        self.note(SinkCall::Stopped(stops.len()));
    }
    fn on_event(&mut self, event: Event<'_>) {
        match event {
            Event::Connected { .. } => {}
            Event::Disconnected { reason: StreamError::Refused(refused), .. } => {
                self.note(SinkCall::Refused(refused.to_string()))
            }
            Event::Disconnected { .. } => self.note(SinkCall::Lost),
            Event::Probed { is_proven } => self.note(SinkCall::Proven(is_proven)),
        }
    }
}

struct Follower {
    freshness: Freshness,
    verified: Arc<Mutex<Option<VerifiedCatalog>>>,
    notes: watch::Receiver<Vec<SinkCall>>,
    _stop: watch::Sender<bool>,
}

fn follow(addresses: &[SocketAddr], cluster_id: Option<u128>, products: &[&str]) -> Follower {
    let addresses = KnownNodes::fixed(addresses.iter().map(ToString::to_string).collect());
    follow_upstreams(
        Upstreams { network: Arc::new(TcpNetwork), addresses, authorization: Authorization::default() },
        cluster_id,
        products,
    )
}

fn follow_upstreams(upstreams: Upstreams, cluster_id: Option<u128>, products: &[&str]) -> Follower {
    let platform = Platform::system();
    let freshness = Freshness::new(Arc::new(SystemClock::new()), Duration::from_secs(5));
    let scope = Scope::of(products.iter().map(|id| ProductId::new(id).unwrap()).collect::<BTreeSet<_>>());
    let (verified, (sender, notes)) = (Arc::default(), watch::channel(Vec::new()));
    let following = Following {
        name: String::new(),
        upstreams,
        platform,
        replica: Replica::new(scope, cluster_id),
        freshness: freshness.clone(),
        sink: RecordingSink { verified: Arc::clone(&verified), notes: sender },
        probe_interval: Duration::from_millis(20),
    };
    let (stop, stopping) = watch::channel(false);
    tokio::spawn(following.run(stopping));
    Follower { freshness, verified, notes, _stop: stop }
}

impl Follower {
    /// Waits for a sink call, counting from the first one.
    async fn wait_for(&mut self, what: &str, is_it: impl Fn(&SinkCall) -> bool) {
        let is_received = tokio::time::timeout(TIMEOUT, self.notes.wait_for(|notes| notes.iter().any(&is_it))).await.is_ok();
        assert!(is_received, "expected {what}; received {:?}", self.notes.borrow());
    }

    async fn reaches(&mut self, config_version: u64) {
        let is_there =
            |note: &SinkCall| matches!(note, SinkCall::Replaced(at) | SinkCall::Advanced(at, _) if *at == config_version);
        self.wait_for(&format!("config version {config_version}"), is_there).await;
    }

    fn catalog(&self) -> Catalog {
        self.verified.lock().unwrap().as_ref().unwrap().catalog.clone()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_gets_a_full_snapshot_and_then_deltas() {
    let origin = FakeOrigin::new(7, 1);
    origin.commit((0..2_000).map(|number| hold(&format!("h{number}"), &"x".repeat(500))).collect());
    let served = serve(&origin).await;
    let mut follower = follow(&[served.address], None, &[]);
    follower.reaches(2).await;
    let at = origin.commit(vec![hold("h7", "changed")]);
    follower.reaches(at).await;
    assert_eq!(follower.catalog(), origin.current_catalog().unwrap().catalog);
    let notes = follower.notes.borrow().clone();
    assert_eq!(notes.iter().filter(|note| matches!(note, SinkCall::Replaced(_))).count(), 1, "{notes:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn staleness_adds_up_and_is_unknown_if_the_origins_is() {
    let origin = FakeOrigin::new(7, 1);
    *origin.staleness.lock().unwrap() = Some(Duration::from_millis(1_500));
    let served = serve(&origin).await;
    let mut follower = follow(&[served.address], None, &[]);
    follower.wait_for("a proof", |note| *note == SinkCall::Proven(true)).await;
    let age = follower.freshness.current_staleness().unwrap();
    assert!(age >= Duration::from_millis(1_500), "{age:?}");
    assert!(follower.freshness.decision_wall_ms() < 1_000 + 60_000, "a fast local clock opens nothing early");

    let unsure = FakeOrigin::new(7, 1);
    *unsure.staleness.lock().unwrap() = None;
    let served = serve(&unsure).await;
    let mut follower = follow(&[served.address], None, &[]);
    follower.wait_for("an answer that proves nothing", |note| *note == SinkCall::Proven(false)).await;
    assert_eq!(follower.freshness.current_staleness(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_fails_over_from_a_stopped_upstream() {
    let (origin, stopping) = (FakeOrigin::new(7, 1), FakeOrigin::new(7, 1));
    let (second, first) = (serve(&origin).await, serve(&stopping).await);
    let mut follower = follow(&["127.0.0.1:1".parse().unwrap(), first.address, second.address], None, &[]);
    follower.reaches(1).await;
    stopping.closing.send_replace(true);
    let at = origin.commit(vec![hold("a", "later")]);
    follower.reaches(at).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_fails_over_from_a_stale_upstream() {
    let (fresh, old) = (FakeOrigin::new(7, 1), FakeOrigin::new(7, 1));
    for age in [None, Some(Duration::from_secs(4))] {
        *old.staleness.lock().unwrap() = age;
        let (first, second, third) = (serve(&old).await, serve(&old).await, serve(&fresh).await);
        let mut follower = follow(&[first.address, second.address, third.address], None, &[]);
        let is_young = || follower.freshness.current_staleness().is_some_and(|age| age < Duration::from_secs(1));
        let found = tokio::time::timeout(TIMEOUT, follower.notes.wait_for(|_| is_young())).await.is_ok();
        assert!(found, "left for the fresh one: {:?}", follower.notes.borrow());
        assert!(follower.notes.borrow().iter().filter(|note| **note == SinkCall::Lost).count() <= 2, "each was tried once");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_rotates_through_stale_upstreams_until_one_is_fresh() {
    let origins = [FakeOrigin::new(7, 1), FakeOrigin::new(7, 1)];
    origins.iter().for_each(|origin| *origin.staleness.lock().unwrap() = None);
    let served = [serve(&origins[0]).await, serve(&origins[1]).await];
    let mut follower = follow(&[served[0].address, served[1].address], None, &[]);
    let lost = |notes: &Vec<SinkCall>| notes.iter().filter(|note| **note == SinkCall::Lost).count();
    let rounds = tokio::time::timeout(TIMEOUT, follower.notes.wait_for(|notes| lost(notes) >= 3)).await.is_ok();
    assert!(rounds, "it goes round: {:?}", follower.notes.borrow());
    assert_eq!(follower.freshness.current_staleness(), None);
    *origins[1].staleness.lock().unwrap() = Some(Duration::ZERO);
    follower.wait_for("a proof", |note| *note == SinkCall::Proven(true)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_origin_without_history_sends_a_full_snapshot() {
    let origin = FakeOrigin::new(7, 1);
    origin.commit(vec![hold("a", "first")]);
    let served = serve(&origin).await;
    let mut follower = follow(&[served.address], None, &[]);
    follower.reaches(2).await;
    // The open stream hits a gap and ends; the next one starts with a full snapshot.
    {
        let mut present = origin.present.lock().unwrap();
        let mut catalog = present.catalog.clone();
        catalog.apply(&CatalogChange::Put(hold("b", "unseen")));
        let stamp = Stamp { config_version: 50, ..present.stamp };
        *present = StampedCatalog { stamp, roots: Roots::of(&catalog), catalog };
    }
    origin.forget();
    origin.versions.send_modify(|version| version.1 = 50);
    follower.wait_for("the whole catalog", |note| *note == SinkCall::Replaced(50)).await;
    assert_eq!(follower.catalog(), origin.current_catalog().unwrap().catalog);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upstream_of_another_cluster_is_refused_and_the_right_one_found() {
    let (ours, theirs) = (FakeOrigin::new(7, 1), FakeOrigin::new(8, 1));
    theirs.commit(vec![hold("x", "foreign")]);
    let (first, second) = (serve(&theirs).await, serve(&ours).await);
    let mut lost = follow(&[first.address], Some(7), &[]);
    lost.wait_for("the refusal", |note| matches!(note, SinkCall::Refused(text) if text.contains("to cluster"))).await;
    assert!(lost.verified.lock().unwrap().is_none(), "nothing foreign was taken over");
    assert_eq!(lost.freshness.current_staleness(), None);
    let mut follower = follow(&[first.address, second.address], Some(7), &[]);
    follower.wait_for("a proof", |note| *note == SinkCall::Proven(true)).await;
    assert!(follower.catalog().is_empty());
}

/// A fresh upstream that is behind the follower has diverged; one that may be lagging is not reported as diverged.
#[tokio::test(flavor = "multi_thread")]
async fn a_diverged_cluster_is_distinguished_from_a_lagging_node() {
    for (age, never_had_it) in [(Some(Duration::ZERO), true), (Some(Duration::from_secs(600)), false), (None, false)] {
        let origin = FakeOrigin::new(7, 1);
        let first = origin.current_catalog().unwrap();
        let at = origin.commit(vec![hold("a", "first")]);
        let served = serve(&origin).await;
        let mut follower = follow(&[served.address], None, &[]);
        follower.reaches(at).await;
        follower.wait_for("a proof", |note| *note == SinkCall::Proven(true)).await;
        origin.closing.send_replace(true);
        follower.wait_for("the end", |note| *note == SinkCall::Lost).await;
        (*origin.present.lock().unwrap(), *origin.staleness.lock().unwrap()) = (first, age);
        origin.forget();
        origin.versions.send_modify(|version| version.1 = 1);
        origin.closing.send_replace(false);
        let is_over = |notes: &Vec<SinkCall>| {
            let lost = notes.iter().filter(|note| **note == SinkCall::Lost).count();
            lost >= 5 || notes.iter().any(|note| matches!(note, SinkCall::Refused(_)))
        };
        tokio::time::timeout(TIMEOUT, follower.notes.wait_for(is_over)).await.unwrap().unwrap();
        let is_refused = follower.notes.borrow().iter().any(|note| matches!(note, SinkCall::Refused(_)));
        assert_eq!(is_refused, never_had_it, "{age:?}: {:?}", follower.notes.borrow());
        assert_eq!(follower.verified.lock().unwrap().as_ref().unwrap().stamp.config_version, at, "what is held is held");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn received_stops_are_forwarded() {
    let origin = FakeOrigin::new(7, 1);
    let served = serve(&origin).await;
    let mut follower = follow(&[served.address], None, &[]);
    follower.reaches(1).await;
    let stop = Stop { subject: Subject::Release("r1".into()), code: StopCode::Paused, epoch: 1, config_version: 9 };
    origin.stops.send_replace(Arc::new([stop]));
    follower.wait_for("the stop", |note| *note == SinkCall::Stopped(1)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stops_go_ahead_of_a_large_change_and_not_of_a_small_one() {
    let recalled = |id: &str| {
        let body =
            Bundle { state: BundleState::Recalled, ..Bundle::new(BundleId::new(id).unwrap(), ProductId::new("app").unwrap()) };
        Object::Bundle(Arc::new(Stored { version: 1, created: Created { config_version: 1, seq: 0 }, body }))
    };
    let origin = FakeOrigin::new(7, 1);
    let served = serve(&origin).await;
    let mut follower = follow(&[served.address], None, &[]);
    follower.reaches(1).await;
    let small = origin.commit(vec![recalled("b1")]);
    follower.reaches(small).await;
    assert!(!follower.notes.borrow().iter().any(|note| matches!(note, SinkCall::Stopped(_))), "nothing lies ahead of it");
    let mut objects: Vec<Object> = (0..100).map(|number| hold(&format!("h{number}"), &"x".repeat(500))).collect();
    objects.push(recalled("b2"));
    let large = origin.commit(objects);
    follower.reaches(large).await;
    let notes = follower.notes.borrow().clone();
    let place = |is_it: &dyn Fn(&SinkCall) -> bool| notes.iter().position(is_it);
    let (stop, change) = (place(&|note| *note == SinkCall::Stopped(1)), place(&|note| *note == SinkCall::Advanced(large, 1)));
    assert!(stop.is_some() && stop < change, "{notes:?}");
}

#[tokio::test]
async fn reports_fail_over_between_upstreams() {
    let (first, second) = (FakeOrigin::new(7, 1), FakeOrigin::new(7, 1));
    let (one, two) = (serve(&first).await, serve(&second).await);
    let addresses = KnownNodes::fixed([&one, &two].map(|served| served.address.to_string()).to_vec());
    let authorization = Authorization::default();
    let reporter = Reporter::new(Upstreams { network: Arc::new(TcpNetwork), addresses, authorization });
    let report = ReportRequest { events: vec![InstallEvent::default(); 2], ..ReportRequest::default() };
    let answers = |says| {
        *first.reports.lock().unwrap() = says;
        *second.reports.lock().unwrap() = says;
        reporter.report(&report)
    };
    assert_eq!(answers(Code::Ok).await.unwrap().accepted, 2);
    for gone in [&first, &second] {
        // The follower may try either one first.
        answers(Code::Ok).await.unwrap();
        *gone.reports.lock().unwrap() = Code::Unimplemented;
        assert_eq!(reporter.report(&report).await.unwrap().accepted, 2, "an older build takes none");
        let request = RelayRequest { path: "/v1/pre-reboot".to_owned(), ..RelayRequest::default() };
        assert_eq!(reporter.relay(&request).await.unwrap().body, "/v1/pre-reboot", "nor does it answer for an edge");
    }
    let invalid = ReportError::Invalid { reason: "refused on purpose".to_owned() };
    assert_eq!(answers(Code::InvalidArgument).await, Err(invalid));
    assert_eq!(answers(Code::ResourceExhausted).await, Err(ReportError::Busy));
    let error = answers(Code::Unavailable).await.unwrap_err();
    assert!(matches!(&error, ReportError::Unreachable { reason } if reason.contains("refused on purpose")), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_beyond_the_bound_are_refused() {
    let origin = FakeOrigin::new(7, 1);
    let _all = Arc::clone(&origin.slots).acquire_many_owned(64).await.unwrap();
    let served = serve(&origin).await;
    let mut follower = follow(&[served.address], None, &[]);
    follower.wait_for("the refusal", |note| *note == SinkCall::Lost).await;
    assert!(follower.verified.lock().unwrap().is_none());
}

/// A network on which every name resolves to the address that the test has set, if any.
#[derive(Clone, Default)]
struct Dns(Arc<Mutex<Option<SocketAddr>>>);

impl Dns {
    fn resolve_to(&self, served: Option<&Served>) {
        *self.0.lock().unwrap() = served.map(|served| served.address);
    }

    fn upstreams(&self) -> Upstreams {
        Upstreams {
            network: Arc::new(self.clone()),
            addresses: KnownNodes::fixed(vec!["fleet:7500".to_owned()]),
            authorization: Authorization::default(),
        }
    }
}

impl Network for Dns {
    fn connect<'a>(&'a self, _: &'a str) -> NetFuture<'a, Box<dyn Io>> {
        let address = *self.0.lock().unwrap();
        Box::pin(async move { TcpNetwork.connect(&address.ok_or(std::io::ErrorKind::NotFound)?.to_string()).await })
    }

    fn listen(&self, address: SocketAddr) -> NetFuture<'_, Box<dyn Listener>> {
        TcpNetwork.listen(address)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_name_of_the_only_upstream_is_resolved_again_while_it_lags() {
    let (lagging, dns) = (FakeOrigin::new(7, 1), Dns::default());
    *lagging.staleness.lock().unwrap() = None;
    let (old, new) = (serve(&lagging).await, serve(&FakeOrigin::new(7, 1)).await);
    dns.resolve_to(Some(&old));
    let mut follower = follow_upstreams(dns.upstreams(), None, &[]);
    follower.wait_for("an answer without a proof", |note| *note == SinkCall::Proven(false)).await;
    dns.resolve_to(Some(&new));
    follower.wait_for("a proof", |note| *note == SinkCall::Proven(true)).await;
}

#[tokio::test]
async fn reports_follow_a_changed_name_and_survive_a_dns_outage() {
    let (wrong, dns) = (FakeOrigin::new(8, 1), Dns::default());
    *wrong.reports.lock().unwrap() = Code::NotFound;
    let (old, new) = (serve(&wrong).await, serve(&FakeOrigin::new(7, 1)).await);
    let reporter = Reporter::new(dns.upstreams());
    for (record, expected) in [(Some(&old), Err(ReportError::NotFound)), (Some(&new), Ok(())), (None, Ok(()))] {
        dns.resolve_to(record);
        assert_eq!(reporter.report(&ReportRequest::default()).await.map(drop), expected);
        tokio::time::pause();
        tokio::time::advance(tidegate_distribution::limits::REPORT_CONNECTION_AGE_MAX).await;
        tokio::time::resume();
    }
}
