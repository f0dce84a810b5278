//! One running node: the order in which its parts start and stop.
//!
//! A node locks its data directory, binds its listeners, starts its [`Services`], serves devices and operators, and then
//! bootstraps the cluster if configured to. Reads and checks fail until the log of the configuration is recovered; they do not wait for
//! the fleet state.

use std::net::SocketAddr;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use prometheus_client::registry::Registry;
use tidegate_api::{Api, ApiMetrics, EdgeOrigin};
use tidegate_console::Console;
use tidegate_gateway::{CupKeys, Gateway, gateway::GatewayOptions};
use tidegate_platform::tls::DeviceVerifier;
use tidegate_platform::{Platform, Spawner, VfsFile};
use tidegate_process::{Bound, Listeners, Networks, Process, Supervisor, lock_dir, read_cup_keys, register_certificates};
use tidegate_store::Journal;
use tidegate_webhooks::Webhooks;
use tokio::time::Instant;

use crate::config::{Config, Tls};
use crate::failure::{Failure, StartFailure};
use crate::launcher::{RaftThreads, TestOverrides};
use crate::limits::{LEADER_TRANSFER_TIMEOUT, THREAD_EXIT_TIMEOUT, WRITE_DRAIN_TIMEOUT};
use crate::metrics::Metrics;
use crate::services::{Services, Wiring};
use crate::threads::TrackingSpawner;
use crate::{bootstrap, certificates, networks, new_data_dir};

/// A starting node. Boxed, like [`tidegate_consensus::Starting`], so that it is compiled in this crate and not in each caller.
pub type NodeStarting = Pin<Box<dyn Future<Output = Result<Node, StartFailure>> + Send>>;

/// A node that serves until [`Node::shutdown`] or a [`Failure`].
pub struct Node {
    services: Services,
    raft_threads: Arc<RaftThreads>,
    drain: Duration,
    device_addr: SocketAddr,
    admin_addr: SocketAddr,
    console_addr: Option<SocketAddr>,
    networks: Arc<Networks>,
    shell: Supervisor,
    threads: Arc<TrackingSpawner>,
    /// Keeps other processes out of the data directory. The Raft log's own lock does not cover the journal.
    _lock: Arc<dyn VfsFile>,
}

impl Node {
    /// Starts a node. After an error nothing keeps running.
    pub fn start(config: Config, platform: Platform) -> NodeStarting {
        Box::pin(Self::start_with(config, platform, TestOverrides::none()))
    }

    /// Starts a node with deliberate defects or a simulated version, for tests.
    #[cfg(feature = "testing")]
    pub fn start_with_overrides(config: Config, platform: Platform, overrides: TestOverrides) -> NodeStarting {
        Box::pin(Self::start_with(config, platform, overrides))
    }

    async fn start_with(config: Config, platform: Platform, overrides: TestOverrides) -> Result<Self, StartFailure> {
        if new_data_dir::is_unfinished(&*platform.vfs, &config.data_dir) {
            return Err(StartFailure::Unfinished(config.data_dir));
        }
        let lock = lock_dir(&*platform.vfs, &config.data_dir, "server.lock").await?;
        let journal = Journal::open(&config.data_dir.join("journal"))?;
        let threads = Arc::new(TrackingSpawner::new(Arc::clone(&platform.spawner)));
        let platform = Platform { spawner: Arc::clone(&threads) as Arc<dyn Spawner>, ..platform };
        certificates::prepare(&config, &platform).map_err(StartFailure::Certificate)?;
        let load = |cas| DeviceVerifier::load(cas, Arc::clone(&platform.vfs), Arc::clone(&platform.clock)).map_err(Box::new);
        let verifier = networks::device_cas(&config.tls).map(load).transpose().map_err(StartFailure::DeviceCas)?;
        let networks = Arc::new(Networks::new(&platform, networks::tls_listeners(&config.tls))?);
        let keys = config.cup_keys.as_ref().map(|dir| read_cup_keys(&*platform.vfs, dir));
        let cup_keys = keys.transpose()?.unwrap_or_default();
        let at = &config.listen;
        let listeners = Listeners::bind(&networks, at.device, at.admin, at.status).await?;
        let (device_addr, admin_addr) = (listeners.device.address, listeners.admin.address);
        let console = networks.bind_optional("console", at.console).await?;
        let console_addr = console.as_ref().map(|console| console.address);
        let status_addr = listeners.status.as_ref().map(|status| status.address);

        let advertised = |set: &Option<String>, bound: SocketAddr| set.clone().unwrap_or_else(|| bound.to_string());
        let (raft_threads, tls) = (Arc::new(RaftThreads::start(overrides).map_err(StartFailure::Thread)?), Arc::clone(&networks));
        let shell = Supervisor::new(Arc::clone(&platform.spawner));
        let wiring = Wiring {
            platform,
            peer_network: networks.of("peer"),
            settings: config.consensus_settings(
                advertised(&config.advertise.admin, admin_addr),
                advertised(&config.advertise.device, device_addr),
            ),
            journal,
            supported_version: raft_threads.overrides.supported_version,
            certificates: Box::new(move || tls.expiries()),
        };
        let (services, drain) = (Services::start(&config, wiring, &raft_threads).await?, config.limits.drain);
        let node =
            Self { services, raft_threads, drain, device_addr, admin_addr, console_addr, networks, shell, threads, _lock: lock };
        node.serve(&config, listeners, cup_keys, verifier);
        console.into_iter().for_each(|console| node.serve_console(&config, console));
        let (consensus, membership) = (node.services.replica.consensus.clone(), Arc::clone(&node.services.membership));
        node.services.tasks.spawn("bootstrap", bootstrap::run(config, consensus, membership));
        tracing::info!(
            node = node.services.replica.config.node,
            device = %device_addr,
            admin = %admin_addr,
            peer = %node.services.peer_addr(),
            status = status_addr.map(tracing::field::display),
            console = console_addr.map(tracing::field::display),
            "node started"
        );
        Ok(node)
    }

    /// Serves the device, status and admin listeners.
    fn serve(&self, config: &Config, listeners: Listeners, cup_keys: CupKeys, verifier: Option<DeviceVerifier>) {
        let Services { replica, events, payloads, admin, backups, .. } = &self.services;
        let mut registry = Registry::default();
        let api_metrics = ApiMetrics::register(&mut registry);
        let metrics = Metrics::register(&mut registry);
        let gateway_metrics = tidegate_gateway::Metrics::register(&mut registry);
        events.register_metrics(&mut registry);
        register_certificates(&mut registry, &self.networks);
        let limits = config.limits;
        let (checks_in_flight_max, connections_max) = (limits.device_in_flight, limits.device_connections);
        let bounds = GatewayOptions {
            checks_in_flight_max,
            connections_max,
            serves_all_protocols: config.all_protocols,
            public_url: config.public_url.clone(),
            has_tls: config.tls.device.is_some(),
        };
        let mut source = self.services.source();
        source.console_url = self.console_addr.map(|address| console_options(config, address).link());
        let gateway =
            Gateway::new(source, &replica.platform, gateway_metrics, Arc::new(registry), bounds).with_cup_keys(cup_keys);
        let relays = gateway.for_relays();
        self.shell.serve_devices(gateway.with_device_verifier(verifier), listeners.device, listeners.status);

        let (health, stopping) = (tonic_health::server::HealthReporter::new(), self.shell.stopping());
        let api = Api {
            admin: Arc::clone(admin),
            origin: EdgeOrigin::new(Arc::clone(replica), Arc::clone(events), Arc::clone(payloads), relays, stopping.clone()),
            health: health.clone(),
            metrics: api_metrics,
            requests_max: limits.admin_in_flight,
            connections_max: limits.admin_connections,
        };
        self.shell
            .serve("admin", tidegate_api::serve(api, listeners.admin.listener, Arc::clone(&replica.platform.spawner), stopping));
        // Held weakly, so that the refresh does not delay the shutdown.
        let (events, payloads, backups) = (Arc::downgrade(events), Arc::downgrade(payloads), Arc::clone(backups));
        self.shell.spawn_refresh(replica, health, move |replica| {
            if let Some((events, payloads)) = events.upgrade().zip(payloads.upgrade()) {
                metrics.refresh(replica, &events, &payloads, &backups);
            }
            replica.consensus.set_unready(replica.not_ready_reason());
            replica.is_ready() && !replica.is_drained()
        });
    }

    fn serve_console(&self, config: &Config, bound: Bound) {
        let (admin, platform) = (Arc::clone(&self.services.admin), self.services.replica.platform.clone());
        let console = Console::new(admin, platform, console_options(config, bound.address));
        self.shell.serve("console", console.serve(bound.listener, self.shell.stopping()));
    }

    /// The address of the console listener, if there is one.
    #[must_use]
    pub fn console_addr(&self) -> Option<SocketAddr> {
        self.console_addr
    }

    /// The node's services.
    #[must_use]
    pub fn services(&self) -> &Services {
        &self.services
    }

    /// The address of the device listener.
    #[must_use]
    pub fn device_addr(&self) -> SocketAddr {
        self.device_addr
    }

    /// The address of the admin listener.
    #[must_use]
    pub fn admin_addr(&self) -> SocketAddr {
        self.admin_addr
    }

    /// Reloads all certificates for new connections. An invalid one is logged, and its predecessor stays in use.
    pub fn reload_certificates(&self, tls: &Tls) {
        self.networks.reload(&networks::tls_listeners(tls));
    }

    /// Reloads the webhook receivers. An invalid file is logged, and the previous receivers stay in use.
    pub fn reload_webhooks(&self, file: Option<&Path>) {
        let read =
            file.map_or_else(|| Ok(Webhooks::default()), |file| Webhooks::read(&*self.services.replica.platform.vfs, file));
        match read {
            Ok(webhooks) => self.services.webhooks.configure(webhooks),
            Err(error) => tracing::error!(%error, "cannot reload webhooks.file; keeping the previous receivers"),
        }
    }

    /// Reloads the Prometheus endpoints. An invalid file is logged, and the previous endpoints stay in use.
    pub fn reload_prometheus(&self, file: Option<&Path>) {
        match tidegate_analysis::Endpoints::read(file, &self.services.replica.platform) {
            Ok(endpoints) => self.services.analysis.configure(endpoints),
            Err(error) => tracing::error!(%error, "cannot reload prometheus.file; keeping the previous endpoints"),
        }
    }

    /// Becomes unready, transfers leadership, drains requests for at most `limits.drain`, and flushes the logs and the journal.
    /// Endless streams close right after the transfer; pending writes get [`WRITE_DRAIN_TIMEOUT`] more.
    pub async fn shutdown(self) {
        let drain = self.drain;
        let deadline = Instant::now() + drain;
        self.services.replica.set_open(false);
        self.transfer_leadership(deadline.min(Instant::now() + LEADER_TRANSFER_TIMEOUT)).await;
        self.services.replica.drain_writes(deadline.min(Instant::now() + WRITE_DRAIN_TIMEOUT));
        if !self.shell.stop(deadline).await {
            tracing::warn!(?drain, "drain timed out with requests in flight");
        }
        if self.services.events.is_loaded() {
            self.services.events.flush_sightings().await;
        }
        self.services.shutdown().await;
        drop(self.raft_threads);
        // The threads of the logs and the journal close their files once the last handle is dropped.
        if !self.threads.wait_idle(THREAD_EXIT_TIMEOUT).await {
            tracing::warn!("log or journal threads did not exit in time");
        }
        tracing::info!("node stopped");
    }

    /// Transfers leadership if this node is the leader and has peers.
    async fn transfer_leadership(&self, deadline: Instant) {
        let consensus = &self.services.replica.consensus;
        if !self.services.replica.is_leader() || consensus.status().members.len() < 2 {
            return;
        }
        match consensus.transfer_leader(None, deadline).await {
            Ok(leader) => tracing::info!(leader, "leadership transferred"),
            Err(error) => tracing::warn!(%error, "cannot transfer leadership"),
        }
    }
}

fn console_options(config: &Config, address: SocketAddr) -> tidegate_console::Options {
    tidegate_console::Options {
        cluster: config.cluster_name.clone(),
        node: config.node,
        address,
        host: config.advertise.admin.as_ref().and_then(|address| Some(address.rsplit_once(':')?.0.to_owned())),
        url: config.console_url.clone(),
        has_tls: config.tls.console.is_some(),
        is_anonymous: config.is_console_anonymous,
    }
}

impl Process for Node {
    type Failure = Failure;

    /// Resolves when the node fails.
    async fn failed(&mut self) -> Failure {
        tokio::select! {
            failure = self.services.failed() => failure,
            failure = self.shell.failed() => Failure::Listener(failure),
        }
    }

    async fn shutdown(self) {
        Self::shutdown(self).await;
    }
}
