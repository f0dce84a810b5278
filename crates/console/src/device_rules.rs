//! The IDs of the holds and overrides that name one device.

use tidegate_model::{Catalog, DeviceKey, Digest, HoldScope, OverrideTarget, ProductId};

/// The same for the same device, so that repeating an action replaces its object.
pub fn derived_id(prefix: &str, (product, key): &(ProductId, DeviceKey)) -> String {
    format!("{prefix}-{}", &Digest::of("console", format!("{product}/{key}").as_bytes()).to_string()[..24])
}

/// How those IDs end: of the rules that exist, and of all that the console can have made.
pub fn id_endings(catalog: &Catalog, key: &DeviceKey) -> Vec<String> {
    let derived = catalog.products().keys().map(|product| derived_id("", &(product.clone(), key.clone())));
    let holds = catalog.all_holds().filter(|hold| matches!(&hold.scope, HoldScope::Device(own) if own == key));
    let overrides = catalog.overrides().values().map(|stored| &stored.body);
    let overrides = overrides.filter(|rule| matches!(&rule.target, OverrideTarget::Devices(keys) if keys.contains(key)));
    derived
        .chain(holds.map(|hold| format!("hold {}", hold.id)))
        .chain(overrides.map(|rule| format!("override {}", rule.id)))
        .collect()
}
