//! Finds devices through the index.

use tidegate_model::{DeviceKey, ProductId};

use crate::FleetState;
use crate::index::{Name, Term, min_key};

impl FleetState {
    /// The attributes that the product's devices report, each with the number of devices per value. Those stop at a limit.
    pub fn attribute_names(&self, product: &ProductId) -> impl Iterator<Item = (Name, impl ExactSizeIterator<Item = u64>)> {
        let names = self.products.get(product).into_iter().flat_map(|product| &product.frequencies.0);
        let attributes = names.filter(|(name, _)| **name != Term::tag("").name);
        attributes.map(|(name, values)| (Name(*name), values.values().map(|devices| u64::from(*devices))))
    }

    /// The devices from `first` on that may have reported the rarest of `terms`, in key order. `None` if all of them are common.
    pub fn devices_with<'a>(
        &'a self,
        product: &ProductId,
        terms: impl Iterator<Item = Term>,
        first: Option<DeviceKey>,
    ) -> Option<impl Iterator<Item = DeviceKey> + 'a> {
        let product = self.products.get(product)?;
        let frequencies = &product.frequencies;
        let term = terms.filter(|term| !frequencies.is_common(*term)).min_by_key(|term| frequencies.get(*term))?;
        let rows = self.tables.index.range(product.table, Some((term.value, first.unwrap_or_else(min_key))));
        Some(rows.map_while(move |((value, key), ())| (value == term.value).then_some(key)))
    }
}
