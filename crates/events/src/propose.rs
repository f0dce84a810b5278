//! On the leader: attributes queued reports to rollouts and proposes them, in pipelined batches.

use std::sync::Arc;

use prost::Message as _;
use tidegate_consensus::{Priority, ProposeError, RpcRejection};
use tidegate_fleet::{Attribution, Event, EventKind, FleetState};
use tidegate_machine::State;
use tidegate_machine::settings::SAFE_DEFAULTS;
use tidegate_model::{Catalog, RolloutState, Timestamp};
use tidegate_proto::storage::v1 as storage;
use tidegate_replica::Result;
use tidegate_replica::limits::PEER_TIMEOUT;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::batch::{Batcher, Incoming, Waiters};
use crate::codec;
use crate::convert::{TimedSighting, read_event, sightings_in, write_event};
use crate::events::Events;
use crate::limits::{ENTRIES_IN_FLIGHT_MAX, ENTRY_BYTES, INFERRED_PER_ENTRY_MAX, SUCCESS_INFERENCE_DELAY};
use crate::news::{News, NewsFilter};
use crate::shedding::{ShedCounter, SightingBudget, is_far_over_quota};
use crate::unnamed::UnnamedReleases;

pub(crate) async fn run(service: Arc<Events>, queue: mpsc::Receiver<Incoming>) {
    let mut batches = Batcher::new(queue, ENTRIES_IN_FLIGHT_MAX, ENTRY_BYTES, |request| &request.evidence);
    while let Some((batch, slot)) = batches.next().await {
        let (spawner, service) = (&service.replica.platform.spawner, Arc::clone(&service));
        let entries = async move {
            let unreported = service.propose_batch(batch).await;
            drop(slot);
            service.infer_successes(unreported).await;
        };
        spawner.spawn("event entries", Box::pin(entries));
    }
}

/// An entry under construction.
struct Draft<'a> {
    entry: storage::EventLogEntry,
    extension: storage::EventEntryExtension,
    at: Timestamp,
    catalog: &'a Catalog,
    fleet_state: &'a FleetState,
    news: NewsFilter<'a>,
    unnamed: UnnamedReleases,
    attributions: Vec<Attribution>,
    bytes: usize,
    /// Whether all nodes read the reports of sightings.
    has_reports: bool,
    waiters: Waiters<RpcRejection>,
    /// Events inferred for devices that checked with a different release than they last reported.
    inferred: Vec<Event>,
}

impl<'a> Draft<'a> {
    fn new(at: Timestamp, state: &'a State, fleet_state: &'a FleetState) -> Self {
        let (entry, catalog) = (codec::new_entry(at), state.catalog());
        let news = NewsFilter::new(catalog, fleet_state, at);
        Self {
            entry,
            extension: storage::EventEntryExtension::default(),
            at,
            catalog,
            fleet_state,
            news,
            unnamed: UnnamedReleases::default(),
            attributions: Vec::new(),
            bytes: 0,
            has_reports: state.settings().cluster_version >= SAFE_DEFAULTS,
            waiters: Waiters::new(),
            inferred: Vec::new(),
        }
    }

    /// Adds one request. The forwarding node has validated its events. Checks that imply a success also go to `unreported`.
    fn add(
        &mut self,
        Incoming { evidence, reply }: Incoming,
        budget: &mut SightingBudget<'_>,
        unreported: &mut Vec<TimedSighting>,
    ) {
        self.waiters.push(&evidence, reply);
        self.bytes += evidence.encoded_len();
        for mut event in evidence.events {
            let mut about = read_event(event.clone(), self.at).ok();
            if let Some(read) = &mut about
                && let Some(release) = self.unnamed.resolve(self.catalog, self.fleet_state, read)
            {
                (event.release, event.bundle) = (Some(release.to_string()), None);
                read.release = Some(release);
            }
            let about = about.and_then(|event| tidegate_controller::attribute(self.fleet_state, self.catalog, &event, self.at));
            let about = about.map_or(0, |about| self.intern(about));
            self.entry.events.push(storage::TakenInEvent { event: Some(event), about });
        }
        for mut timed in sightings_in(evidence.sightings, self.catalog, self.at) {
            // An older node would not read it, and its fleet state would differ.
            timed.sighting.report.take_if(|_| !self.has_reports);
            let Some(News { inferred }) = self.news.assess(&mut timed) else { continue };
            let TimedSighting { mut sighting, checked_at, keeps_changing } = timed;
            if !budget.admit(&mut sighting) {
                continue;
            }
            match inferred {
                Some(event) if event.kind == EventKind::Succeeded => {
                    unreported.push(TimedSighting { sighting: sighting.clone(), checked_at, keeps_changing })
                }
                other => self.inferred.extend(other.filter(|event| budget.admit_inferred(event, self.at))),
            }
            self.extension.orders_checks = true;
            codec::add_sighting(&mut self.entry, &mut self.extension, sighting);
        }
        self.entry.clearances.extend(evidence.clearances);
        self.entry.registers.extend(evidence.registers);
        evidence.removals.into_iter().for_each(|removal| codec::add_removal(&mut self.entry, removal));
    }

    /// Completes the entry. Inferred events come last, because no caller waits for their status.
    fn finish(mut self) -> Proposal {
        for event in std::mem::take(&mut self.inferred) {
            let about = Attribution::of(self.catalog, &event, self.at).map_or(0, |about| self.intern(about));
            self.entry.events.push(storage::TakenInEvent { event: Some(write_event(event)), about });
        }
        (self.entry, self.extension, self.waiters)
    }

    /// The 1-based index of an attribution in the entry. Most events share a few.
    fn intern(&mut self, about: Attribution) -> u32 {
        let known = self.attributions.iter().rposition(|known| *known == about);
        let index = known.unwrap_or_else(|| {
            let written = codec::attribution_out(&about);
            self.bytes += written.encoded_len();
            self.entry.attributions.push(written);
            self.attributions.push(about);
            self.attributions.len() - 1
        });
        u32::try_from(index + 1).expect("entries are bounded")
    }
}

type Proposal = (storage::EventLogEntry, storage::EventEntryExtension, Waiters<RpcRejection>);

/// Builds entries of bounded size.
fn build_entries(
    batch: Vec<Incoming>,
    at: Timestamp,
    state: &State,
    fleet_state: &FleetState,
    shed: &ShedCounter,
) -> (Vec<Proposal>, Vec<TimedSighting>) {
    let mut budget = SightingBudget::new(state, fleet_state, shed);
    let (mut entries, mut unreported) = (Vec::new(), Vec::new());
    let mut draft = Draft::new(at, state, fleet_state);
    for request in batch {
        if draft.bytes >= ENTRY_BYTES {
            entries.push(std::mem::replace(&mut draft, Draft::new(at, state, fleet_state)).finish());
        }
        draft.add(request, &mut budget, &mut unreported);
    }
    entries.push(draft.finish());
    (entries, unreported)
}

/// Whether one of the releases is unknown or a draft.
fn has_unpublished<'a>(catalog: &Catalog, mut releases: impl Iterator<Item = &'a str>) -> bool {
    let mut previous = "";
    releases.any(|id| {
        std::mem::replace(&mut previous, id) != id
            && catalog.releases().get(id).is_none_or(|stored| stored.body.rollout.state == RolloutState::Draft)
    })
}

impl Events {
    /// Returns the checks that imply a success which was not reported.
    async fn propose_batch(&self, mut batch: Vec<Incoming>) -> Vec<TimedSighting> {
        let no_leader = || RpcRejection::NotLeader { leader: None };
        let is_early = |catalog: &Catalog, request: &Incoming| {
            has_unpublished(catalog, request.evidence.events.iter().filter_map(|event| event.release.as_deref()))
        };
        // Another node may have offered the release already. Judged by an older catalog, its reports would count for no stage.
        if let Ok(published) = self.replica.published()
            && batch.iter().any(|request| is_early(published.state.catalog(), request))
            && self.replica.read_linearizable().await.is_err()
        {
            let early = batch.extract_if(.., |request| is_early(published.state.catalog(), request));
            early.for_each(|request| drop(request.reply.send(Err(no_leader()))));
        }
        let (Ok(published), true) = (self.replica.published(), self.replica.is_fresh()) else {
            batch.into_iter().for_each(|request| drop(request.reply.send(Err(no_leader()))));
            return Vec::new();
        };
        if !self.replica.has_current_version() {
            // An older node would not read the phase, and its fleet state would differ.
            batch.iter_mut().flat_map(|request| &mut request.evidence.events).for_each(|event| event.phase = 0);
        }
        let at = self.replica.decision_time();
        let (entries, unreported) = self.records.with_replicated(|fleet_state| {
            let refused =
                batch.extract_if(.., |request| is_far_over_quota(&published.state, fleet_state, &request.evidence.events));
            refused.for_each(|request| drop(request.reply.send(Err(RpcRejection::Busy))));
            build_entries(batch, at, &published.state, fleet_state, &self.shed)
        });
        for (entry, extension, waiters) in entries {
            let is_empty = entry == codec::new_entry(at);
            let result = if is_empty { Ok(bytes::Bytes::new()) } else { self.propose_extended(&entry, &extension).await };
            waiters.respond(&result, entry.events.len());
        }
        unreported
    }

    /// Proposes the successes that are still unreported after a short wait. A device's own report often races with its next check, and
    /// must not appear twice. If this fails, a later sighting repeats it.
    async fn infer_successes(&self, mut unreported: Vec<TimedSighting>) {
        if unreported.is_empty() {
            return;
        }
        tokio::time::sleep(SUCCESS_INFERENCE_DELAY).await;
        let Ok(published) = self.replica.published() else { return };
        for checks in unreported.chunks_mut(INFERRED_PER_ENTRY_MAX) {
            let (entry, ..) = {
                let (at, catalog, fleet_state) =
                    (self.replica.decision_time(), published.state.catalog(), self.records.replicated());
                let mut draft = Draft::new(at, &published.state, &fleet_state);
                let mut budget = SightingBudget::new(&published.state, &fleet_state, &self.shed);
                let implied = checks
                    .iter_mut()
                    .filter_map(|check| fleet_state.reconcile(catalog, &mut check.sighting, check.checked_at, at));
                draft.inferred.extend(implied.filter(|event| budget.admit_inferred(event, at)));
                draft.finish()
            };
            if !entry.events.is_empty() && self.propose(&entry).await.is_err() {
                return;
            }
        }
    }

    /// Commits the delivery position of a webhook. Only the leader of the event log can.
    pub async fn write_webhook_state(&self, state: storage::WebhookState) -> Result<(), RpcRejection> {
        // The time of the log never goes back, so it must not follow one clock alone.
        let entry = storage::EventLogEntry { webhooks: vec![state], ..codec::new_entry(self.replica.decision_time()) };
        self.propose(&entry).await.map(drop)
    }

    /// An unknown outcome is returned as a refusal: the caller retries, and events are deduplicated.
    pub(crate) async fn propose(&self, entry: &storage::EventLogEntry) -> Result<bytes::Bytes, RpcRejection> {
        self.propose_extended(entry, &storage::EventEntryExtension::default()).await
    }

    async fn propose_extended(
        &self,
        entry: &storage::EventLogEntry,
        extension: &storage::EventEntryExtension,
    ) -> Result<bytes::Bytes, RpcRejection> {
        let deadline = Instant::now() + PEER_TIMEOUT;
        let proposed = self.log.propose(codec::extended(entry, extension).into(), Priority::Ordinary, deadline).await;
        proposed.map(|proposed| proposed.response).map_err(|error| match error {
            ProposeError::NotLeader { leader } => RpcRejection::NotLeader { leader },
            ProposeError::UnknownOutcome | ProposeError::Stopped => RpcRejection::NotLeader { leader: None },
            // The batch is too large, not the request: return Busy so that callers retry.
            ProposeError::TooLarge { .. }
            | ProposeError::Busy { .. }
            | ProposeError::DiskLow
            | ProposeError::ClockSkewed { .. } => {
                tracing::warn!(%error, "events refused");
                RpcRejection::Busy
            }
        })
    }
}
