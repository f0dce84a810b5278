//! Erases devices and deleted products from the replicated state. `scrub` then erases them from each node's disk.

use tidegate_machine::settings::FLEET_LIMITS;
use tidegate_model::{DeviceKey, ProductId};
use tidegate_proto::peer::v1::Evidence;
use tidegate_proto::storage::v1::Removal;
use tidegate_replica::{RequestError, Result};

use crate::events::Events;
use crate::limits::{ERASURES_MAX, REMOVAL_DEVICES_MAX};

impl Events {
    /// Erases all that these devices have reported. Totals remain. Repeating it is harmless.
    pub async fn forget_devices(&self, product: &ProductId, devices: Vec<DeviceKey>) -> Result<()> {
        self.replica.require_version(FLEET_LIMITS)?;
        self.ensure_loaded().await?;
        let refused = |rule: String| Err(RequestError::field("devices", devices.len().to_string(), rule));
        if devices.len() > REMOVAL_DEVICES_MAX {
            return refused(format!("must be at most {REMOVAL_DEVICES_MAX}"));
        }
        if self.records.erasures().count_live(self.replica.now()) + devices.len() > ERASURES_MAX {
            return refused(format!("at most {ERASURES_MAX} can be forgotten in 90 days: set a device retention instead"));
        }
        let devices: Vec<String> = devices.iter().map(DeviceKey::to_string).collect();
        self.erase(Removal { product: product.to_string(), devices: devices.clone(), ..Removal::default() }).await?;
        self.forget_discards(product, &devices).await
    }

    /// Erases the state of those of these products that do not exist.
    pub async fn forget_products(&self, products: &[ProductId]) -> Result<()> {
        if products.is_empty() || self.replica.cluster_version() < FLEET_LIMITS {
            return Ok(());
        }
        self.ensure_loaded().await?;
        // Without a quorum this node's state decides, so that an unused product can still be deleted.
        let _is_current = self.sync_registers().await.is_ok();
        let published = self.replica.read_linearizable().await?;
        for product in products.iter().filter(|product| published.state.catalog().products().get(*product).is_none()) {
            if self.records.with_replicated(|health| health.has_product(product)) {
                self.erase(Removal { product: product.to_string(), is_whole_product: true, ..Removal::default() }).await?;
            }
        }
        Ok(())
    }

    async fn erase(&self, removal: Removal) -> Result<()> {
        self.ingest(Evidence { removals: vec![removal], ..Evidence::default() }).await.map(drop)
    }
}
