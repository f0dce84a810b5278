//! The replicated limits of fleet state: the cluster's default, and overrides for single products.

use imbl::OrdMap;
use tidegate_model::{FleetLimitOverrides, FleetLimits, FleetLimitsChange, Product, ProductId};

/// All fleet limits that were set. They share the revision of the cluster's settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FleetLimitTable {
    default: FleetLimitOverrides,
    // No entry is empty, so that equal limits make equal tables.
    products: OrdMap<ProductId, FleetLimitOverrides>,
}

impl FleetLimitTable {
    /// What is set for a product, or with `None` as the cluster's default.
    #[must_use]
    pub fn overrides(&self, product: Option<&ProductId>) -> FleetLimitOverrides {
        product.map_or(self.default, |product| self.products.get(product).copied().unwrap_or_default())
    }

    /// The cluster's default, completed by the built-in values.
    #[must_use]
    pub fn default_limits(&self) -> FleetLimits {
        self.default.over(FleetLimits::default())
    }

    /// The limits in force for a product. A device is kept for at least the product's `active_window`, because it counts for rosters
    /// that long, and the window can grow after the retention was set.
    #[must_use]
    pub fn limits(&self, product: &Product) -> FleetLimits {
        let limits = self.overrides(Some(&product.id)).over(self.default_limits());
        FleetLimits { device_retention: limits.device_retention.map(|span| span.max(product.active_window)), ..limits }
    }

    /// Applies a change without validating it. Returns whether it changed anything.
    pub fn set(&mut self, change: &FleetLimitsChange) -> bool {
        let is_changed = self.overrides(change.product.as_ref()) != change.overrides;
        match &change.product {
            None => self.default = change.overrides,
            Some(product) if change.overrides.is_empty() => _ = self.products.remove(product),
            Some(product) => _ = self.products.insert(product.clone(), change.overrides),
        }
        is_changed
    }

    /// The changes that rebuild this table from an empty one.
    pub fn entries(&self) -> impl Iterator<Item = FleetLimitsChange> {
        let default = (!self.default.is_empty()).then_some((None, self.default));
        let products = self.products.iter().map(|(product, overrides)| (Some(product.clone()), *overrides));
        default.into_iter().chain(products).map(|(product, overrides)| FleetLimitsChange { product, overrides })
    }
}
