//! A consistent read of everything that a page shows. Without a majority, it is the last known state.

use std::sync::Arc;
use std::time::Duration;

use tidegate_controller::scans::{Inputs, Scan};
use tidegate_controller::status::{Counters, Statuses};
use tidegate_controller::{RolloutView, has_counters};
use tidegate_fleet::FleetState;
use tidegate_model::{Catalog, ReleaseId, Timestamp};
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::{RequestError, Result};
use tokio::time::timeout;

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::limits::VIEW_TIMEOUT;
use crate::scans::Demand;

/// The objects and the evidence, as one node has them.
pub struct View {
    /// The objects.
    pub catalog: Catalog,
    /// The evidence. It is incomplete while `fleet_error` is set.
    pub fleet_state: FleetState,
    /// Why the fleet state cannot be used.
    pub fleet_error: Option<String>,
    /// The statuses of the releases in `catalog`.
    pub statuses: Statuses,
    /// The time of the read.
    pub now: Timestamp,
    /// When the state was last known to be current, if it may no longer be.
    pub stale_since: Option<Timestamp>,
}

/// The leader's gate verdicts, and its counters for the status.
type GateProgress = (admin::RolloutProgress, Option<Counters>);

impl Admin {
    /// Reads the state. For a user it contains all acknowledged writes, unless it is marked as stale.
    pub async fn view(&self, caller: &Caller, demand: Demand) -> Result<View> {
        self.authorize(caller, Action::ReadFleet)?;
        let node = self.authorize(caller, Action::ReadCatalog)?;
        let is_current = node.replica.is_fresh()
            && (demand == Demand::Refresh || matches!(timeout(VIEW_TIMEOUT, node.replica.read_linearizable()).await, Ok(Ok(_))));
        let published = node.replica.published()?;
        let now = node.display_time(&published);
        let before = |age: Duration| Timestamp::from_millis(now.as_millis() - i64::try_from(age.as_millis()).unwrap_or_default());
        Ok(View {
            catalog: node.scoped.of(caller, published.state.catalog()),
            fleet_state: node.events.evidence(),
            fleet_error: node.events.unavailable_reason(),
            statuses: node.events.statuses(&published.state, now),
            now,
            stale_since: (!is_current).then(|| node.replica.staleness().map_or(published.state.log_time(), before)),
        })
    }

    /// The leader's gate verdicts for a rollout, if it has them without reading the fleet.
    pub async fn gate_progress(&self, caller: &Caller, view: &View, release: &ReleaseId) -> Result<Option<GateProgress>> {
        let node = self.authorize(caller, Action::ReadCatalog)?;
        let stored = view.catalog.releases().get(release).filter(|_| view.stale_since.is_none());
        let Some(stored) = stored.filter(|stored| has_counters(&RolloutView::of(&view.catalog, stored))) else { return Ok(None) };
        let rollout = &stored.body.rollout;
        let key = format!("gates {release} {} {:?} {:?}", stored.version, rollout.stage_state, (&rollout.flag, &rollout.held));
        let (events, release) = (Arc::clone(&node.events), release.clone());
        // Each request holds the leader's controller, so open pages share and pace them like scans.
        let fetch = async move {
            let progress = events.progress(&release).await.ok_or(RequestError::NoLeader)?;
            Ok(Fetched((progress, events.counters(vec![release]).await.into_values().next())))
        };
        Ok(node.scans.get(key, (Demand::Refresh, 0), fetch).await.ok().and_then(|scanned| Arc::unwrap_or_clone(scanned.value)))
    }
}

/// A scan with nothing left to read.
struct Fetched(GateProgress);

impl Scan for Fetched {
    type Output = Option<GateProgress>;

    fn step(&mut self, _: Inputs<'_>) -> Option<u64> {
        None
    }

    fn output(&self) -> Self::Output {
        Some(self.0.clone())
    }
}
