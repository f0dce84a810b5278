//! Finds a device by what people call it.

use tidegate_model::{Catalog, DeviceKey, ProductId};

use crate::FleetState;
use crate::index::Term;
use crate::known::Loaded;
use crate::limits::{NAME_SEARCH_ROWS, NAMED_DEVICES_MAX};

/// The attributes in which updaters report a host name.
const HOST_ATTRIBUTES: [&str; 2] = ["hostname", "host"];
/// The key of a machine that has joined is its host name, a dash, and this many random hex digits.
const RANDOM_DIGITS: usize = 12;

/// The devices that have this key in one of the products, or else this host name; at most [`NAMED_DEVICES_MAX`] of each product.
pub fn find_devices(
    catalog: &Catalog,
    fleet_state: &FleetState,
    products: &[&ProductId],
    name: &DeviceKey,
) -> Vec<(ProductId, DeviceKey)> {
    let has_key = |product: &&ProductId| {
        catalog.records().get(product, name.as_str()).is_some() || fleet_state.device(product, name).is_some()
    };
    let exact = Vec::from_iter(products.iter().copied().filter(has_key).map(|product| (product.clone(), name.clone())));
    if !exact.is_empty() {
        return exact;
    }
    let of_product = |product: &ProductId| {
        let mut keys = Vec::from_iter(joined(catalog, fleet_state, product, name.as_str()));
        for attribute in HOST_ATTRIBUTES {
            let indexed = fleet_state.devices_with(product, std::iter::once(Term::attribute(attribute, name.as_str())), None);
            let has_it = |key: &DeviceKey| {
                fleet_state.device(product, key).is_some_and(|it| it.facts.attribute(attribute) == Some(name.as_str()))
            };
            keys.extend(indexed.into_iter().flatten().take(NAME_SEARCH_ROWS).filter(has_it));
        }
        keys.sort();
        keys.dedup();
        Vec::from_iter(keys.into_iter().take(NAMED_DEVICES_MAX).map(|key| (product.clone(), key)))
    };
    products.iter().copied().flat_map(of_product).collect()
}

/// The machines that have joined under a host name.
fn joined<'a>(
    catalog: &'a Catalog,
    fleet_state: &'a FleetState,
    product: &'a ProductId,
    host: &str,
) -> impl Iterator<Item = DeviceKey> {
    let prefix = format!("{}-", host.split('.').next().unwrap_or_default());
    let keys =
        DeviceKey::new(&prefix).ok().into_iter().flat_map(|first| Loaded::scan(catalog, fleet_state, product, Some(first)));
    let keys = keys.take(NAME_SEARCH_ROWS).map_while(move |device| {
        let random = device.key.as_str().strip_prefix(&prefix)?;
        Some((random.len() == RANDOM_DIGITS && random.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(device.key))
    });
    keys.flatten()
}
