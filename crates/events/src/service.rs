//! Starts the service: its state, its Raft settings, its peer handlers and its background tasks.

use std::sync::Arc;
use std::time::Duration;

use tidegate_consensus::{Retention, Settings, Slot, Timing};
use tidegate_platform::spawn::Task;
use tidegate_platform::{Platform, Spawner};
use tidegate_replica::peer::Router;
use tidegate_replica::{Replica, TaskGroup};
use tidegate_store::ArchiveBounds;
use tokio::sync::mpsc;
use tracing::{Instrument as _, Span};

use crate::availability::Availability;
use crate::batch::{Incoming, Outgoing};
use crate::events::Events;
use crate::fleet_store::FleetStores;
use crate::limits::{LOG_BYTES_MIN, LOG_ENTRIES_RETAINED, LOG_SEGMENT_BYTES, RAFT_GROUP, REQUESTS_MAX, SNAPSHOT_ENTRIES_MAX};
use crate::loader::Loader;
use crate::monitor::Monitor;
use crate::outage_record::Outages;
use crate::records::Records;
use crate::store_transfer::{self, Wanted};
use crate::{
    admission, archive, backfill, compaction, control_loop, counting, discards, expiry, forward, handover, indexing, members,
    monitoring, outages, peer_requests, propose, retention, scrub, status, usage, verification,
};

/// The directory of the event log, within a node's data directory.
pub const DATA_DIR: &str = "events";

/// Settings of the events service.
#[derive(Clone, Copy, Debug)]
pub struct EventsConfig {
    /// How many past events each node retains.
    pub archive: ArchiveBounds,
    /// How long after an erasure the node begins to remove its data from disk.
    pub erasure_delay: Duration,
    /// Approximate memory for devices, attempts and event ids. The rest is on disk.
    pub fleet_cache_bytes: u64,
    /// Writes the archive while applying, instead of on a thread. The simulation has no threads.
    pub is_archive_inline: bool,
}

/// The service before its Raft group runs.
pub struct EventsBuilder {
    events: Arc<Events>,
    erasure_delay: Duration,
    to_forward: mpsc::Receiver<Outgoing>,
    to_propose: mpsc::Receiver<Incoming>,
    wanted_stores: mpsc::Receiver<Wanted>,
}

impl EventsBuilder {
    /// Opens the archive and returns the loader of the group. `base` has the settings of the configuration's group, and
    /// `platform.network` is the event log's share of the peer port.
    #[must_use]
    pub fn open(
        config: EventsConfig,
        replica: Arc<Replica>,
        records: Arc<Records>,
        base: &Settings,
        platform: Platform,
    ) -> (Self, Loader) {
        let settings = settings(base);
        let (writer, archive) = archive::open(&settings, config.archive, config.is_archive_inline, &platform);
        let snapshots = Arc::clone(&replica.snapshots);
        let (wants_store, wanted_stores) = mpsc::channel(1);
        let fleet = FleetStores {
            archive: Arc::downgrade(&archive),
            ..FleetStores::new(
                &settings.data_dir,
                settings.cluster_id,
                settings.epoch,
                platform.clone(),
                config.fleet_cache_bytes,
            )
        };
        let spawner = Arc::new(InSpan { spawner: platform.spawner, span: tracing::info_span!("event_log") });
        let platform = Platform { spawner, ..platform };
        let (slot, log) = Slot::new(&settings, platform.clone());
        let availability = Availability::new(slot);
        let loader = Loader {
            settings,
            platform,
            availability: Arc::clone(&availability),
            records: Arc::clone(&records),
            snapshots,
            archive: writer,
            fleet,
            wanted_stores: wants_store,
        };
        let (outgoing, to_forward) = mpsc::channel(REQUESTS_MAX);
        let (incoming, to_propose) = mpsc::channel(REQUESTS_MAX);
        let (sightings, discards, controller) = Default::default();
        let events = Arc::new(Events {
            log,
            availability,
            records,
            archive,
            fleet_usage: loader.fleet.usage.clone(),
            transfers: Default::default(),
            sightings,
            monitor: Monitor::new(&replica.platform.clock),
            outages: Outages::new(replica.now()),
            replica,
            discards,
            shed: Default::default(),
            controller,
            censuses: Default::default(),
            recent_waits: Default::default(),
            outgoing,
            incoming,
        });
        (Self { events, erasure_delay: config.erasure_delay, to_forward, to_propose, wanted_stores }, loader)
    }

    /// Starts the service, without waiting for its group. `config_peers` and `log_peers` route the requests of the two groups.
    #[must_use]
    pub fn start(self, config_peers: &Router, log_peers: &Router, tasks: &TaskGroup) -> Arc<Events> {
        let Self { events, erasure_delay, to_forward, to_propose, wanted_stores } = self;
        config_peers.add(&events, peer_requests::handle_config_group);
        log_peers.add(&events, peer_requests::handle_log_group);
        config_peers.add(&events, monitoring::handle_probe);
        log_peers.add(&events, monitoring::handle_probe);
        let handle = || Arc::clone(&events);
        tasks.spawn("event forwarding", forward::run(handle(), to_forward));
        tasks.spawn("event proposals", propose::run(handle(), to_propose));
        tasks.spawn("event log members", members::run(handle()));
        tasks.spawn("event log snapshots", compaction::run(handle()));
        tasks.spawn("fleet store fetching", store_transfer::receive(handle(), wanted_stores));
        tasks.spawn("fleet store transfers", store_transfer::expire(handle()));
        tasks.spawn("fleet store checksums", verification::run(handle()));
        tasks.spawn("leader handover", handover::run(handle()));
        tasks.spawn("event backfill", restart_with_fleet_state(handle(), backfill::run));
        tasks.spawn("event retention", retention::run(handle()));
        tasks.spawn("event indexing", indexing::run(handle()));
        tasks.spawn("event scrub", scrub::run(handle(), erasure_delay));
        tasks.spawn("fleet capacity", usage::watch_capacity(handle()));
        tasks.spawn("monitoring", monitoring::run(handle()));
        tasks.spawn("rollout waits", status::refresh_waits(handle()));
        tasks.spawn("event log keep-alive", outages::keep_alive(handle()));
        tasks.spawn("census", restart_with_fleet_state(handle(), counting::run));
        tasks.spawn("fleet expiry", expiry::run(handle()));
        tasks.spawn("sightings", admission::deliver_sightings(handle()));
        tasks.spawn("discarded reports", discards::replicate_discards(handle()));
        tasks.spawn("controller", restart_with_fleet_state(handle(), run_controller));
        events
    }
}

/// Restarts a task whenever the fleet state is loaded or lost, so that it keeps neither its backoff nor what it has read.
async fn restart_with_fleet_state<F: Future<Output = ()>>(service: Arc<Events>, task: fn(Arc<Events>) -> F) {
    let mut phase = service.availability.subscribe();
    loop {
        tokio::select! {
            biased;
            _ = phase.changed() => {}
            () = task(Arc::clone(&service)) => return,
        }
    }
}

async fn run_controller(service: Arc<Events>) {
    service.controller.reset().await;
    control_loop::run(service).await;
}

/// Derives the event log's Raft settings from the configuration's. Elections may be slower, because senders retry.
pub(crate) fn settings(settings: &Settings) -> Settings {
    let Timing { heartbeat, election_min, election_max, quorum_loss_probe, probe } = settings.timing;
    let max_staleness = election_max * 16;
    Settings {
        group: RAFT_GROUP,
        data_dir: settings.data_dir.join(DATA_DIR),
        max_staleness,
        timing: Timing {
            heartbeat: heartbeat * 2,
            election_min: election_min * 2,
            election_max: election_max * 2,
            quorum_loss_probe: quorum_loss_probe * 2,
            probe: (probe * 5).min(max_staleness / 4),
        },
        retention: Retention {
            snapshot_entries: SNAPSHOT_ENTRIES_MAX,
            snapshot_bytes: LOG_BYTES_MIN,
            log_entries_kept: LOG_ENTRIES_RETAINED,
            segment_bytes: LOG_SEGMENT_BYTES,
        },
        ..settings.clone()
    }
}

/// Runs tasks in a tracing span, so that log lines name their Raft group.
struct InSpan {
    spawner: Arc<dyn Spawner>,
    span: Span,
}

impl Spawner for InSpan {
    fn spawn(&self, name: &'static str, task: Task) {
        self.spawner.spawn(name, Box::pin(task.instrument(self.span.clone())));
    }

    fn spawn_blocking(&self, name: &'static str, work: Box<dyn FnOnce() + Send + 'static>) {
        let span = self.span.clone();
        self.spawner.spawn_blocking(name, Box::new(move || span.in_scope(work)));
    }
}
