//! The table of a node's sampled metrics. None has a label that a device can choose.

use std::fmt;
use std::sync::atomic::AtomicU64;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tidegate_admin::Backups;
use tidegate_consensus::{Counters, Presence, Role, Status};
use tidegate_events::Events;
use tidegate_fleet::FleetState;
use tidegate_machine::State;
use tidegate_payloads::{FileMetrics, Payloads};
use tidegate_replica::Replica;

use crate::gauges::Gauges;
use crate::{fleet_metrics, rollout_metrics};

/// Name, help text and value.
type Definition = (&'static str, &'static str, fn(&Sample<'_>) -> u64);

const GAUGES: &[Definition] = &[
    ("tidegate_config_version", "Config version of the published snapshot", |s| s.state.config_version()),
    ("tidegate_applied_index", "Last applied log index", |s| s.state.applied_index()),
    ("tidegate_committed_index", "Last log index known to be committed", |s| s.raft.committed_index),
    ("tidegate_snapshot_index", "Last log index in the newest snapshot file", |s| s.raft.snapshot_index),
    ("tidegate_purged_index", "Last log index removed from the log", |s| s.raft.purged_index),
    ("tidegate_term", "Current Raft term", |s| s.raft.term),
    ("tidegate_is_leader", "1 on the leader", |s| (s.raft.role == Role::Leader).into()),
    ("tidegate_members", "Members of the cluster", |s| s.raft.members.len() as u64),
    ("tidegate_members_away", "Members that the leader cannot reach", |s| {
        s.raft.members.iter().filter(|member| matches!(member.presence, Presence::Away { .. })).count() as u64
    }),
    ("tidegate_ready", "1 while the node serves checks", |s| s.replica.is_ready().into()),
    ("tidegate_diverged", "1 if this node's digest differs from the leader's", |s| s.replica.snapshots.has_diverged().into()),
    ("tidegate_disk_low", "1 while disk space is low and only emergency writes are accepted", |s| s.raft.is_disk_low.into()),
    ("tidegate_clock_alarm", "1 while the clock skew exceeds its limit", |s| s.raft.clock_alarm_ms.is_some().into()),
    ("tidegate_objects", "Objects in the catalog", |s| s.state.catalog().len() as u64),
    ("tidegate_remembered_requests", "Results retained to deduplicate requests", |s| s.state.requests().len() as u64),
    ("tidegate_journal_lag", "Log entries whose history and audit rows are not written yet", |s| {
        s.state.applied_index().saturating_sub(s.replica.journal.applied_to())
    }),
    ("tidegate_backup_sent_timestamp_seconds", "When this node last sent a complete backup; 0 if never", |s| {
        u64::try_from(s.backups.last_sent_ms().unwrap_or(0) / 1_000).unwrap_or(0)
    }),
    ("tidegate_token_expires_timestamp_seconds", "The next expiry of an API token, apart from logins; 0 if none", |s| {
        let expiries = s.state.trust().terms.values().filter(|terms| terms.rule.is_none()).filter_map(|terms| terms.expires_at);
        expiries.min().map_or(0, |at| at.as_millis().unsigned_abs() / 1_000)
    }),
    ("tidegate_ca_expires_timestamp_seconds", "Expiry of the CA from `tidegate init`; 0 if there is none", |s| {
        let expiry = s.replica.peek_keys().and_then(|keys| Some(keys.keyring.authority()?.expires_at()));
        expiry.map_or(0, |at| at.as_millis().unsigned_abs() / 1_000)
    }),
    ("tidegate_event_log_events", "Install events applied from the event log", |s| s.evidence.arrivals()),
    ("tidegate_event_log_ids", "Install event ids retained for deduplication", |s| s.evidence.ids_remembered()),
    ("tidegate_event_log_applied_index", "Last applied index of the event log", |s| s.event_raft.applied_index),
    ("tidegate_event_log_is_leader", "1 on the leader of the event log", |s| (s.event_raft.role == Role::Leader).into()),
    ("tidegate_event_archive_bytes", "Size of the install event archive", |s| s.events.archive.bytes()),
    ("tidegate_fleet_state_loaded", "0 while the fleet state loads, or has failed", |s| s.events.is_loaded().into()),
    ("tidegate_rollouts_withheld", "1 while gated rollouts are withheld because reports cannot be recorded or judged", |s| {
        s.events.monitoring_gap().is_some().into()
    }),
    ("tidegate_fleet_store_bytes", "Size of the files that hold devices, attempts and event ids", |s| {
        s.events.fleet_store_bytes()
    }),
];

/// Each is exported with and without the suffix `_total`.
const COUNTERS: &[Definition] = &[
    ("tidegate_proposals", "Proposals accepted since start", |s| s.counters.proposals),
    ("tidegate_proposals_unknown", "Proposals with an unknown outcome since start", |s| s.counters.proposals_unknown),
    ("tidegate_proposals_refused", "Proposals rejected before execution since start", |s| s.counters.proposals_refused),
    ("tidegate_entries_applied", "Log entries applied since start", |s| s.counters.entries_applied),
    ("tidegate_snapshots_built", "Snapshots written since start", |s| s.counters.snapshots_built),
    ("tidegate_snapshots_installed", "Snapshots received and installed since start", |s| s.counters.snapshots_installed),
    ("tidegate_probes_ok", "Freshness probes that succeeded since start", |s| s.counters.probes_ok),
    ("tidegate_probes_failed", "Freshness probes that failed since start", |s| s.counters.probes_failed),
    ("tidegate_freshness_dropped", "Freshness proofs discarded due to clock disagreement since start", |s| {
        s.counters.freshness_dropped
    }),
    ("tidegate_event_log_faults", "Faults that restarted the event log since start", |s| s.events.fault_count()),
    ("tidegate_leader_changes", "Leader changes since start", |s| s.counters.leader_changes),
    ("tidegate_peer_calls_refused", "Peer requests rejected for a wrong identity since start", |s| s.counters.peer_calls_refused),
];

/// The inputs of one refresh.
struct Sample<'a> {
    replica: &'a Replica,
    events: &'a Events,
    backups: &'a Backups,
    state: &'a State,
    evidence: &'a FleetState,
    raft: Status,
    event_raft: Status,
    counters: Counters,
}

/// The sampled metrics of one node.
pub(crate) struct Metrics {
    /// In the order of [`COUNTERS`], then [`GAUGES`].
    values: Vec<Gauge>,
    staleness: Gauge<f64, AtomicU64>,
    gauges: Gauges,
    expiries: Family<[(&'static str, String); 2], Gauge>,
    files: FileMetrics,
}

impl Metrics {
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let values: Vec<Gauge> = COUNTERS.iter().chain(GAUGES).map(|_| Gauge::default()).collect();
        for (&(name, help, _), value) in COUNTERS.iter().zip(&values) {
            registry.register(name, help, Total(value.clone()));
            registry.register(format!("{name}_total"), help, Total(value.clone()));
        }
        for (&(name, help, _), value) in GAUGES.iter().zip(&values[COUNTERS.len()..]) {
            registry.register(name, help, value.clone());
        }
        let (gauges, staleness) = (Gauges::default(), Gauge::default());
        gauges.set(
            rollout_metrics::gauges(&[], 0)
                .into_iter()
                .chain(fleet_metrics::sample(Vec::new()))
                .chain([fleet_metrics::attention(&Default::default())]),
        );
        registry.register_collector(Box::new(gauges.clone()));
        registry.register("tidegate_staleness_seconds", "Proven age of the snapshot; -1 if unknown", staleness.clone());
        let expiries = Family::default();
        registry.register(
            "tidegate_metadata_expires_timestamp_seconds",
            "Unix time at which a product's TUF metadata expires, by role",
            expiries.clone(),
        );
        Self { expiries, values, staleness, gauges, files: FileMetrics::register(registry) }
    }

    /// Samples all values. Called about once per second.
    pub(crate) fn refresh(&self, replica: &Replica, events: &Events, payloads: &Payloads, backups: &Backups) {
        let state = &replica.snapshots.load().state;
        let releases = state.catalog().releases().values().map(|stored| &stored.body);
        let rollouts = rollout_metrics::sample(releases, &events.statuses(state, replica.now()));
        self.gauges.set(
            rollouts
                .into_iter()
                .chain(fleet_metrics::sample(events.fleet_usage()))
                .chain([fleet_metrics::attention(&events.recent_fleet_statuses())]),
        );
        self.files.refresh(payloads);
        self.expiries.clear();
        for (product, trust) in &state.trust().products {
            for (role, at) in trust.repository.iter().flat_map(|repository| repository.expiries()) {
                self.expiries
                    .get_or_create(&[("product", product.to_string()), ("role", role.to_owned())])
                    .set(at.as_millis() / 1_000);
            }
        }
        self.staleness.set(replica.staleness().map_or(-1.0, |age| age.as_secs_f64()));
        let (raft, event_raft, counters) = (replica.consensus.status(), events.log.status(), replica.consensus.counters());
        let sample =
            Sample { replica, events, backups, state, evidence: &events.records.replicated(), raft, event_raft, counters };
        for ((_, _, read), value) in COUNTERS.iter().chain(GAUGES).zip(&self.values) {
            value.set(i64::try_from(read(&sample)).unwrap_or(i64::MAX));
        }
    }
}

/// A counter that is registered untyped, because the library would append `_total` to a name that dashboards use. The gateway
/// declares the `_total` names as counters where the exposition format allows it.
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
