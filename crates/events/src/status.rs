//! The inputs of rollout statuses that come from device reports.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};

use tidegate_consensus::Target;
use tidegate_controller::status::{AwaitedTargets, Counters, Statuses, Waits};
use tidegate_controller::{MetricComparison, MetricVerdict};
use tidegate_controller::{RolloutView, has_counters};
use tidegate_machine::State;
use tidegate_model::{ReleaseId, RolloutState, Timestamp};
use tidegate_proto::peer::v1 as wire;
use tidegate_replica::limits::PEER_TIMEOUT;
use tidegate_replica::peer;
use tokio::time::{Instant, sleep, timeout};

use crate::events::Events;
use crate::limits::{WAITS_IDLE_FACTOR, WAITS_INTERVAL_MAX, WAITS_INTERVAL_MIN};

/// Caches what rollouts wait for, so that metrics, webhooks and lists need no request to the leader.
pub(crate) async fn refresh_waits(service: Arc<Events>) {
    loop {
        let (began, stages) = (Instant::now(), service.counted_stages());
        let counters = service.counters(stages.keys().cloned().collect()).await;
        let waiting = counters.into_iter().filter(|(_, counters)| counters.waits != Waits::default());
        let waits = waiting.filter_map(|(id, counters)| stages.get(&id).map(|stage| (id, (*stage, counters.waits))));
        *service.recent_waits.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(waits.collect());
        sleep((began.elapsed() * WAITS_IDLE_FACTOR).clamp(WAITS_INTERVAL_MIN, WAITS_INTERVAL_MAX)).await;
    }
}

impl Events {
    /// The statuses of all rollouts, as this node sees them. It never waits for the fleet state.
    #[must_use]
    pub fn statuses(&self, state: &State, now: Timestamp) -> Statuses {
        let waits = Arc::clone(&self.recent_waits.lock().unwrap_or_else(PoisonError::into_inner));
        let signed = crate::SignedDowngrades::new(state.trust().clone());
        let mut statuses = Statuses::new(state, now).with_recent_waits(waits).refusing_reverts(move |catalog, release| {
            let downgrade = crate::Downgrade::of(catalog, &tidegate_model::ObjectRef::Release(release.id.clone()));
            Some(signed.refusals(&downgrade?).join(". After that, ")).filter(|text| !text.is_empty())
        });
        if self.unavailable_reason().is_none() {
            statuses = statuses.with_fleet_state(&self.evidence());
        }
        // While the first proof is pending, checks wait for it.
        let is_withheld = self.monitoring_gap().is_some() && self.pending_proof().is_none();
        if is_withheld { statuses.withholding(crate::needs_monitoring) } else { statuses }
    }

    /// The releases most of whose devices were offline when the cache was last refreshed.
    #[must_use]
    pub fn releases_with_offline_devices(&self) -> Vec<ReleaseId> {
        let waits = self.recent_waits.lock().unwrap_or_else(PoisonError::into_inner);
        waits.iter().filter(|(_, (_, waits))| waits.offline).map(|(id, _)| id.clone()).collect()
    }

    /// The leader's counters of these rollouts, with one request and no scan. Those that it does not have in time are left out.
    pub async fn counters(self: &Arc<Self>, releases: Vec<ReleaseId>) -> BTreeMap<ReleaseId, Counters> {
        if releases.is_empty() {
            return BTreeMap::new();
        }
        if self.replica.is_leader() {
            return self.local_counters(releases).await;
        }
        let request = wire::CountersQuestion { releases: releases.iter().map(ToString::to_string).collect() };
        let (request, deadline) = (wire::question::Kind::Counters(request), Instant::now() + PEER_TIMEOUT);
        let response = peer::request(&self.replica.consensus, Target::Leader, request, deadline).await;
        let Some(wire::answer::Kind::Counters(response)) = response else { return BTreeMap::new() };
        response.counters.iter().filter_map(|(id, counters)| Some((ReleaseId::new(id).ok()?, decode(counters)))).collect()
    }

    /// The current stage of each rollout for which the leader keeps counters, unless it is paused.
    fn counted_stages(&self) -> BTreeMap<ReleaseId, u32> {
        let published = self.replica.snapshots.load();
        let catalog = published.state.catalog();
        let active = catalog.releases().values().filter(|stored| stored.body.rollout.state != RolloutState::Paused);
        let counted = active.filter(|stored| has_counters(&RolloutView::of(catalog, stored)));
        counted.map(|stored| (stored.body.id.clone(), stored.body.rollout.stage_index)).collect()
    }

    /// Serves [`Self::counters`] of another node.
    pub(crate) async fn serve_counters(self: &Arc<Self>, request: wire::CountersQuestion) -> wire::CountersAnswer {
        let counters = self.local_counters(request.releases.iter().filter_map(|id| ReleaseId::new(id).ok()).collect()).await;
        wire::CountersAnswer { counters: counters.iter().map(|(id, counters)| (id.to_string(), encode(counters))).collect() }
    }

    async fn local_counters(self: &Arc<Self>, releases: Vec<ReleaseId>) -> BTreeMap<ReleaseId, Counters> {
        let read = async {
            let _turn = self.controller.readers.lock().await;
            self.with_controller("counters", move |controller, state, fleet_state, now| {
                controller.counters(state, fleet_state, &releases, now)
            })
            .await
        };
        timeout(PEER_TIMEOUT, read).await.ok().and_then(Result::ok).unwrap_or_default()
    }
}

fn encode(counters: &Counters) -> wire::RolloutCounters {
    wire::RolloutCounters {
        stage: Some(counters.stage.into()),
        targets: counters.targets,
        blocked: counters.blocked,
        online: counters.online,
        remaining_ms: counters.remaining.map(tidegate_model::Span::as_millis),
        awaits_blocked: counters.waits.targets.is_some(),
        awaits_stranded: counters.waits.targets == Some(AwaitedTargets::Stranded),
        awaits_query: counters.waits.query,
        awaits_metric: counters.waits.metric,
        awaits_doubtful: counters.waits.doubtful,
        metrics: counters.metrics.iter().map(encode_metric).collect(),
        awaits_waitlist: counters.waits.waitlist,
        are_offline: counters.waits.offline,
        failing_slice: counters.failing_slice.clone(),
        held: counters.held.as_ref().map(Into::into),
        resends_until_ms: counters.waits.resends_until.map(Timestamp::as_millis),
    }
}

fn encode_metric(metric: &MetricComparison) -> wire::MetricComparison {
    let MetricComparison { name, verdict, devices, updated, before, control } = metric.clone();
    wire::MetricComparison { name, verdict: verdict.as_str().to_owned(), devices, updated, before, control }
}

fn decode_metric(metric: &wire::MetricComparison) -> Option<MetricComparison> {
    let wire::MetricComparison { name, verdict, devices, updated, before, control } = metric.clone();
    Some(MetricComparison { name, verdict: MetricVerdict::parse(&verdict)?, devices, updated, before, control })
}

fn decode(counters: &wire::RolloutCounters) -> Counters {
    let awaited = if counters.awaits_stranded { AwaitedTargets::Stranded } else { AwaitedTargets::Held };
    let held = counters.held.as_ref().and_then(|held| held.to_model());
    Counters {
        stage: counters.stage.unwrap_or_default().into(),
        targets: counters.targets,
        blocked: counters.blocked,
        online: counters.online,
        remaining: counters.remaining_ms.map(tidegate_model::Span::from_millis),
        metrics: counters.metrics.iter().filter_map(decode_metric).collect(),
        failing_slice: counters.failing_slice.clone(),
        waits: Waits {
            targets: counters.awaits_blocked.then_some(awaited),
            resends_until: counters.resends_until_ms.map(Timestamp::from_millis),
            query: counters.awaits_query,
            metric: counters.awaits_metric,
            doubtful: counters.awaits_doubtful,
            waitlist: counters.awaits_waitlist,
            offline: counters.are_offline,
        },
        held,
    }
}
