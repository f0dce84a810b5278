//! Starts and stops an edge.

use std::sync::Arc;

use prometheus_client::registry::Registry;
use tidegate_distribution::{Following, Guards, Replica, Scope, Upstreams};
use tidegate_eligibility::Snapshot;
use tidegate_gateway::gateway::GatewayOptions;
use tidegate_gateway::{CupKeys, Gateway};
use tidegate_model::Timestamp;
use tidegate_platform::tls::DeviceVerifier;
use tidegate_platform::{KnownNodes, Network, Platform, VfsFile, unless_stopped};
use tidegate_process::{
    ListenerFailure, Listeners, Networks, Process, Supervisor, lock_dir, read_cup_keys, register_certificates,
};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::config::Config;
use crate::copy::DiskCopy;
use crate::failure::StartFailure;
use crate::limits::COPY_INTERVAL;
use crate::metrics::Metrics;
use crate::shared::Shared;
use crate::sink::CatalogSink;
use crate::source::Source;
use crate::{admin, guard_copy, networks};

/// A running edge.
pub struct Edge {
    shared: Arc<Shared>,
    networks: Arc<Networks>,
    shell: Supervisor,
    _lock: Arc<dyn VfsFile>,
}

impl Edge {
    /// Loads the disk copy, then starts the listeners and the follower. `upstream` is the network for reaching upstreams, with
    /// TLS if they use it.
    ///
    /// # Errors
    /// See [`StartFailure`]; nothing keeps running.
    pub async fn start(config: Config, platform: Platform, upstream: Arc<dyn Network>) -> Result<Self, StartFailure> {
        Self::start_with(config, platform, upstream, std::convert::identity).await
    }

    /// Starts an edge with an injected fault: see [`Replica::without_verification`].
    ///
    /// # Errors
    /// See [`StartFailure`]; nothing keeps running.
    #[cfg(feature = "testing")]
    pub async fn start_without_verification(
        config: Config,
        platform: Platform,
        upstream: Arc<dyn Network>,
    ) -> Result<Self, StartFailure> {
        Self::start_with(config, platform, upstream, Replica::without_verification).await
    }

    async fn start_with(
        config: Config,
        platform: Platform,
        upstream: Arc<dyn Network>,
        alter: fn(Replica) -> Replica,
    ) -> Result<Self, StartFailure> {
        let problems = config.problems();
        if !problems.is_empty() {
            return Err(StartFailure::Config(problems));
        }
        let copy = DiskCopy::open(Arc::clone(&platform.vfs), &config.data_dir)?;
        let lock = lock_dir(&*platform.vfs, &config.data_dir, "edge.lock").await?;
        let networks = Arc::new(Networks::new(&platform, networks::tls_listeners(&config))?);
        let keys = config.cup_keys.as_ref().map(|directory| read_cup_keys(&*platform.vfs, directory));
        let cup_keys = keys.transpose()?.unwrap_or_default();
        let listeners = Listeners::bind(&networks, config.listen_device, config.listen_admin, config.listen_status).await?;
        let (device_addr, admin_addr) = (listeners.device.address, listeners.admin.address);
        let status_addr = listeners.status.as_ref().map(|status| status.address);
        let scope = Scope::of(config.products.clone());
        let (mut replica, unusable) = copy.load(&scope)?;
        let guards = guard_copy::read(&*platform.vfs, &config.data_dir).unwrap_or_else(|error| {
            tracing::error!(%error, "the product guards are unusable; fetching them with the full catalog");
            replica = Replica::new(scope.clone(), replica.verified().map(|verified| verified.cluster_id));
            Guards::default()
        });
        if let Some(error) = unusable {
            let cause = std::error::Error::source(&error).map(ToString::to_string).unwrap_or_default();
            tracing::error!(%error, cause, "the disk copy is unusable; fetching the full catalog");
        }
        let mut registry = Registry::default();
        let metrics = Metrics::register(&mut registry);
        let shared = Arc::new(Shared::new(config, scope, platform, Arc::clone(&upstream), metrics)?);
        shared.guards.store(Arc::new(guards));
        if let Some(verified) = replica.verified() {
            tracing::info!(config_version = verified.stamp.config_version, objects = verified.catalog.len(), "disk copy read");
            shared.snapshots.replace(verified.clone(), Snapshot::of(&verified.catalog, verified.stamp));
        }
        let shell = Supervisor::new(Arc::clone(&shared.platform.spawner));
        let edge = Self { shared, networks, shell, _lock: lock };
        edge.serve(listeners, registry, cup_keys);
        edge.follow(alter(replica), copy, upstream);
        let status = status_addr.map(tracing::field::display);
        tracing::info!(name = edge.shared.config.name, device = %device_addr, admin = %admin_addr, status, "edge started");
        Ok(edge)
    }

    /// Starts the listeners and the metrics refresh.
    fn serve(&self, listeners: Listeners, mut registry: Registry, cup_keys: CupKeys) {
        let shared = &self.shared;
        let gateway_metrics = tidegate_gateway::Metrics::register(&mut registry);
        shared.reports.sightings.register_metrics(&mut registry);
        register_certificates(&mut registry, &self.networks);
        let bounds = GatewayOptions {
            serves_all_protocols: shared.config.serves_all_protocols,
            public_url: shared.config.public_url.clone(),
            has_tls: shared.config.tls_device.is_some(),
            ..GatewayOptions::default()
        };
        let source = Source(Arc::clone(shared));
        let gateway = Gateway::new(source, &shared.platform, gateway_metrics, Arc::new(registry), bounds).with_cup_keys(cup_keys);
        // The listener has just loaded the same files.
        let load = |cas| DeviceVerifier::load(cas, Arc::clone(&shared.platform.vfs), Arc::clone(&shared.platform.clock));
        let verifier = crate::networks::device_cas(&shared.config).map(load).transpose();
        let verifier = verifier.inspect_err(|error| tracing::error!(%error, "cannot use --tls-device-client-ca")).ok().flatten();
        self.shell.serve_devices(gateway.with_device_verifier(verifier), listeners.device, listeners.status);

        let health = tonic_health::server::HealthReporter::new();
        let serving = admin::serve(listeners.admin.listener, Arc::clone(shared), health.clone(), self.shell.stopping());
        self.shell.serve("admin", serving);
        self.shell.spawn_refresh(shared, health, |shared| {
            shared.refresh_metrics();
            shared.is_ready()
        });
    }

    /// Starts the follower and the writer of the disk copy.
    fn follow(&self, replica: Replica, copy: DiskCopy, upstream: Arc<dyn Network>) {
        let shared = &self.shared;
        // Read before the follower starts: only the version loaded from disk needs no write.
        let versions = shared.snapshots.versions();
        let written = *versions.borrow();
        let authorization = shared.authorization.clone();
        let following = Following {
            name: shared.config.name.clone(),
            upstreams: Upstreams { network: upstream, addresses: self.upstreams(), authorization },
            platform: shared.platform.clone(),
            replica,
            freshness: shared.freshness.clone(),
            sink: CatalogSink(Arc::clone(shared)),
            probe_interval: shared.config.probe_interval,
        };
        let (reports, spawner) = (&shared.reports, &shared.platform.spawner);
        spawner.spawn("follow", Box::pin(following.run(self.shell.stopping())));
        let copies = write_disk_copies(Arc::clone(shared), copy, (versions, written), self.shell.stopping());
        spawner.spawn("disk copy", Box::pin(copies));
        spawner.spawn("event delivery", Box::pin(Arc::clone(reports).deliver(self.shell.stopping())));
        spawner.spawn("monitoring", Box::pin(crate::monitoring::run(Arc::clone(shared), self.shell.stopping())));
        spawner.spawn("sightings", Box::pin(forward_sightings(Arc::clone(shared), self.shell.stopping())));
    }

    /// Reloads the listeners' certificates for new connections. An unusable one is logged, and the old one stays.
    pub fn reload_certificates(&self) {
        self.networks.reload(&[]);
    }

    /// Reconnects upstream with a new `authorization`, and requires it from followers. Ignores an invalid header value.
    pub fn set_authorization(&self, authorization: &str) {
        if let Ok(value) = authorization.parse() {
            self.shared.authorization.set(Some(value));
        }
    }

    /// The addresses of its upstreams, which the caller may keep current.
    #[must_use]
    pub fn upstreams(&self) -> Arc<KnownNodes> {
        Arc::clone(&self.shared.upstreams)
    }

    /// Shuts down gracefully: becomes unready, drains running calls, writes the disk copy, and forwards the last sightings.
    pub async fn shutdown(self) {
        let drain = self.shared.config.drain;
        self.shared.close();
        if !self.shell.stop(Instant::now() + drain).await {
            tracing::warn!(?drain, "some calls outlived the drain");
        }
        self.shared.reports.flush_sightings().await;
        tracing::info!("edge stopped");
    }
}

impl Process for Edge {
    type Failure = ListenerFailure;

    /// Waits until a listener fails.
    async fn failed(&mut self) -> ListenerFailure {
        self.shell.failed().await
    }

    async fn shutdown(self) {
        Self::shutdown(self).await;
    }
}

async fn forward_sightings(shared: Arc<Shared>, stop: watch::Receiver<bool>) {
    let current =
        || Some((shared.snapshots.load()?.snapshot.clone(), Timestamp::from_millis(shared.freshness.decision_wall_ms())));
    shared.reports.forward_sightings(current, stop).await;
}

/// Writes the disk copy after changes, at most once per [`COPY_INTERVAL`], and at shutdown.
async fn write_disk_copies(
    shared: Arc<Shared>,
    copy: DiskCopy,
    (mut versions, mut written): (watch::Receiver<(u64, u64)>, (u64, u64)),
    mut stop: watch::Receiver<bool>,
) {
    loop {
        let is_stopping = !matches!(unless_stopped(&mut stop, versions.changed()).await, Some(Ok(())));
        let current = *versions.borrow_and_update();
        if written != current
            && let Some(compiled) = shared.snapshots.load()
        {
            let (copy, scope) = (copy.clone(), shared.scope.clone());
            match shared.platform.spawner.run_blocking("disk copy", move || copy.write(&compiled.verified, &scope)).await {
                Ok(Ok(())) => {
                    shared.metrics.copies.inc();
                    written = current;
                }
                Ok(Err(error)) => {
                    shared.metrics.copies_failed.inc();
                    let cause = std::error::Error::source(&error).map(ToString::to_string).unwrap_or_default();
                    tracing::error!(%error, cause, "cannot write the disk copy; the previous one remains");
                }
                Err(_) => return,
            }
        }
        if is_stopping {
            return;
        }
        unless_stopped(&mut stop, tokio::time::sleep(COPY_INTERVAL)).await;
    }
}
