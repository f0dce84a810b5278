//! What a change replaced.

use tidegate_model::{BundleState, Catalog, CatalogChange, DeviceState, Object, ProductId};

/// An object's state before a change. It saves callers from retaining the old catalog, which would force copy-on-write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replaced {
    /// Its revision; 0 if it did not exist.
    pub version: u64,
    /// Its product; `None` if it was cluster-wide or did not exist.
    pub product: Option<ProductId>,
    /// Whether it was a recalled bundle or a decommissioned device.
    pub is_retired: bool,
}

impl Replaced {
    pub(crate) fn by(before: &Catalog, change: &CatalogChange) -> Self {
        let Some(object) = before.get(&change.reference()) else { return Self::default() };
        let is_retired = match &object {
            Object::Bundle(bundle) => bundle.body.state == BundleState::Recalled,
            Object::Device(device) => device.body.state == DeviceState::Decommissioned,
            // No other kind has such a state.
            _ => false,
        };
        Self { version: object.version(), product: before.product_of(&object), is_retired }
    }
}
