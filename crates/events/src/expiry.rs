//! On the leader of the event log: proposes the removal of expired attempts and inactive devices.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tidegate_controller::{expired_attempts, inactive_devices};
use tidegate_model::{DeviceKey, ProductId, Span, Timestamp};
use tidegate_proto::storage::v1::{EventLogEntry, Removal};
use tokio::time::Instant;

use crate::codec;
use crate::events::Events;
use crate::limits::{
    EXPIRY_IDLE_FACTOR, EXPIRY_INTERVAL, EXPIRY_SCAN_INTERVAL_MAX, EXPIRY_SCANS_PER_RETENTION, REMOVAL_DEVICES_MAX,
};

pub(crate) async fn run(service: Arc<Events>) {
    // When each product's devices are scanned next, unless its retention changes.
    let mut scans: BTreeMap<ProductId, (Span, Instant)> = BTreeMap::new();
    loop {
        tokio::time::sleep(EXPIRY_INTERVAL).await;
        let Some(published) =
            service.replica.published().ok().filter(|_| service.is_loaded() && service.log.leadership().borrow().is_local)
        else {
            continue;
        };
        service.expire_attempts().await;
        scans.retain(|product, (retention, _)| published.state.fleet_limits(product).device_retention == Some(*retention));
        for product in published.state.catalog().products().keys() {
            let (Some(retention), began) = (published.state.fleet_limits(product).device_retention, Instant::now()) else {
                continue;
            };
            if scans.get(product).is_none_or(|(_, due)| *due <= began) && service.expire_devices(product).await.is_some() {
                let interval = Duration::from_millis(retention.as_millis() / EXPIRY_SCANS_PER_RETENTION);
                let delay = interval.max(began.elapsed() * EXPIRY_IDLE_FACTOR).min(EXPIRY_SCAN_INTERVAL_MAX);
                scans.insert(product.clone(), (retention, Instant::now() + delay));
            }
        }
    }
}

impl Events {
    /// After a failure, the next tick tries again.
    async fn expire_attempts(&self) -> Option<()> {
        let at = self.replica.decision_time();
        let expired = |state| self.records.with_replicated(|fleet_state| expired_attempts(state, fleet_state, at));
        let local = self.replica.published().ok()?;
        if expired(&local.state).is_empty() {
            return Some(());
        }
        // To a lagging catalog, a new release looks like a deleted one.
        let current = self.replica.read_linearizable().await.ok()?;
        let finished = expired(&current.state).iter().map(codec::finished_out).collect();
        self.propose(&EventLogEntry { finished, ..codec::new_entry(at) }).await.ok().map(drop)
    }

    /// Scans all devices of a product, a page at a time. `None` if it was interrupted.
    async fn expire_devices(&self, product: &ProductId) -> Option<()> {
        let mut last: Option<DeviceKey> = None;
        loop {
            let (published, fleet_state) =
                (self.replica.published().ok().filter(|_| self.replica.is_fresh())?, self.records.replicated());
            let (at, retention) = (self.replica.decision_time(), published.state.fleet_limits(product).device_retention?);
            let cutoff_ms = at.as_millis().saturating_sub_unsigned(retention.as_millis());
            let (of, cutoff) = (product.clone(), Timestamp::from_millis(cutoff_ms));
            let scan = move || -> Vec<(DeviceKey, bool)> {
                inactive_devices(published.state.catalog(), &fleet_state, &of, last, cutoff).take(REMOVAL_DEVICES_MAX).collect()
            };
            let page = self.replica.blocking("inactive devices", scan).await.ok()?;
            let Some((key, _)) = page.last() else { return Some(()) };
            last = Some(key.clone());
            let devices: Vec<String> =
                page.iter().filter(|(_, is_inactive)| *is_inactive).map(|(key, _)| key.to_string()).collect();
            if !devices.is_empty() {
                let (mut entry, product) = (codec::new_entry(at), product.to_string());
                codec::add_removal(
                    &mut entry,
                    Removal { product, devices, is_whole_product: false, seen_before_ms: Some(cutoff_ms) },
                );
                self.propose(&entry).await.ok()?;
            }
        }
    }
}
