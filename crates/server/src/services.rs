//! Starts the services of a node and gives each the handles that it uses. Production and the simulation share this wiring.

use std::sync::Arc;

use tidegate_admin::{Admin, Backends, Backups, CertificateExpiries, Membership, Repairs, Scans};
use tidegate_analysis::{Analysis, Endpoints};
use tidegate_consensus::{Service, Settings};
use tidegate_events::{Events, EventsBuilder, EventsConfig, Records};
use tidegate_payloads::{Payloads, PayloadsConfig};
use tidegate_platform::{Platform, shared_port};
use tidegate_replica::peer::Router;
use tidegate_replica::{Replica, ReplicaConfig, ReplicatedState, TaskGroup, journal};
use tidegate_store::Journal;
use tidegate_webhooks::{Dispatcher, Webhooks};

use crate::config::Config;
use crate::event_group::{EventGroup, defer_until};
use crate::failure::{Failure, StartFailure};
use crate::launcher::{Launcher, RaftGroup};
use crate::limits::FLEET_LOAD_WAIT;
use crate::source::Source;

/// The running services of a node, without its listeners. Dropping it cancels their background tasks.
pub struct Services {
    /// The configuration.
    pub replica: Arc<Replica>,
    /// Device reports.
    pub events: Arc<Events>,
    /// Hosted files.
    pub payloads: Arc<Payloads>,
    /// The operations of operators.
    pub admin: Arc<Admin>,
    /// The members of both Raft groups.
    pub membership: Arc<Membership>,
    pub(crate) webhooks: Arc<Dispatcher>,
    pub(crate) analysis: Analysis,
    pub(crate) backups: Arc<Backups>,
    config_group: Service,
    event_group: EventGroup,
    pub(crate) tasks: TaskGroup,
}

/// What the services are built from, besides the configuration.
pub struct Wiring {
    /// Clock, randomness, files, sockets and tasks.
    pub platform: Platform,
    /// The network of the peer port.
    pub peer_network: Arc<dyn tidegate_platform::Network>,
    /// The settings of the configuration's Raft group.
    pub settings: Settings,
    /// History and audit.
    pub journal: Journal,
    /// The newest cluster version that this build supports.
    pub supported_version: u32,
    /// For the node's status.
    pub certificates: CertificateExpiries,
}

impl Services {
    /// Recovers the configuration and starts all services. The fleet state loads in the background.
    pub async fn start<L: Launcher>(config: &Config, wiring: Wiring, launcher: &Arc<L>) -> Result<Self, StartFailure> {
        let Wiring { platform, peer_network, settings, journal, supported_version, certificates } = wiring;
        let receivers = config.webhooks_file.as_ref().map(|file| Webhooks::read(&*platform.vfs, file)).transpose()?;
        let endpoints = Endpoints::read(config.prometheus_file.as_deref(), &platform).map_err(StartFailure::Prometheus)?;
        let providers = crate::networks::providers(config, &platform).map_err(StartFailure::Providers)?;
        let tasks = TaskGroup::new(Arc::clone(&platform.spawner));
        let home =
            if L::HAS_THREADS { Arc::new(tidegate_platform::RuntimeSpawner::current()) } else { Arc::clone(&platform.spawner) };
        let (config_peers, log_peers) = (Router::new(Arc::clone(&home)), Router::new(home));
        let (config_network, log_network) = shared_port::share(peer_network);
        let with_network = |network| Platform { network, ..platform.clone() };

        let (writer, journal) =
            if L::HAS_THREADS { journal::open(journal, &*platform.spawner) } else { journal::open_inline(journal) };
        let records = Arc::new(Records::default());
        let application = ReplicatedState::new(config.cluster_id, config.epoch, writer);
        let (snapshots, peers) = (Arc::clone(application.snapshots()), Arc::clone(&config_peers));
        let settings = Settings { supported_version, ..settings };
        let group = RaftGroup { settings: settings.clone(), platform: with_network(config_network), application, peers };
        let config_group = launcher.start_config(group).await?;
        let replica =
            Replica::new(replica_config(config, supported_version), config_group.handle(), snapshots, journal, platform.clone());
        let payloads = Payloads::open(payloads_config(config), Arc::clone(&replica))?;
        replica.start(payloads.clone(), &config_peers, &tasks);

        let events_config = EventsConfig {
            archive: config.event_archive,
            erasure_delay: config.erasure_delay,
            fleet_cache_bytes: config.fleet_cache_bytes,
            is_archive_inline: !L::HAS_THREADS,
        };
        let (events, loader) =
            EventsBuilder::open(events_config, Arc::clone(&replica), records, &settings, with_network(log_network));
        let (is_fleet_large, own) = (loader.is_fleet_large(), Arc::clone(&replica));
        let may_load = defer_until(move || !is_fleet_large || own.is_ready());
        let event_group = EventGroup::start(loader, Arc::downgrade(launcher), Arc::clone(&log_peers), may_load);
        let events = events.start(&config_peers, &log_peers, &tasks);
        payloads.start(events.log.clone(), [&config_peers, &log_peers], &tasks);
        let webhooks = Dispatcher::start(receivers.unwrap_or_default(), Arc::clone(&replica), Arc::clone(&events), &tasks);
        let analysis = Analysis::start(endpoints, Arc::clone(&events), &tasks);
        let membership = Membership::start(Arc::clone(&replica), Arc::clone(&events), config.peer_addr(), &config_peers);
        let backups = Arc::new(Backups::open(Arc::clone(&replica.platform.vfs), &replica.config.data_dir));
        let admin = Arc::new(Admin::new(
            Backends {
                replica: Arc::clone(&replica),
                events: Arc::clone(&events),
                payloads: Arc::clone(&payloads),
                webhooks: Arc::clone(&webhooks),
                analysis: analysis.clone(),
                membership: Arc::clone(&membership),
                backups: Arc::clone(&backups),
                repairs: Repairs::default(),
                scans: Scans::new(Arc::clone(&replica), Arc::clone(&events)),
                shared_settings: config.shared_settings(),
                certificates,
                providers,
                scoped: Default::default(),
                is_auth_required: config.is_auth_required,
                uploaded: Default::default(),
            },
            &config_peers,
            &tasks,
        ));
        if config.tls.auto.is_some() {
            tasks.spawn("certificate renewal", crate::certificates::renew(config.clone(), Arc::clone(&replica)));
        }
        if !is_fleet_large {
            let _is_loaded = tokio::time::timeout(FLEET_LOAD_WAIT, events.loaded()).await.is_ok();
        }
        replica.set_open(true);
        Ok(Self { replica, events, payloads, admin, membership, webhooks, analysis, backups, config_group, event_group, tasks })
    }

    /// This node as the gateway sees it.
    #[must_use]
    pub fn source(&self) -> Source {
        Source::new(Arc::clone(&self.replica), Arc::clone(&self.events), Arc::clone(&self.payloads.pieces))
    }

    /// The address of the peer listener.
    #[must_use]
    pub fn peer_addr(&self) -> std::net::SocketAddr {
        self.config_group.local_addr()
    }

    /// Resolves when the node cannot continue. A fault of the event log is no such failure: that group restarts.
    pub async fn failed(&self) -> Failure {
        tokio::select! {
            fault = self.config_group.failed() => Failure::Consensus(fault),
            reason = self.replica.snapshots.when_poisoned() => Failure::Poisoned { reason },
        }
    }

    /// Stops the background tasks, then both Raft groups.
    pub async fn shutdown(self) {
        drop(self.tasks);
        tokio::join!(self.event_group.shutdown(), self.config_group.shutdown());
    }
}

fn replica_config(config: &Config, supported_version: u32) -> ReplicaConfig {
    ReplicaConfig {
        node: config.node,
        cluster_id: config.cluster_id,
        cluster_name: config.cluster_name.clone(),
        max_staleness: config.max_staleness,
        read_timeout: config.limits.read_timeout,
        write_timeout: config.limits.write_timeout,
        are_products_public: config.are_products_public,
        data_dir: config.data_dir.clone(),
        supported_version,
    }
}

fn payloads_config(config: &Config) -> PayloadsConfig {
    PayloadsConfig {
        data_dir: config.data_dir.clone(),
        bucket: config.payload_bucket.clone(),
        cache_bytes: config.payload_cache_bytes,
        gc_grace: config.payload_gc_grace,
    }
}
