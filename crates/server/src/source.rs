//! Connects the gateway to a node's services: snapshots with their freshness proof, events and hosted files.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tidegate_check::{SnapshotGuard, Stop};
use tidegate_consensus::{MemberKind, MemberStatus, Presence, Role};
use tidegate_eligibility::{Request, Snapshot};
use tidegate_events::Events;
use tidegate_gateway::{
    CheckOutcome, DeviceStateView, DeviceToken, EventLogError, IngestCounts, Member, MemberState, MonitoringProof, Payload,
    PayloadUnavailable, PinnedSnapshot, ReadConsistency, RegisterWrite, SnapshotSource, Status,
};
use tidegate_model::{
    BundleId, Catalog, DeviceKey, Outcomes, ProductChange, ProductId, PublicKey, ReleaseId, Timestamp, TrustChange, TrustTable,
};
use tidegate_pieces::PieceCache;
use tidegate_platform::freshness::Proof;
use tidegate_proto::device::v1::InstallEvent;
use tidegate_replica::{Published, Replica, RequestError};

/// This node as the gateway sees it.
pub struct Source {
    replica: Arc<Replica>,
    events: Arc<Events>,
    pieces: Arc<PieceCache>,
    node: String,
    /// The address of the web console, if it is public.
    pub(crate) console_url: Option<String>,
}

impl Source {
    pub(crate) fn new(replica: Arc<Replica>, events: Arc<Events>, pieces: Arc<PieceCache>) -> Self {
        let node = replica.config.node.to_string();
        Self { replica, events, pieces, node, console_url: None }
    }
}

/// A state held for one check, with the freshness proof taken before it was loaded.
struct HeldState<'a> {
    replica: &'a Replica,
    events: &'a Events,
    proof: Option<Proof>,
    published: arc_swap::Guard<Arc<Published>>,
}

impl SnapshotGuard for HeldState<'_> {
    fn trust(&self) -> &TrustTable {
        &self.published.state.trust().products
    }

    fn snapshot(&self) -> &Snapshot {
        &self.published.snapshot
    }

    /// Only edges have a stop list: a member's snapshot already contains every stop that it knows.
    fn stopped(&self, _release: Option<&str>, _bundle: &str) -> Option<Stop> {
        None
    }

    fn max_staleness(&self) -> Option<Duration> {
        Some(self.replica.config.max_staleness)
    }

    fn staleness(&self) -> Option<Duration> {
        self.replica.consensus.freshness().staleness(self.proof.as_ref()?)
    }

    fn monitoring_age(&self) -> Option<Duration> {
        self.events.monitoring_age()
    }

    fn has_failed(&self, device: &str, target: &tidegate_check::Target<'_>) -> bool {
        let has_failed =
            |key| self.events.records.with_replicated(|it| it.has_failed(&target.bundle.product, &key, &target.bundle.id));
        DeviceKey::new(device).is_ok_and(has_failed)
    }
}

impl SnapshotSource for Source {
    fn current(&self) -> Option<PinnedSnapshot<'_>> {
        let replica = &*self.replica;
        if !replica.snapshots.is_servable() {
            return None;
        }
        // Take the proof first, so that it is valid for the snapshot loaded after it.
        let proof = replica.consensus.freshness().proof();
        // Without a proof, the state may be older than one served before a restart.
        if proof.is_none() && replica.consensus.recovering().is_some() {
            return None;
        }
        let published = replica.snapshots.peek();
        // Before the first entry there is nothing to decide on.
        (published.state.applied_index() > 0)
            .then(|| Box::new(HeldState { replica, events: &self.events, proof, published }) as PinnedSnapshot<'_>)
    }

    fn decision_now(&self) -> Timestamp {
        self.replica.decision_time()
    }

    fn max_staleness(&self) -> Duration {
        self.replica.config.max_staleness
    }

    fn ensure_fresh(&self, bound: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // The caller checks the staleness again afterwards.
            let _is_fresh = self.replica.consensus.freshness().ensure_fresh(bound).await.is_ok();
        })
    }

    fn pending_proof(&self) -> Option<&MonitoringProof> {
        self.events.pending_proof()
    }

    fn record_sighting(
        &self,
        catalog: &Catalog,
        check: (&Request<'_>, Option<tidegate_model::Updater>),
        outcome: CheckOutcome<'_>,
        token: &DeviceToken,
        at: Timestamp,
    ) {
        self.events.sightings.record(catalog, check, outcome, token, at);
    }

    fn outcomes(&self, release: &ReleaseId) -> BTreeMap<Option<u32>, Outcomes> {
        if self.events.is_loaded() { self.events.evidence().outcomes(release) } else { BTreeMap::new() }
    }

    fn record(&self, events: Vec<InstallEvent>, token: DeviceToken) -> BoxFuture<'_, Result<IngestCounts, EventLogError>> {
        Box::pin(async move {
            self.events.ensure_loaded().await.map_err(ingest_error)?;
            self.events.record_device_events(events, |_| &token).await.map_err(ingest_error)
        })
    }

    fn device_state(&self, consistency: ReadConsistency) -> BoxFuture<'_, Option<Box<dyn DeviceStateView>>> {
        Box::pin(async move {
            match consistency {
                ReadConsistency::Recent => self.events.sync_registers_recent().await.ok()?,
                ReadConsistency::Linearizable => self.events.sync_registers().await.ok()?,
            }
            Some(Box::new(DeviceRecords(Arc::clone(&self.events), self.replica.decision_time())) as Box<dyn DeviceStateView>)
        })
    }

    fn write_register(&self, write: RegisterWrite) -> BoxFuture<'_, Result<bool, EventLogError>> {
        Box::pin(async move { self.events.write_register(write).await.map_err(ingest_error) })
    }

    fn payload(&self, sha256: &str) -> BoxFuture<'_, Result<Option<Arc<dyn Payload>>, PayloadUnavailable>> {
        tidegate_process::open_payload(&self.pieces, sha256)
    }

    fn sign(&self, keys: Vec<PublicKey>, message: String) -> BoxFuture<'_, Option<(PublicKey, bytes::Bytes)>> {
        Box::pin(async move { self.replica.sign(keys.into_iter(), message.as_bytes()).await })
    }

    fn become_issuer(&self, product: String) -> BoxFuture<'_, Option<PublicKey>> {
        Box::pin(async move {
            let key = self.replica.keys_with_signer().await.ok()?.signing.first()?.public();
            let product = ProductId::new(&product).ok()?;
            self.replica.write_as_node(TrustChange::Product { product, change: ProductChange::AddIssuer(key) }).await.ok()?;
            Some(key)
        })
    }

    fn device_addresses(&self) -> Vec<String> {
        self.replica.consensus.status().members.into_iter().map(|status| status.member.device_addr).collect()
    }

    fn node(&self) -> &str {
        &self.node
    }

    fn is_ready(&self) -> bool {
        self.replica.is_open() && !self.replica.is_drained()
    }

    fn unready_reason(&self) -> Option<String> {
        self.replica.not_ready_reason()
    }

    fn status(&self) -> Status {
        let mut alarms = Vec::new();
        if self.replica.snapshots.has_diverged() {
            alarms.push("the digest of this node differs from another node's: it has stopped serving".to_owned());
        }
        alarms.extend(self.events.unavailable_reason());
        alarms.extend(self.events.monitoring_gap().map(|gap| format!("gated rollouts are withheld: {gap}")));
        // This page needs no authentication, and the errors may name paths and buckets.
        let failures = self.replica.task_failures.list().into_iter();
        alarms.extend(failures.map(|failure| format!("cannot {}: see `tidegate doctor`", failure.task)));
        let status = self.replica.consensus.status();
        if status.is_disk_low {
            alarms.push("the disk is nearly full: only emergency writes are accepted".to_owned());
        }
        if let Some(ahead_ms) = status.clock_alarm_ms {
            alarms.push(format!("the wall clock is {ahead_ms} ms ahead of the cluster's"));
        }
        let role = |id: u64, kind: MemberKind| match kind {
            MemberKind::Learner => "learner",
            MemberKind::Voter if status.leader == Some(id) => "leader",
            MemberKind::Voter if id == status.node && status.role == Role::Candidate => "candidate",
            MemberKind::Voter => "follower",
        };
        alarms.extend(status.members.iter().filter_map(unreachable_alarm));
        let members = status.members.iter().map(|member| Member {
            node: member.member.id.to_string(),
            role: role(member.member.id, member.kind).to_owned(),
            device_addr: member.member.device_addr.clone(),
            matched_index: member.matched_index,
            state: match member.presence {
                Presence::Up => MemberState::Up,
                Presence::Away { .. } => MemberState::Away,
                Presence::Unknown => MemberState::Unknown,
            },
            away_since: away_since(member.presence),
            why: member.reason.clone(),
        });
        Status {
            term: Some(status.term),
            leader: status.leader.map(|id| id.to_string()),
            members: members.collect(),
            alarms,
            console_url: self.console_url.clone(),
        }
    }
}

/// This node's device records, and the time of the request. Each call reads the current state.
struct DeviceRecords(Arc<Events>, tidegate_model::Timestamp);

impl DeviceStateView for DeviceRecords {
    fn running_release(&self, product: &ProductId, device: &DeviceKey) -> Option<ReleaseId> {
        self.0.records.with_replicated(|fleet_state| fleet_state.running_release(product, device))
    }

    fn blocks_retry(&self, product: &ProductId, device: &DeviceKey, bundle: &BundleId) -> bool {
        self.0.records.with_replicated(|fleet_state| fleet_state.blocks_retry(product, device, bundle, self.1))
    }

    fn register(&self, key: &str) -> Option<(u64, Bytes)> {
        self.0.read_registers(|registers| registers.get(key)).ok()
    }
}

fn ingest_error(error: RequestError) -> EventLogError {
    match error {
        RequestError::Invalid(fields) => {
            let first = fields.into_iter().next().unwrap_or_default();
            EventLogError::Invalid { field: first.field, rule: first.rule }
        }
        RequestError::Busy | RequestError::DiskLow => EventLogError::Busy,
        RequestError::QuotaFull(product) => EventLogError::QuotaFull { product },
        other => {
            tracing::debug!(error = %other, "cannot ingest events");
            EventLogError::Unavailable
        }
    }
}

/// Since when a member has been unreachable, in RFC 3339 with whole seconds.
fn away_since(presence: Presence) -> Option<String> {
    match presence {
        Presence::Away { since_ms } => Some(Timestamp::from_secs(since_ms.div_euclid(1_000)).to_string()),
        Presence::Up | Presence::Unknown => None,
    }
}

/// The alarm for an unreachable member.
fn unreachable_alarm(member: &MemberStatus) -> Option<String> {
    let since = away_since(member.presence)?;
    let why = member.reason.as_deref().map_or_else(String::new, |why| format!(": it {why}"));
    Some(format!("node {} is away since {since}{why}", member.member.id))
}
