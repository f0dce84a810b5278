//! One simulated node. Its disk and clock survive crashes. Each process runs the real server without its listeners: consensus,
//! state machine, compiler, read and write paths, and background tasks.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidegate_consensus::{Handle, Loading, Retention, Service, StartError};
use tidegate_events::EventState;
use tidegate_platform::{OpenMode, OsRandom, Platform, Random, SeededRandom, Vfs as _};
use tidegate_replica::ReplicatedState;
use tidegate_server::{Config, Fragment, Launcher, RaftGroup, Services, Wiring};
use tidegate_store::testing::FaultVfs;
use tidegate_store::{ContentId, Journal};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::app::Observed;
use crate::arguments::{Broken, Defect};
use crate::broken_peer::BrokenPeer;
use crate::event_app::ObservedEvents;
use crate::frontend::Frontend;
use crate::protocol;
use crate::seams::{SimClock, SimNetwork, SimRng, SimSpawner, Skew};
use crate::trace::Kind;
use crate::world::World;

const PEER_PORT: u16 = 7000;

/// The state of a node that survives crashes.
pub struct Node {
    pub id: u64,
    pub seed: u64,
    pub nodes: u64,
    pub world: Arc<World>,
    pub skew: Skew,
    pub leak: bool,
    pub broken: Broken,
    disk: Mutex<FaultVfs>,
    incarnations: AtomicU64,
    services: Mutex<Option<Arc<Services>>>,
    transfer_requested: Notify,
}

impl Node {
    pub fn new(id: u64, nodes: u64, seed: u64, world: Arc<World>, leak: bool, broken: Broken) -> Self {
        let observer = Arc::clone(&world);
        let name = format!("node-{id}");
        let disk = FaultVfs::new().traced(Arc::new(move |op| {
            let text = format!("{} {} {} {} {:08x}", op.call, op.path.display(), op.offset, op.len, op.digest);
            observer.trace(Kind::File, &name, &text, &[]);
        }));
        Self {
            id,
            seed,
            nodes,
            world,
            skew: Skew::default(),
            leak,
            broken,
            disk: Mutex::new(disk),
            incarnations: AtomicU64::new(0),
            services: Mutex::new(None),
            transfer_requested: Notify::new(),
        }
    }

    pub fn name(&self) -> String {
        format!("node-{}", self.id)
    }

    fn disk(&self) -> FaultVfs {
        self.disk.lock().expect("no panic happens under this lock").clone()
    }

    /// The services of the running process.
    pub fn services(&self) -> Option<Arc<Services>> {
        self.services.lock().expect("no panic happens under this lock").clone()
    }

    /// The handle of its configuration Raft group.
    pub fn handle(&self) -> Option<Handle> {
        Some(self.services()?.replica.consensus.clone())
    }

    /// Whether the process has diverged, or met an entry that it cannot apply.
    pub fn is_unsound(&self) -> bool {
        self.services().is_some_and(|services| !services.replica.snapshots.is_servable())
    }

    /// Whether the disk has the piece list and the intact bytes of a file of one piece. Bypasses the code under test.
    pub fn stores(&self, file: ContentId) -> bool {
        let (disk, root, name) = (self.disk(), Path::new("/data/payloads"), file.to_string());
        let read = || {
            let piece = disk.open(&root.join("pieces").join(&name[..2]).join(&name), OpenMode::Read).ok()?;
            let mut data = vec![0; usize::try_from(piece.len().ok()?).ok()?];
            piece.read_at(0, &mut data).ok()?;
            Some(ContentId::of(&data))
        };
        read() == Some(file) && disk.exists(&root.join("lists").join(&name)).unwrap_or(false)
    }

    /// Kills the process. A power loss also discards unsynced data and directory entries.
    pub fn crash(&self, power_loss: Option<u64>) {
        let mut disk = self.disk.lock().expect("no panic happens under this lock");
        *disk = match power_loss {
            Some(seed) => disk.crash(seed),
            None => disk.kill(),
        };
        *self.services.lock().expect("no panic happens under this lock") = None;
    }

    /// Cuts the power during a later file operation. The caller must then call [`crash`](Self::crash).
    pub fn cut_power_after(&self, operations: u64) {
        self.disk().cut_power_after(operations);
    }

    pub fn is_off(&self) -> bool {
        self.disk().is_off()
    }

    /// Asks the running process to transfer leadership.
    pub fn request_transfer(&self) {
        self.transfer_requested.notify_one();
    }

    async fn transfer_on_request(self: Arc<Self>, handle: Handle) {
        loop {
            self.transfer_requested.notified().await;
            let outcome = handle.transfer_leader(None, Instant::now() + Duration::from_secs(2)).await;
            self.world.trace(Kind::Leader, &self.name(), &format!("handed over: {outcome:?}"), &[]);
        }
    }

    fn platform(&self, incarnation: u64) -> Platform {
        let purpose = self.id * 1_000 + incarnation;
        let random: Arc<dyn Random> =
            if self.leak { Arc::new(OsRandom) } else { Arc::new(SeededRandom::new(SimRng::new(self.seed, purpose).u64())) };
        Platform {
            clock: Arc::new(SimClock { world: Arc::clone(&self.world), skew: Arc::clone(&self.skew) }),
            random,
            vfs: Arc::new(self.disk()),
            network: Arc::new(SimNetwork { world: Arc::clone(&self.world), node: self.name() }),
            spawner: Arc::new(SimSpawner { rng: SimRng::new(self.seed, purpose + 500_000) }),
        }
    }

    fn config(&self) -> Config {
        let mut fragment = Fragment::default();
        let (node, listen) = (self.id.to_string(), format!("0.0.0.0:{PEER_PORT}"));
        let advertised = format!("{}:{PEER_PORT}", self.name());
        let chosen = [
            ("node.id", node.as_str()),
            ("node.data_dir", "/data"),
            ("listen.peer", &listen),
            ("advertise.peer", &advertised),
            ("insecure", "true"),
            ("products.public", "true"),
            ("limits.write_timeout", "2500ms"),
            ("limits.read_timeout", "2500ms"),
        ];
        for (key, value) in chosen {
            fragment.set_flag(key, value).expect("the settings of a run exist");
        }
        let (mut config, _) = Config::load([fragment]).expect("the settings of a run are valid");
        // Below the configurable minimums, so that a short run covers segment rotation, snapshots, purges and garbage collection.
        config.retention =
            Retention { snapshot_entries: 120, log_entries_kept: 60, segment_bytes: 128 * 1024, ..Retention::production() };
        config.payload_gc_grace = Duration::from_secs(20);
        config.cluster_id = u128::from(self.seed) + 1;
        config
    }

    /// Runs one process until it fails or is killed. Starts the same services as `server::Node`, except the listeners.
    pub async fn live(self: Arc<Self>) {
        let incarnation = self.incarnations.fetch_add(1, Ordering::Relaxed);
        let (platform, config) = (self.platform(incarnation), self.config());
        self.world.began(self.id);
        let wiring = Wiring {
            peer_network: Arc::clone(&platform.network),
            platform,
            settings: config.consensus_settings(String::new(), String::new()),
            // History and audit are lost with each process, and fetched again from the other nodes.
            journal: Journal::in_memory(),
            supported_version: tidegate_machine::settings::CLUSTER_VERSION_MAX,
            certificates: Box::new(Vec::new),
        };
        let services = match Services::start(&config, wiring, &self).await {
            Ok(services) => Arc::new(services),
            Err(error) => return self.failed(&format!("did not start: {}", tidegate_platform::causes(&error))),
        };
        let handle = services.replica.consensus.clone();
        *self.services.lock().expect("no panic happens under this lock") = Some(Arc::clone(&services));
        let spawner = &services.replica.platform.spawner;
        spawner.spawn("watch", Box::pin(Arc::clone(&self).watch_leadership(handle.clone())));
        spawner.spawn("hand-over", Box::pin(Arc::clone(&self).transfer_on_request(handle.clone())));
        spawner.spawn("frontend", Box::pin(Arc::clone(&self).open_frontend(Arc::clone(&services))));
        if incarnation == 0 && self.id == 1 {
            self.initialize(&services).await;
        }
        // The node would survive a fault of the event log, but only a power cut may cause one here.
        let reason = tokio::select! {
            biased;
            failure = services.failed() => failure.to_string(),
            reason = services.events.failed() => format!("event log: {reason}"),
        };
        self.failed(&reason);
    }

    /// A process failure is a violation unless the power was cut.
    fn failed(&self, reason: &str) {
        self.world.trace(Kind::Fault, &self.name(), reason, &[]);
        if !self.disk().is_off() {
            self.world.violated(format!("node {} {reason}", self.id));
        }
    }

    async fn initialize(&self, services: &Services) {
        let mut members = Vec::new();
        for id in 1..=self.nodes {
            let address = format!("node-{id}:{PEER_PORT}");
            let mut attempts = tokio::time::interval(Duration::from_millis(20));
            loop {
                attempts.tick().await;
                if let Ok(member) = services.replica.consensus.discover(&address, Instant::now() + Duration::from_secs(1)).await {
                    break members.push(member);
                }
            }
        }
        if let Err(error) = services.membership.initialize_with(members).await {
            self.world.violated(format!("the cluster was not initialized: {error}"));
        }
    }

    async fn watch_leadership(self: Arc<Self>, handle: Handle) {
        let mut leadership = handle.leadership();
        loop {
            let seen = *leadership.borrow_and_update();
            if seen.is_local {
                self.world.leads(self.id, seen.term);
            }
            if leadership.changed().await.is_err() {
                return;
            }
        }
    }

    async fn open_frontend(self: Arc<Self>, services: Arc<Services>) {
        let listening = services.replica.platform.network.listen(([0, 0, 0, 0], protocol::PORT).into()).await;
        let mut listener = listening.expect("the port is free on a simulated host");
        let source = Arc::new(services.source());
        let frontend = Frontend {
            node: self.id,
            world: Arc::clone(&self.world),
            services: Arc::clone(&services),
            source,
            defect: self.broken.defect,
        };
        while let Ok(accepted) = listener.accept().await {
            services.replica.platform.spawner.spawn("frontend", Box::pin(frontend.clone().serve(accepted.io)));
        }
    }
}

impl Launcher for Node {
    const HAS_THREADS: bool = false;

    async fn start_config(&self, group: RaftGroup<ReplicatedState>) -> Result<Service, StartError> {
        let RaftGroup { settings, platform, application: inner, peers } = group;
        let (snapshots, world) = (Arc::clone(inner.snapshots()), Arc::clone(&self.world));
        let application = Observed { inner, snapshots, node: self.id, world, applied_index: 0 };
        Service::start_simulated(settings, platform, application, peers, self.broken.freshness, self.broken.log).await
    }

    async fn start_events(&self, group: RaftGroup<EventState>, _: Arc<Loading>) -> Result<Service, StartError> {
        let RaftGroup { mut settings, platform, application: mut inner, peers } = group;
        // So small that a node needs the leader's snapshot after a few seconds of absence.
        settings.retention =
            Retention { snapshot_entries: 16, log_entries_kept: 2, segment_bytes: 128 * 1024, ..Retention::production() };
        let Broken { log, defect, .. } = self.broken;
        inner.counts_duplicates = defect == Some(Defect::EventsCountAgain);
        let application =
            ObservedEvents { inner, node: self.id, world: Arc::clone(&self.world), defect, has_published: false, compare_at: 0 };
        Service::start_simulated(settings, platform, application, Arc::new(BrokenPeer(peers, defect)), None, log).await
    }
}
