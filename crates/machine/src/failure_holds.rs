//! The holds in which cluster versions below 9 stored the failures of devices. Their logs replay with them, and the controller then
//! replaces each with a [`Failure`].

use tidegate_model::{BundleId, Catalog, DeviceKey, Digest, Failure, FailureCause, Hold, HoldId, HoldKind, HoldScope, ProductId};

const PREFIX: &str = "memory-";

/// The id that such a hold has.
#[must_use]
pub fn id(product: &ProductId, device: &DeviceKey, bundle: &BundleId) -> HoldId {
    let mut bytes = Vec::new();
    for text in [product.as_str(), device.as_str(), bundle.as_str()] {
        bytes.extend((text.len() as u64).to_be_bytes());
        bytes.extend(text.as_bytes());
    }
    HoldId::new(&format!("{PREFIX}{}", Digest::of("memory", &bytes))).expect("letters, digits and a dash, 71 of them")
}

/// The failure that blocks what the hold blocks; `None` if it is an operator's hold.
pub(crate) fn as_failure(hold: &Hold) -> Option<Failure> {
    let (HoldKind::Backoff, HoldScope::Device(device), Some(bundle)) = (hold.kind, &hold.scope, &hold.bundle) else {
        return None;
    };
    let cause = if hold.until.is_some() { FailureCause::Failed } else { FailureCause::RolledBack };
    let (product, bundle, device) = (hold.product.clone(), bundle.clone(), device.clone());
    (hold.id == id(&product, &device, &bundle)).then_some(Failure { product, bundle, device, cause, until: hold.until })
}

/// The holds that remain, each with its replacement.
pub fn remaining(catalog: &Catalog) -> impl Iterator<Item = (&HoldId, Failure)> {
    let first = HoldId::new(PREFIX).expect("letters and a dash");
    let holds = catalog.holds().range(first..).take_while(|(id, _)| id.as_str().starts_with(PREFIX));
    holds.filter_map(|(id, stored)| Some((id, as_failure(&stored.body)?)))
}
