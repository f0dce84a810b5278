//! Finds out when reports were not recorded or not judged. Every node does, because any of them may lead the controller next.

use std::sync::Arc;

use tidegate_controller::{Outage, is_any_rollout_gated};
use tidegate_model::{Span, Timestamp};
use tidegate_platform::BootTime;

use crate::codec;
use crate::events::Events;
use crate::limits::{KEEP_ALIVE_IDLE_MIN, KEEP_ALIVE_INTERVAL};
use crate::outage_record::Observed;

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
    /// Records that monitoring worked at `as_of`, which ends an outage.
    pub(crate) fn record_monitored(&self, as_of: BootTime) {
        if self.outages.observed().available_at >= Some(as_of) {
            return;
        }
        let ended = self.latest_outage(self.replica.now());
        if std::mem::replace(&mut *self.outages.observed(), Observed { available_at: Some(as_of), ended }).ended != ended {
            self.records.notify_changed();
        }
    }

    /// The latest outage. One that still lasts ends at `now`, so the controller need not wait for a probe.
    pub(crate) fn latest_outage(&self, now: Timestamp) -> Option<Outage> {
        let Observed { available_at, ended } = *self.outages.observed();
        let length = available_at.map_or_else(
            // Only the log tells what happened before the start. `keep_alive` bounds the error.
            || now.since(self.records.quiet_since(self.outages.started_at)),
            |at| Span::from_millis(self.replica.platform.clock.boot().since(at).as_millis().try_into().unwrap_or(u64::MAX)),
        );
        Outage::ending(now, length).map(|outage| outage.after(ended)).or(ended)
    }
}
