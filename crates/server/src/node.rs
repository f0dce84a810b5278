//! One running node: the order in which its parts start and stop.
//!
//! Start: journal, application, listeners bound, consensus (log recovered, peers served), the event log, then operators and devices are
//! served, then the cluster is initialised if this node is told to. Stop: closed for traffic, leadership handed over,
//! running calls finished, log and journal flushed. Reads and checks are refused until the log is recovered.

use std::net::SocketAddr;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;

use prometheus_client::registry::Registry;
use tidegate_consensus::{Service, Settings, Starting};
use tidegate_gateway::{CupKeys, Gateway, gateway::Bounds};
use tidegate_platform::{HomeSpawner, Platform, RuntimeThread, Spawner, VfsFile, shared_port};
use tidegate_process::{Listeners, Networks, Process, Shell, read_cup_keys, register_certificates, take_folder};
use tidegate_store::Journal;
use tidegate_store::journal::JournalBounds;
use tidegate_webhooks::Webhooks;
use tokio::time::Instant;

use crate::command_versions::CommandVersions;
use crate::config::{Config, Tls};
use crate::context::Context;
use crate::failure::{Failure, StartFailure};
use crate::limits::{DRAIN_WRITE_MAX, HANDOVER_WAIT_MAX, THREADS_WAIT_MAX};
use crate::metrics::Metrics;
use crate::peer_requests::PeerRequests;
use crate::replicated_state::ReplicatedState;
use crate::sabotage::EventBreakage;
use crate::source::Source;
use crate::steering::Records;
use crate::threads::Tracked;
use crate::{event_log, journal, listen, networks, payloads, upkeep};

/// A node on its way to serve. In a box, like [`Starting`], so that all of a node is compiled with this crate.
pub type NodeStarting = Pin<Box<dyn Future<Output = Result<Node, StartFailure>> + Send>>;

/// A node that serves until [`Node::shutdown`] or a [`Failure`].
pub struct Node {
    context: Arc<Context>,
    service: Service,
    /// The thread of consensus: log, peers and the application have it for themselves.
    consensus: RuntimeThread,
    event_service: Service,
    /// The thread of the event log, so that consensus does not wait for events.
    event_thread: RuntimeThread,
    device_addr: SocketAddr,
    admin_addr: SocketAddr,
    status_addr: Option<SocketAddr>,
    networks: Arc<Networks>,
    shell: Shell,
    threads: Arc<Tracked>,
    /// Held: one process per folder. Consensus locks its own part; the journal's database must not be touched by a
    /// second process either.
    _lock: Arc<dyn VfsFile>,
}

/// Takes the data folder for this process.
fn lock(config: &Config, platform: &Platform) -> Result<Arc<dyn VfsFile>, StartFailure> {
    let folder = &config.data_dir;
    let failed = |source| StartFailure::Folder { folder: folder.clone(), source };
    platform.vfs.create_dir_all(folder).map_err(failed)?;
    let taken = take_folder(&*platform.vfs, folder, "server.lock").map_err(failed)?;
    taken.ok_or_else(|| StartFailure::InUse { folder: folder.clone() })
}

/// How a node differs from the product: not at all, in every real build.
#[derive(Clone, Copy)]
pub struct TestOverrides {
    /// Freshness broken on purpose.
    #[cfg(feature = "testing")]
    pub freshness: Option<tidegate_consensus::freshness::Sabotage>,
    /// The log broken on purpose.
    #[cfg(feature = "testing")]
    pub log: Option<tidegate_store::Sabotage>,
    /// The application broken on purpose.
    #[cfg(feature = "testing")]
    pub application: Option<crate::sabotage::Sabotage>,
    /// What the node knows of commands.
    pub command_versions: CommandVersions,
}

impl TestOverrides {
    /// The product as it is.
    #[must_use]
    pub const fn none() -> Self {
        Self {
            #[cfg(feature = "testing")]
            freshness: None,
            #[cfg(feature = "testing")]
            log: None,
            #[cfg(feature = "testing")]
            application: None,
            command_versions: CommandVersions::of_this_build(),
        }
    }

    #[cfg_attr(not(feature = "testing"), allow(clippy::unused_self, reason = "mirrors the testing build"))]
    fn event_breakage(self) -> EventBreakage {
        EventBreakage {
            #[cfg(feature = "testing")]
            counts_again: self.application == Some(crate::sabotage::Sabotage::EventsCountAgain),
            #[cfg(all(test, not(feature = "testing")))]
            counts_again: false,
        }
    }

    fn start_consensus(
        self,
        settings: Settings,
        peers: Platform,
        application: ReplicatedState,
        asks: Arc<PeerRequests>,
    ) -> Starting {
        #[cfg(feature = "testing")]
        {
            let application = application.knowing(self.command_versions).broken(self.application, Arc::clone(&peers.clock));
            Service::start_sabotaged(settings, peers, application, asks, self.freshness, self.log)
        }
        #[cfg(not(feature = "testing"))]
        Service::start(settings, peers, application, asks)
    }
}

impl Node {
    /// Starts a node on this machine's files, with its journal in the data folder.
    ///
    /// # Errors
    /// See [`StartFailure`]; nothing keeps running.
    pub fn start(config: Config, platform: Platform) -> NodeStarting {
        Box::pin(Self::start_as(config, platform, TestOverrides::none()))
    }

    /// The same of a build that differs from the product, for tests: broken on purpose, or older or newer than this one.
    ///
    /// # Errors
    /// See [`StartFailure`]; nothing keeps running.
    #[cfg(feature = "testing")]
    pub fn start_altered(config: Config, platform: Platform, altered: TestOverrides) -> NodeStarting {
        Box::pin(Self::start_as(config, platform, altered))
    }

    async fn start_as(config: Config, platform: Platform, altered: TestOverrides) -> Result<Self, StartFailure> {
        let lock = lock(&config, &platform)?;
        let journal = Journal::open(&config.data_dir.join("journal"), JournalBounds::initial())?;
        Self::start_with(config, platform, journal, lock, altered).await
    }

    async fn start_with(
        config: Config,
        platform: Platform,
        journal: Journal,
        lock: Arc<dyn VfsFile>,
        altered: TestOverrides,
    ) -> Result<Self, StartFailure> {
        let threads = Arc::new(Tracked::new(Arc::clone(&platform.spawner)));
        let platform = Platform { spawner: Arc::clone(&threads) as Arc<dyn Spawner>, ..platform };
        let networks = Arc::new(networks::networks(&config, &platform)?);
        let keys = config.cup_keys.as_ref().map(|folder| read_cup_keys(&*platform.vfs, folder));
        let cup_keys = keys.transpose()?.unwrap_or_default();
        let at = &config.listen;
        let listeners = Listeners::bind(&networks, at.device, at.admin, at.status).await?;
        let (device_addr, admin_addr) = (listeners.device.address, listeners.admin.address);
        let status_addr = listeners.status.as_ref().map(|status| status.address);

        let (writer, journal) = journal::open(journal, platform.spawner.as_ref());
        let records = Arc::new(Records::new());
        let (application, snapshots) = ReplicatedState::new(config.cluster_id, config.epoch, writer, Arc::clone(&records));
        let mut context = Context::new(config, snapshots, journal, records, platform.clone());
        context.command_versions = altered.command_versions;
        if let Some(file) = &context.config.webhooks_file {
            context.receivers.configure(Webhooks::read(&*platform.vfs, file)?);
        }
        context.networks = Some(Arc::clone(&networks));
        let context = Arc::new(context);
        payloads::attach(&context)?;

        let told = |set: &Option<String>, bound: SocketAddr| set.clone().unwrap_or_else(|| bound.to_string());
        let advertise = &context.config.advertise;
        let (admin_told, device_told) = (told(&advertise.admin, admin_addr), told(&advertise.device, device_addr));
        let settings = context.config.consensus_settings(admin_told, device_told);
        let settings = Settings { supported_version: altered.command_versions.supported(), ..settings };
        let (peer_network, event_network) = shared_port::share(networks.of("peer"));
        let peers = Platform { network: peer_network, ..platform.clone() };
        let asks = Arc::new(PeerRequests::new(&context).at_home(Arc::new(HomeSpawner::here())));
        let consensus = RuntimeThread::start("consensus").map_err(StartFailure::Thread)?;
        let service = consensus.run(altered.start_consensus(settings.clone(), peers, application, asks)).await?;
        context.attach(service.handle());
        let event_thread = RuntimeThread::start_behind_others("events").map_err(StartFailure::Thread)?;
        let events = Platform { network: event_network, ..platform.clone() };
        let (starting, parts) = event_log::start(&context, &settings, events, altered.event_breakage());
        let event_service = event_thread.run(starting).await?;
        event_log::attach(&context, &event_service, parts);
        context.set_open(true);

        let shell = Shell::new(Arc::clone(&platform.spawner));
        let node = Self {
            context,
            service,
            consensus,
            event_service,
            event_thread,
            device_addr,
            admin_addr,
            status_addr,
            networks,
            shell,
            threads,
            _lock: lock,
        };
        node.serve(listeners, cup_keys);
        node.spawn_upkeep();
        tracing::info!(
            node = node.context.config.node,
            device = %device_addr,
            admin = %admin_addr,
            peer = %node.service.local_addr(),
            status = node.status_addr.map(tracing::field::display),
            "node started"
        );
        Ok(node)
    }

    /// Starts the listeners that are not consensus': that of devices, with that of the status if there is one, and that of
    /// operators.
    fn serve(&self, listeners: Listeners, cup_keys: CupKeys) {
        let context = &self.context;
        let mut registry = Registry::default();
        let metrics = Metrics::register(&mut registry);
        let gateway_metrics = tidegate_gateway::Metrics::register(&mut registry);
        context.discards.register(&mut registry);
        register_certificates(&mut registry, &self.networks);
        let limits = context.config.limits;
        let (checks_in_flight_max, connections_max) = (limits.device_in_flight, limits.device_connections);
        let bounds = Bounds {
            checks_in_flight_max,
            connections_max,
            speaks_all: context.config.speaks_all,
            has_tls: context.config.tls.device.is_some(),
        };
        let source = Source::new(Arc::clone(context));
        let gateway = Gateway::new(source, &context.platform, gateway_metrics, Arc::new(registry), bounds).signing(cup_keys);
        let relays = gateway.for_relays();
        self.shell.serve_devices(gateway, listeners.device, listeners.status);

        let (reporter, health) = tonic_health::server::health_reporter();
        let (serving, stopping) = (Arc::clone(context), self.shell.stopping());
        self.shell.serve("admin", listen::serve(listeners.admin.listener, serving, relays, metrics.clone(), health, stopping));
        self.shell.keep_current(context, reporter, move |context| {
            metrics.refresh(context);
            context.declare_readiness();
            context.is_ready()
        });
    }

    /// Starts what runs beside the listeners.
    fn spawn_upkeep(&self) {
        upkeep::start(&self.context);
        let bootstrap = crate::bootstrap::run(Arc::downgrade(&self.context), self.shell.stopping());
        self.context.platform.spawner.spawn("bootstrap", Box::pin(bootstrap));
    }

    /// What calls of this node share.
    #[must_use]
    pub fn context(&self) -> &Arc<Context> {
        &self.context
    }

    /// Where devices are served.
    #[must_use]
    pub fn device_addr(&self) -> SocketAddr {
        self.device_addr
    }

    /// Where operators are served.
    #[must_use]
    pub fn admin_addr(&self) -> SocketAddr {
        self.admin_addr
    }

    /// Where the dashboard and the metrics are served, if not to devices.
    #[must_use]
    pub fn status_addr(&self) -> Option<SocketAddr> {
        self.status_addr
    }

    /// Reads the certificates of all listeners anew, for the connections that come. Those that cannot be used are named in the
    /// log, and the former ones stay.
    pub fn reload_certificates(&self, tls: &Tls) {
        networks::reload(&self.networks, tls);
    }

    /// Reads the receivers of webhooks anew. A file that cannot be used is named in the log, and the former receivers stay.
    pub fn reload_webhooks(&self, file: Option<&Path>) {
        let read = file.map_or_else(|| Ok(Webhooks::default()), |file| Webhooks::read(&*self.context.platform.vfs, file));
        match read {
            Ok(webhooks) => self.context.receivers.configure(webhooks),
            Err(error) => tracing::error!(%error, "webhooks.file cannot be used, the former receivers stay"),
        }
    }

    /// Where other nodes are served.
    #[must_use]
    pub fn peer_addr(&self) -> SocketAddr {
        self.service.local_addr()
    }

    /// Waits until the node cannot go on.
    pub async fn failed(&mut self) -> Failure {
        tokio::select! {
            fault = self.service.failed() => Failure::Consensus(fault),
            fault = self.event_service.failed() => Failure::EventLog(fault),
            reason = self.context.snapshots.when_poisoned() => Failure::NotUnderstood { reason },
            failure = self.shell.failed() => Failure::Listener(failure),
        }
    }

    /// Stops in order: closed for traffic, leadership handed over, running calls finished (no longer than the drain time),
    /// log and journal flushed. Streams without an end end as soon as leadership is handed over; writes have their answer
    /// [`DRAIN_WRITE_MAX`] later.
    pub async fn shutdown(self) {
        let drain = self.context.config.limits.drain;
        let deadline = Instant::now() + drain;
        self.context.set_open(false);
        self.hand_over(deadline.min(Instant::now() + HANDOVER_WAIT_MAX)).await;
        self.context.answer_until(deadline.min(Instant::now() + DRAIN_WRITE_MAX));
        if !self.shell.stop(deadline).await {
            tracing::warn!(?drain, "some calls outlived the drain");
        }
        tokio::join!(self.event_service.shutdown(), self.service.shutdown());
        drop((self.event_thread, self.consensus));
        // Log and journal are closed by their threads once nobody can reach them any more.
        drop(self.context);
        if !self.threads.ended(THREADS_WAIT_MAX).await {
            tracing::warn!("threads of log or journal outlived the shutdown");
        }
        tracing::info!("node stopped");
    }

    /// Hands leadership over, if it is here and there is anybody.
    async fn hand_over(&self, deadline: Instant) {
        let Ok(handle) = self.context.handle() else { return };
        if !handle.leadership().borrow().is_here || handle.status().members.len() < 2 {
            return;
        }
        match handle.transfer_leader(None, deadline).await {
            Ok(leader) => tracing::info!(leader, "leadership handed over"),
            Err(error) => tracing::warn!(%error, "leadership could not be handed over"),
        }
    }
}

impl Process for Node {
    type Failure = Failure;

    async fn failed(&mut self) -> Failure {
        Self::failed(self).await
    }

    async fn shutdown(self) {
        Self::shutdown(self).await;
    }
}
