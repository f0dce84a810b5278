//! The closed list of this crate's metrics, besides those of rollouts (`rollout_metrics`). No label ever holds what a device
//! chooses.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tidegate_admin::Backups;
use tidegate_consensus::{Counters, Presence, Role, Status};
use tidegate_events::Events;
use tidegate_payloads::{FileMetrics, Payloads};
use tidegate_replica::Replica;

use crate::rollout_metrics::RolloutMetrics;

type Level = Gauge<f64, AtomicU64>;

/// Counters and gauges of one node.
#[derive(Clone, Debug)]
pub struct Metrics {
    config_version: Gauge,
    applied_index: Gauge,
    committed_index: Gauge,
    snapshot_index: Gauge,
    purged_index: Gauge,
    term: Gauge,
    leader: Gauge,
    members: Gauge,
    members_away: Gauge,
    ready: Gauge,
    diverged: Gauge,
    disk_low: Gauge,
    clock_alarm: Gauge,
    staleness: Level,
    objects: Gauge,
    remembered_requests: Gauge,
    journal_lag: Gauge,
    backup_sent: Gauge,
    event_log: EventLogGauges,
    rollouts: RolloutMetrics,
    files: FileMetrics,
    consensus: Arc<ConsensusCounters>,
}

/// Gauges of the event log.
#[derive(Clone, Debug)]
struct EventLogGauges {
    events: Gauge,
    ids: Gauge,
    applied_index: Gauge,
    leader: Gauge,
    archive_bytes: Gauge,
}

/// Mirrors a count that only grows, under a name of its own. Untyped: a counter must be called `..._total`, and a name that dashboards
/// know has to stay; `tidegate-gateway` makes a counter of what is called so, in the format that can say it.
#[derive(Debug)]
struct Total(Gauge);

impl EncodeMetric for Total {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> Result<(), fmt::Error> {
        encoder.encode_gauge(&self.0.get())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Unknown
    }
}

/// Mirrors of the counters of consensus: it counts, this crate names.
#[derive(Debug, Default)]
struct ConsensusCounters {
    proposals: Gauge,
    proposals_unknown: Gauge,
    proposals_refused: Gauge,
    entries_applied: Gauge,
    snapshots_built: Gauge,
    snapshots_installed: Gauge,
    probes_ok: Gauge,
    probes_failed: Gauge,
    freshness_dropped: Gauge,
    leader_changes: Gauge,
    peer_calls_refused: Gauge,
}

impl Metrics {
    /// Makes the metrics and enters them in `registry`.
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let consensus = ConsensusCounters::register(registry);
        let mut gauge = |name: &str, help: &str| {
            let gauge = Gauge::default();
            registry.register(name, help, gauge.clone());
            gauge
        };
        let config_version = gauge("tidegate_config_version", "Config version of the published snapshot");
        let applied_index = gauge("tidegate_applied_index", "Last applied log index");
        let committed_index = gauge("tidegate_committed_index", "Last log index known as committed");
        let snapshot_index = gauge("tidegate_snapshot_index", "Last log index in the newest snapshot file");
        let purged_index = gauge("tidegate_purged_index", "Last log index removed from the log");
        let term = gauge("tidegate_term", "Current term");
        let leader = gauge("tidegate_is_leader", "1 on the leader");
        let members = gauge("tidegate_members", "Members of the cluster");
        let members_away = gauge("tidegate_members_away", "Members that do not answer the leader, by its record");
        let ready = gauge("tidegate_ready", "1 while the node answers checks");
        let diverged = gauge("tidegate_diverged", "1 if this node's digest differs from another's: act at once");
        let disk_low = gauge("tidegate_disk_low", "1 while only emergency writes are taken");
        let clock_alarm = gauge("tidegate_clock_alarm", "1 while the wall clock is too far off");
        let objects = gauge("tidegate_objects", "Objects in the catalog");
        let remembered_requests = gauge("tidegate_remembered_requests", "Answers kept for request ids");
        let journal_lag = gauge("tidegate_journal_lag", "Log entries whose history and audit rows are not written yet");
        let backup_sent =
            gauge("tidegate_backup_sent_timestamp_seconds", "When this node last sent a whole backup; 0: not since it started");
        let event_log = EventLogGauges {
            events: gauge("tidegate_event_log_events", "Install events that this node has taken in from the event log"),
            ids: gauge("tidegate_event_log_ids", "Ids of install events that are remembered, so that none counts twice"),
            applied_index: gauge("tidegate_event_log_applied_index", "Last applied index of the event log"),
            leader: gauge("tidegate_event_log_is_leader", "1 on the leader of the event log"),
            archive_bytes: gauge("tidegate_event_archive_bytes", "Bytes of install events that are kept to be read back"),
        };
        let rollouts = RolloutMetrics::default();
        registry.register_collector(Box::new(rollouts.clone()));
        let staleness = Level::default();
        registry.register("tidegate_staleness_seconds", "Proven age of the snapshot; -1 if unknown", staleness.clone());
        Self {
            config_version,
            applied_index,
            committed_index,
            snapshot_index,
            purged_index,
            term,
            leader,
            members,
            members_away,
            ready,
            diverged,
            disk_low,
            clock_alarm,
            staleness,
            objects,
            remembered_requests,
            journal_lag,
            backup_sent,
            event_log,
            rollouts,
            files: FileMetrics::register(registry),
            consensus: Arc::new(consensus),
        }
    }

    /// Reads everything that is not counted where it happens. Called about once per second.
    pub(crate) fn refresh(&self, replica: &Replica, events: &Events, payloads: &Payloads, backups: &Backups) {
        let published = replica.snapshots.load();
        set(&self.config_version, published.state.config_version());
        set(&self.applied_index, published.state.applied_index());
        set(&self.objects, published.state.catalog().len() as u64);
        set(&self.remembered_requests, published.state.requests().len() as u64);
        set(&self.journal_lag, published.state.applied_index().saturating_sub(replica.journal.applied_to()));
        self.backup_sent.set(backups.last_sent_ms().unwrap_or(0).div_euclid(1_000));
        set(&self.ready, u64::from(replica.is_ready()));
        let now = replica.now();
        self.rollouts.refresh(published.state.catalog(), &events.evidence(), now);
        self.files.refresh(payloads);
        set(&self.diverged, u64::from(replica.snapshots.has_diverged()));
        self.staleness.set(replica.staleness().map_or(-1.0, |age| age.as_secs_f64()));
        self.of_status(&replica.consensus.status());
        self.consensus.mirror(&replica.consensus.counters());
        let status = events.log.status();
        set(&self.event_log.archive_bytes, events.archive.bytes());
        let health = events.records.replicated();
        set(&self.event_log.events, health.arrivals());
        set(&self.event_log.ids, health.ids_remembered() as u64);
        set(&self.event_log.applied_index, status.applied_index);
        set(&self.event_log.leader, u64::from(status.role == Role::Leader));
    }

    fn of_status(&self, status: &Status) {
        set(&self.committed_index, status.committed_index);
        set(&self.snapshot_index, status.snapshot_index);
        set(&self.purged_index, status.purged_index);
        set(&self.term, status.term);
        set(&self.leader, u64::from(status.role == Role::Leader));
        set(&self.members, status.members.len() as u64);
        let away = status.members.iter().filter(|member| matches!(member.presence, Presence::Away { .. }));
        set(&self.members_away, away.count() as u64);
        set(&self.disk_low, u64::from(status.is_disk_low));
        set(&self.clock_alarm, u64::from(status.clock_alarm.is_some()));
    }
}

impl ConsensusCounters {
    fn register(registry: &mut Registry) -> Self {
        let mut total = |name: &str, help: &str| {
            let count = Gauge::default();
            registry.register(name, help, Total(count.clone()));
            registry.register(format!("{name}_total"), help, Total(count.clone()));
            count
        };
        Self {
            proposals: total("tidegate_proposals", "Proposals taken since start"),
            proposals_unknown: total("tidegate_proposals_unknown", "Proposals whose outcome was unknown, since start"),
            proposals_refused: total("tidegate_proposals_refused", "Proposals refused unexecuted, since start"),
            entries_applied: total("tidegate_entries_applied", "Log entries applied since start"),
            snapshots_built: total("tidegate_snapshots_built", "Snapshots written since start"),
            snapshots_installed: total("tidegate_snapshots_installed", "Snapshots received and installed since start"),
            probes_ok: total("tidegate_probes_ok", "Freshness probes that succeeded since start"),
            probes_failed: total("tidegate_probes_failed", "Freshness probes that failed since start"),
            freshness_dropped: total("tidegate_freshness_dropped", "Times that clocks disagreed, since start"),
            leader_changes: total("tidegate_leader_changes", "Changes of leadership seen since start"),
            peer_calls_refused: total("tidegate_peer_calls_refused", "Peer calls of strangers refused since start"),
        }
    }

    fn mirror(&self, counters: &Counters) {
        set(&self.proposals, counters.proposals);
        set(&self.proposals_unknown, counters.proposals_unknown);
        set(&self.proposals_refused, counters.proposals_refused);
        set(&self.entries_applied, counters.entries_applied);
        set(&self.snapshots_built, counters.snapshots_built);
        set(&self.snapshots_installed, counters.snapshots_installed);
        set(&self.probes_ok, counters.probes_ok);
        set(&self.probes_failed, counters.probes_failed);
        set(&self.freshness_dropped, counters.freshness_dropped);
        set(&self.leader_changes, counters.leader_changes);
        set(&self.peer_calls_refused, counters.peer_calls_refused);
    }
}

fn set(gauge: &Gauge, value: u64) {
    gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
}
