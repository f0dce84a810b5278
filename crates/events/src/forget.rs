//! Erases devices and deleted products from the replicated state. `scrub` then erases them from each node's disk.

use std::sync::Arc;

use tidegate_model::limits::ERASURES_MAX;
use tidegate_model::{DeviceKey, ProductId};
use tidegate_proto::peer::v1::Evidence;
use tidegate_proto::storage::v1::Removal;
use tidegate_replica::{RequestError, Result};
use tidegate_store::archive::KeyQuery;

use crate::events::Events;
use crate::limits::{REMOVAL_DEVICES_MAX, UNMATCHED_ERASURES_MAX};

impl Events {
    /// Erases all that these devices have reported. Totals remain. Repeating it is harmless.
    pub async fn forget_devices(&self, product: &ProductId, devices: Vec<DeviceKey>) -> Result<()> {
        self.ensure_loaded().await?;
        if devices.len() > REMOVAL_DEVICES_MAX {
            return Err(RequestError::field(
                "devices",
                devices.len().to_string(),
                format!("must be at most {REMOVAL_DEVICES_MAX}"),
            ));
        }
        let (erasures, now) = (self.records.erasures(), self.replica.now());
        let names = |devices: &[DeviceKey]| devices.iter().map(DeviceKey::to_string).collect::<Vec<_>>();
        let (all, live) = (names(&devices), erasures.count_live(now));
        // Another node may retain events that this one does not, so every key is erased while there is plenty of room.
        let devices = if live < UNMATCHED_ERASURES_MAX { all.clone() } else { names(&self.with_data(product, devices).await?) };
        let added = devices.iter().filter(|device| !erasures.has(product.as_str(), device, now)).count();
        require_room(live, added)?;
        if !devices.is_empty() {
            self.erase(Removal { product: product.to_string(), devices, ..Removal::default() }).await?;
        }
        self.forget_discards(product, &all).await
    }

    /// Those of the devices that have state, or may have archived events.
    async fn with_data(&self, product: &ProductId, mut devices: Vec<DeviceKey>) -> Result<Vec<DeviceKey>> {
        self.sync_registers().await?;
        let (product, fleet_state, archive) = (product.clone(), self.evidence(), Arc::clone(&self.archive));
        let select = move || {
            let query = |device: &DeviceKey| KeyQuery::new(device.as_str().as_bytes(), Some(product.as_str().as_bytes()));
            devices.retain(|device| fleet_state.has_device(&product, device) || archive.store.may_contain(query(device)));
            devices
        };
        let devices = self.replica.blocking("devices to forget", select).await?;
        self.require_loaded()?;
        Ok(devices)
    }

    /// Erases the state of those of these products that do not exist.
    pub async fn forget_products(&self, products: &[ProductId]) -> Result<()> {
        if products.is_empty() {
            return Ok(());
        }
        self.ensure_loaded().await?;
        // Without a quorum this node's state decides, so that an unused product can still be deleted.
        let _is_current = self.sync_registers().await.is_ok();
        let published = self.replica.read_linearizable().await?;
        for product in products.iter().filter(|product| published.state.catalog().products().get(*product).is_none()) {
            if self.records.with_replicated(|fleet_state| fleet_state.has_product(product)) {
                self.erase(Removal { product: product.to_string(), is_whole_product: true, ..Removal::default() }).await?;
            }
        }
        Ok(())
    }

    async fn erase(&self, removal: Removal) -> Result<()> {
        self.ingest(Evidence { removals: vec![removal], ..Evidence::default() }).await.map(drop)
    }
}

/// Refuses `added` erasures if they and the `live` ones would exceed the limit. Repeated erasures always fit.
fn require_room(live: usize, added: usize) -> Result<()> {
    if added == 0 || live + added <= ERASURES_MAX {
        return Ok(());
    }
    let rule = format!(
        "exceed the limit: the cluster has forgotten {live} of at most {ERASURES_MAX} devices in 90 days. Wait, or delete the product"
    );
    Err(RequestError::field("keys", format!("{added} more devices"), rule))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn erasures_fit_up_to_the_limit_and_can_be_repeated_beyond_it() {
        require_room(ERASURES_MAX - 2, 2).unwrap();
        require_room(ERASURES_MAX + 1, 0).unwrap();
        let refusal = require_room(ERASURES_MAX - 2, 3).unwrap_err().to_string();
        let expected = r#""3 more devices" exceed the limit: the cluster has forgotten 999998 of at most 1000000 devices"#;
        assert!(refusal.contains(expected), "{refusal}");
    }
}
