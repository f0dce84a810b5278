//! A running node: [`Service`] owns its tasks, log and listener; everybody else holds a [`Handle`].

use std::net::SocketAddr;
use std::sync::Arc;

use arc_swap::{ArcSwap, ArcSwapOption};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{Config, SnapshotPolicy};
use tidegate_platform::{Listener, Platform, RuntimeSpawner, Spawner as _, causes, unless_stopped};
use tidegate_store as store;
use tidegate_store::LogStore as _;
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::time::Instant;

use crate::application::Application;
use crate::cluster_members::{ClusterMembers, Members};
use crate::contacts::Contacts;
use crate::fault::Fault;
use crate::freshness::peer_clocks::PeerClocks;
use crate::freshness::probe::Probe;
use crate::freshness::sabotage::Faults;
use crate::handle::{Backend, Handle, Port};
use crate::limits;
use crate::loading::Loading;
use crate::node::core::{Core, Shared, Slots};
use crate::node::health::Health;
use crate::node::installer::Installer;
use crate::node::live_counters::LiveCounters;
use crate::node::log::{Pending, RaftLog};
use crate::node::machine::{Machine, Retired};
use crate::node::record::MemberRecords;
use crate::node::rounds::Rounds;
use crate::node::snapshot::SnapshotFiles;
use crate::node::types::Raft;
use crate::node::watchers;
use crate::peer::api::Api;
use crate::peer::install::Receiver;
use crate::peer::network::Factory;
use crate::peer::peers::Peers;
use crate::peer::route::{Gate, Identity};
use crate::peer::server;
use crate::recovery::{Recovery, StartupLog};
use crate::rpc::RpcHandler;
use crate::runtime::{Production, Runtime};
use crate::settings::{Settings, SettingsError};
use crate::status::Member;

/// A node that runs until [`shutdown`](Service::shutdown) or a [`Fault`].
pub struct Service {
    port: Arc<dyn Port>,
    local_addr: SocketAddr,
    health: Arc<Health>,
    /// The runtime that consensus runs on.
    runtime: RuntimeSpawner,
    /// Becomes true when the log's driver has ended.
    log_ended: watch::Receiver<bool>,
    /// Holds the directory lock until the log is closed.
    data_dir: store::DataDir,
}

/// The future of a starting node.
pub type Starting = BoxFuture<'static, Result<Service, StartError>>;

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A rule between settings is broken.
    #[error("invalid settings")]
    Settings(#[from] SettingsError),
    /// The peer listener could not bind.
    #[error("cannot listen for peers at {address}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// The log or a snapshot cannot be used.
    #[error("cannot use the store in {folder}: {reason}")]
    Store {
        /// The data directory.
        folder: String,
        /// What is wrong, naming file and place.
        reason: String,
    },
    /// Acknowledged data is corrupt. The node must not vote with the partial log that remains.
    #[error("the store in {folder} is damaged: {reason}")]
    Damaged {
        /// The data directory.
        folder: String,
        /// What is wrong, naming file and place.
        reason: String,
    },
    /// The stored epoch differs from the configured one.
    #[error("the store in {folder} is of epoch {found}, this node is configured for epoch {configured}")]
    Epoch {
        /// The data directory.
        folder: String,
        /// The stored epoch.
        found: u64,
        /// The configured one.
        configured: u64,
    },
}

/// Production options, optionally sabotaged.
#[cfg(feature = "testing")]
fn log_options(sabotage: Option<store::Sabotage>) -> store::LogOptions {
    let options = store::LogOptions::production();
    if let Some(step) = sabotage { options.broken(step) } else { options }
}

impl Service {
    /// Opens the store, starts consensus, the peer listener and the probe.
    ///
    /// `platform.network` connects the peers; decorate it with TLS first. `rpcs` serves other nodes, and usually receives its
    /// [`Handle`] after the start.
    ///
    /// # Errors
    /// See [`StartError`]; nothing keeps running.
    pub fn start(settings: Settings, platform: Platform, application: impl Application, rpcs: Arc<dyn RpcHandler>) -> Starting {
        Self::start_observed(settings, platform, application, rpcs, Arc::default())
    }

    /// The same for a large state: `loading` shows the progress of the start, and can cancel it.
    pub fn start_observed(
        settings: Settings,
        platform: Platform,
        application: impl Application,
        rpcs: Arc<dyn RpcHandler>,
        loading: Arc<Loading>,
    ) -> Starting {
        let (faults, log_options) = (Faults::default(), store::LogOptions::production());
        Startup { settings, platform, rpcs, faults, log_options, loading }.in_production(Box::new(application))
    }

    /// The same with freshness or the log deliberately broken, for tests that prove they would notice.
    #[cfg(feature = "testing")]
    pub fn start_sabotaged(
        settings: Settings,
        platform: Platform,
        application: impl Application,
        rpcs: Arc<dyn RpcHandler>,
        freshness: Option<crate::freshness::Sabotage>,
        log: Option<store::Sabotage>,
    ) -> Starting {
        let (faults, log_options) = (Faults { chosen: freshness }, log_options(log));
        Startup { settings, platform, rpcs, faults, log_options, loading: Arc::default() }.in_production(Box::new(application))
    }

    /// The same on the runtime of the simulation.
    ///
    /// # Errors
    /// See [`StartError`]; nothing keeps running.
    #[cfg(feature = "testing")]
    pub async fn start_simulated(
        settings: Settings,
        platform: Platform,
        application: impl Application,
        rpcs: Arc<dyn RpcHandler>,
        freshness: Option<crate::freshness::Sabotage>,
        log: Option<store::Sabotage>,
    ) -> Result<Self, StartError> {
        let (faults, log_options) = (Faults { chosen: freshness }, log_options(log));
        let startup = Startup { settings, platform, rpcs, faults, log_options, loading: Arc::default() };
        startup.start::<crate::runtime::Simulated>(Box::new(application)).await
    }

    /// A handle to this node.
    #[must_use]
    pub fn handle(&self) -> Handle {
        Handle(Backend::Node(Arc::clone(&self.port)))
    }

    /// Where the peer listener is bound.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Waits for a fatal error. The store may be opened again only by a new process, or once all blocking work of this node has ended.
    pub async fn failed(&self) -> Fault {
        self.health.failed().await
    }

    /// Stops: transfers leadership if this node leads, refuses new calls, ends all tasks. What was acknowledged is durable
    /// already. Takes at most [`SHUTDOWN_TIMEOUT`](limits::SHUTDOWN_TIMEOUT).
    pub async fn shutdown(self) {
        let deadline = Instant::now() + limits::SHUTDOWN_TIMEOUT;
        if self.port.leadership().borrow().is_local && !self.health.is_stopped() {
            // Without a successor this node leads until it is gone.
            let _ = self.port.transfer_leader(None, Instant::now() + limits::HANDOVER_TIMEOUT).await;
        }
        self.health.stop();
        let mut log_ended = self.log_ended;
        // openraft's shutdown must not be canceled, or the calls in flight panic. The caller's runtime may end before this one.
        let (shutdown, (running, stopped)) = (self.port.shutdown(), oneshot::channel::<()>());
        self.runtime.spawn("consensus-shutdown", Box::pin(shutdown.map(|()| drop(running))));
        let end = async {
            let _ = stopped.await;
            // Keep the directory locked until the log writer has finished or is gone.
            let _ = log_ended.wait_for(|ended| *ended).await;
        };
        if tokio::time::timeout_at(deadline, end).await.is_err() {
            tracing::warn!("shutdown took too long, tasks abandoned");
        }
        drop(self.data_dir);
    }
}

/// Everything that is known before a node runs.
struct Startup {
    settings: Settings,
    platform: Platform,
    rpcs: Arc<dyn RpcHandler>,
    faults: Faults,
    log_options: store::LogOptions,
    loading: Arc<Loading>,
}

/// The opened store of one node.
struct Opened {
    data_dir: store::DataDir,
    log: store::Log,
    writer: store::LogWriter,
    snapshots: store::Snapshots,
    store_uuid: u128,
}

impl Startup {
    fn folder(&self) -> String {
        self.settings.data_dir.display().to_string()
    }

    /// Detects corruption anywhere in the error chain.
    fn store_error(&self, error: &(dyn std::error::Error + 'static)) -> StartError {
        let (folder, reason) = (self.folder(), causes(error));
        if is_damage(error) { StartError::Damaged { folder, reason } } else { StartError::Store { folder, reason } }
    }

    /// Opens the data directory; initializes an empty one, and rejects that of another node.
    fn open_store(&self) -> Result<Opened, StartError> {
        let s = &self.settings;
        let fail = |fault: store::Fault| self.store_error(&fault);
        let group = u64::from(s.group);
        let mut options = self.log_options.clone();
        options.segment_bytes = u32::try_from(s.retention.segment_bytes).unwrap_or(u32::MAX);
        let cluster = store::ClusterId(s.cluster_id.to_be_bytes());
        let mut data_dir = store::DataDir::open(Arc::clone(&self.platform.vfs), &s.data_dir).map_err(fail)?;
        if data_dir.identity().is_none() {
            let mut uuid = [0; 16];
            self.platform.random.fill(&mut uuid);
            let identity = store::Identity { cluster, node: s.node, store: store::StoreUuid(uuid) };
            data_dir.initialize(identity, s.epoch, group, &options).map_err(fail)?;
        }
        let identity = *data_dir.identity().expect("it was just initialized if it had none");
        let expected = store::Identity { cluster, node: s.node, store: identity.store };
        identity.check(&s.data_dir.join("identity"), &expected).map_err(fail)?;
        if let Some(found) = data_dir.epoch().filter(|epoch| *epoch != s.epoch) {
            return Err(StartError::Epoch { folder: self.folder(), found, configured: s.epoch });
        }
        let (log, writer) = data_dir.open_log(group, &options).map_err(fail)?;
        let snapshots = data_dir.open_snapshots(group).map_err(fail)?;
        let (snapshot, after) = (snapshots.latest(), |id: Option<store::LogId>| id.map_or(0, |id| id.index + 1));
        let replayed = after(snapshot.as_ref().and_then(|meta| meta.last))..after(log.state().committed);
        self.loading.begin(snapshot.map_or(0, |meta| meta.bytes), replayed);
        Ok(Opened { data_dir, log, writer, snapshots, store_uuid: u128::from_be_bytes(identity.store.0) })
    }

    /// Starts the log's driver; what it returns becomes true when the driver has ended.
    fn drive_log<Rt: Runtime>(&self, writer: store::LogWriter, health: &Arc<Health>) -> watch::Receiver<bool> {
        let health = Arc::clone(health);
        let (has_ended, log_ended) = watch::channel(false);
        let ended = move |result: Result<(), store::Fault>| {
            has_ended.send_replace(true);
            if let Err(fault) = result {
                health.fail(Fault::Storage { reason: fault.to_string() });
            }
        };
        if Rt::DRIVES_LOG_INLINE {
            self.platform.spawner.spawn("store-log", Box::pin(async move { ended(writer.run_inline().await) }));
        } else {
            writer.spawn(&*self.platform.spawner, Box::new(ended));
        }
        log_ended
    }

    /// Boxed so that consensus is compiled in this crate, with its profile: an async function is compiled where it is awaited.
    fn in_production(self, application: Box<dyn Application>) -> Starting {
        Box::pin(self.start::<Production>(application))
    }

    async fn start<Rt: Runtime>(self, application: Box<dyn Application>) -> Result<Service, StartError> {
        let random = Arc::clone(&self.platform.random);
        Rt::scope(|| random.u64(), self.start_in_scope::<Rt>(application)).await
    }

    async fn start_in_scope<Rt: Runtime>(self, application: Box<dyn Application>) -> Result<Service, StartError> {
        self.settings.validate()?;
        let config = raft_config(&self.settings);
        let opened = self.open_store()?;
        let address = self.settings.listen;
        let listener = self.platform.network.listen(address).await.map_err(|source| StartError::Listen { address, source })?;
        let local_addr = listener.local_addr().map_err(|source| StartError::Listen { address, source })?;
        let health = Arc::new(Health::default());
        let counters = Arc::new(LiveCounters::default());
        let spawner = &self.platform.spawner;
        let mut files = SnapshotFiles::new(opened.snapshots.clone(), Arc::clone(spawner), self.settings.epoch);
        files.loading = Arc::clone(&self.loading);
        let log_ended = self.drive_log::<Rt>(opened.writer, &health);
        let opening = Machine::open(application, files.clone(), Arc::clone(&counters)).await;
        let (machine, published) = opening.map_err(|error| self.store_error(&error))?;
        let retired = machine.retired.clone();
        let pending = Pending::new(Arc::clone(&self.platform.clock));
        let found =
            StartupLog::new(&opened.log.state(), opened.snapshots.latest().and_then(|meta| meta.last).map(|last| last.index));
        let log = RaftLog::new(opened.log, pending.clone());
        let identity = self.identity(opened.store_uuid, local_addr);
        let contacts = Arc::new(Contacts::new(Arc::clone(&self.platform.clock)));
        let network = Arc::clone(&self.platform.network);
        let peers = Peers::new(identity, network, Arc::clone(spawner), log.appended(), contacts);
        let factory = Factory { peers: Arc::clone(&peers) };
        let raft = Raft::<Rt, Machine>::new(self.settings.node, Arc::new(config), factory, log.clone(), machine).await;
        let raft = raft.map_err(|fatal| self.store_error(&fatal))?;
        let core = self.core(raft, log, files, peers, found, published, Arc::clone(&health), counters);
        let core = Arc::new(Core { retired, ..core });
        self.run(&core, listener, pending);
        let port = Arc::new(Shared(core));
        Ok(Service { port, local_addr, health, runtime: RuntimeSpawner::current(), log_ended, data_dir: opened.data_dir })
    }

    fn identity(&self, store_uuid: u128, local_addr: SocketAddr) -> Identity {
        let s = &self.settings;
        // An advertised address with port 0 takes the port that the system chose, for tests and `dev`.
        let peer_addr = match s.peer_addr.strip_suffix(":0") {
            Some(host) => format!("{host}:{}", local_addr.port()),
            None => s.peer_addr.clone(),
        };
        let me =
            Member { id: s.node, store_uuid, peer_addr, admin_addr: s.admin_addr.clone(), device_addr: s.device_addr.clone() };
        Identity { cluster_id: s.cluster_id, epoch: s.epoch, group: s.group, me }
    }

    #[expect(clippy::too_many_arguments, reason = "the parts of a node, put together once")]
    fn core<Rt: Runtime>(
        &self,
        raft: Raft<Rt, Machine>,
        log: RaftLog,
        snapshots: SnapshotFiles,
        peers: Arc<Peers>,
        found: StartupLog,
        published: watch::Receiver<Option<u64>>,
        health: Arc<Health>,
        counters: Arc<LiveCounters>,
    ) -> Core<Rt> {
        let (platform, identity) = (&self.platform, peers.identity.clone());
        let members = Members::of(raft.metrics().borrow_watched().membership_config.membership());
        let cluster_members = ClusterMembers::new(ArcSwap::from_pointee(members));
        let freshness = self.faults.freshness(Arc::clone(&platform.clock), self.settings.max_staleness);
        let peer_clocks = Arc::new(PeerClocks::new(Arc::clone(&platform.clock), cluster_members.clone(), identity.me.id));
        let records = MemberRecords {
            raft: raft.clone(),
            me: identity.me.id,
            supported_version: self.settings.supported_version,
            cluster_members: cluster_members.clone(),
            peer_clocks: Arc::clone(&peer_clocks),
            contacts: Arc::clone(&peers.contacts),
            received: ArcSwapOption::empty(),
            unready: ArcSwapOption::empty(),
            low_disks: Default::default(),
        };
        Core {
            rounds: Arc::new(Rounds::new(raft.clone(), Arc::clone(&counters), self.faults)),
            raft,
            log: ArcSwapOption::from_pointee(log),
            snapshots,
            peers,
            peer_clocks,
            records,
            gate: Gate::new(identity, cluster_members.clone()),
            cluster_members,
            retired: Retired::default(),
            recovery: Recovery::new(Arc::clone(&platform.clock), freshness.clone(), self.settings.max_staleness, found),
            freshness,
            rpcs: Arc::clone(&self.rpcs),
            random: Arc::clone(&platform.random),
            published,
            health,
            counters,
            slots: Slots {
                proposals: Semaphore::new(limits::PROPOSALS_IN_FLIGHT_MAX),
                reads: Semaphore::new(limits::READS_IN_FLIGHT_MAX),
                rpcs: Semaphore::new(limits::RPCS_IN_FLIGHT_MAX),
            },
            election_max: self.settings.timing.election_max,
            supported_version: self.settings.supported_version,
        }
    }

    /// Starts the node's tasks.
    fn run<Rt: Runtime>(&self, core: &Arc<Core<Rt>>, listener: Box<dyn Listener>, pending: Pending) {
        let spawner = &self.platform.spawner;
        let api = Arc::new(Api {
            core: Arc::clone(core),
            receiver: Receiver::new(core.snapshots.clone()),
            installer: Installer::new(core.raft.clone()),
            rpc_slots: Semaphore::new(limits::RPCS_IN_FLIGHT_MAX),
        });
        let serving = server::serve(listener, api, Arc::clone(spawner), core.health.stopping());
        let health = Arc::clone(&core.health);
        let serve = async move {
            if let Err(error) = serving.await {
                health.fail(Fault::Listener { reason: error.to_string() });
            }
        };
        let probe = Probe {
            freshness: core.freshness.clone(),
            source: Arc::new(Shared(Arc::clone(core))),
            random: Arc::clone(&self.platform.random),
            published: core.published.clone(),
            interval: self.settings.timing.probe,
            counters: Arc::clone(&core.counters),
            faults: self.faults,
        };
        let until_stopped = |name, task: BoxFuture<'static, ()>| {
            let mut stop = core.health.stopping();
            spawner.spawn(name, Box::pin(async move { unless_stopped(&mut stop, task).await.unwrap_or_default() }));
        };
        let snapshot_bytes = self.settings.retention.snapshot_bytes;
        spawner.spawn("peer-listener", Box::pin(serve));
        spawner.spawn("read-rounds", Box::pin(Arc::clone(&core.rounds).run(core.health.stopping())));
        until_stopped("consensus-metrics", Box::pin(watchers::follow_metrics(Arc::clone(core))));
        until_stopped("disk-watch", Box::pin(watchers::watch_disk(Arc::clone(core), pending)));
        until_stopped("log-size-watch", Box::pin(watchers::watch_log_size(Arc::clone(core), snapshot_bytes)));
        until_stopped("majority-watch", Box::pin(watchers::watch_majority(Arc::clone(core))));
        until_stopped("clock-watch", Box::pin(watchers::watch_clock(Arc::clone(core))));
        until_stopped("commit-notes", Box::pin(persist_commits(Arc::clone(core))));
        until_stopped("freshness-probe", Box::pin(recover_then_probe(Arc::clone(core), probe)));
    }
}

/// Persists the commit index soon after a publication, so that a node killed while idle knows at restart that it has all that it
/// served. Appends persist it too, so this matters only for the last entry of a burst.
async fn persist_commits<Rt: Runtime>(core: Arc<Core<Rt>>) {
    let mut published = core.published.clone();
    while published.changed().await.is_ok() {
        tokio::time::sleep(limits::COMMIT_PERSIST_DELAY).await;
        if let Some(log) = core.log.load().as_ref() {
            log.store().flush_queued();
        }
    }
}

/// Nothing is fresh before everything that was durable here is applied again.
async fn recover_then_probe<Rt: Runtime>(core: Arc<Core<Rt>>, probe: Probe) {
    if core.raft.wait_for_recovery(None).await.is_ok() {
        probe.run().await;
    }
}

/// Whether the chain contains a corruption fault. `io::Error::source` skips the wrapped error, so that is checked separately.
fn is_damage(error: &(dyn std::error::Error + 'static)) -> bool {
    let fault =
        |error: &(dyn std::error::Error + 'static)| error.downcast_ref::<store::Fault>().is_some_and(store::Fault::is_damage);
    std::iter::successors(Some(error), |error| error.source()).any(|error| {
        let carried = error.downcast_ref::<std::io::Error>().and_then(std::io::Error::get_ref);
        fault(error) || carried.is_some_and(|carried| fault(carried))
    })
}

fn raft_config(settings: &Settings) -> Config {
    let ms = |duration: std::time::Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let (timing, retention) = (&settings.timing, &settings.retention);
    let config = Config {
        cluster_name: format!("{:032x}/{}", settings.cluster_id, settings.group),
        heartbeat_interval: ms(timing.heartbeat),
        election_timeout_min: ms(timing.election_min),
        election_timeout_max: ms(timing.election_max),
        quorum_loss_probe_interval: Some(ms(timing.quorum_loss_probe)),
        enable_pre_vote: Some(true),
        // A restarted leader must win a new election.
        enable_leader_restore: Some(false),
        // A follower that loses log entries is faulty.
        allow_log_reversion: Some(false),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(retention.snapshot_entries),
        max_in_snapshot_log_to_keep: retention.log_entries_kept,
        replication_lag_threshold: retention.snapshot_entries.saturating_add(retention.log_entries_kept).saturating_mul(2),
        purge_batch_size: (retention.log_entries_kept / 8).max(1),
        // Bytes are bounded where the log is read; this only keeps the number sane.
        max_payload_entries: 4_096,
        install_snapshot_timeout: ms(limits::SNAPSHOT_INSTALL_TIMEOUT),
        api_channel_size: Some(limits::PROPOSALS_IN_FLIGHT_MAX as u64),
        ..Config::default()
    };
    config.validate().expect("Settings::validate is stricter")
}
