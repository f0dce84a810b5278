//! Finds out when the event log took no reports. Every node does, because any of them may lead the controller next.

use std::sync::Arc;

use tidegate_controller::{Outage, is_any_rollout_gated};
use tidegate_model::{Span, Timestamp};

use crate::codec;
use crate::events::Events;
use crate::limits::{KEEP_ALIVE_IDLE_MIN, KEEP_ALIVE_INTERVAL, OUTAGE_PROBE_INTERVAL, OUTAGE_PROOF_AGE_MAX};
use crate::outage_record::Observed;

pub(crate) async fn watch(service: Arc<Events>) {
    loop {
        let freshness = service.log.freshness().into_owned();
        if !service.uses_log() || (service.is_loaded() && freshness.ensure_fresh(OUTAGE_PROOF_AGE_MAX).await.is_ok()) {
            let ended = service.latest_outage(service.replica.now());
            let observed = Observed { available_at: Some(service.replica.platform.clock.boot()), ended };
            if std::mem::replace(&mut *service.outages.observed(), observed).ended != ended {
                service.records.notify_changed();
            }
        }
        tokio::time::sleep(OUTAGE_PROBE_INTERVAL).await;
    }
}

/// On the leader: logs the time while gated rollouts get no reports, so that a restart does not mistake that for an outage.
pub(crate) async fn keep_alive(service: Arc<Events>) {
    loop {
        tokio::time::sleep(KEEP_ALIVE_INTERVAL).await;
        let is_leader = service.is_loaded() && service.log.leadership().borrow().is_local;
        let Some(published) = service.replica.published().ok().filter(|_| is_leader && service.replica.is_fresh()) else {
            continue;
        };
        let at = service.replica.decision_time();
        if at.since(service.records.log_time()) >= KEEP_ALIVE_IDLE_MIN && is_any_rollout_gated(published.state.catalog()) {
            let _is_logged = service.propose(&codec::new_entry(at)).await.is_ok();
        }
    }
}

impl Events {
    /// The latest outage. One that still lasts ends at `now`, so the controller need not wait for [`watch`].
    pub(crate) fn latest_outage(&self, now: Timestamp) -> Option<Outage> {
        if !self.uses_log() {
            return None;
        }
        let Observed { available_at, ended } = *self.outages.observed();
        let length = available_at.map_or_else(
            // Only the log tells what happened before the start. `keep_alive` bounds the error.
            || now.since(self.records.quiet_since(self.outages.started_at)),
            |at| Span::from_millis(self.replica.platform.clock.boot().since(at).as_millis().try_into().unwrap_or(u64::MAX)),
        );
        Outage::ending(now, length).map(|outage| outage.after(ended)).or(ended)
    }
}
