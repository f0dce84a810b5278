//! Per-device holds on a bundle: until an operator clears it after a local rollback, temporary after repeated failures.

use std::collections::BTreeMap;

use tidegate_model::{
    BundleId, Catalog, Command, DeviceKey, Document, HoldId, HoldKind, HoldScope, HoldSpec, ProductId, Spec, Timestamp, memory_id,
};

use crate::health::Health;
use crate::limits;

/// A required hold; `until` is `None` for a local rollback.
struct BackoffHold<'h> {
    product: &'h ProductId,
    device: &'h DeviceKey,
    bundle: &'h BundleId,
    until: Option<Timestamp>,
}

/// Holds that are not written yet, a bounded number in each command.
pub(crate) fn due(catalog: &Catalog, health: &Health, now: Timestamp) -> Vec<Command> {
    let mut missing: BTreeMap<HoldId, BackoffHold<'_>> = BTreeMap::new();
    for (product, bundle, device) in health.roll_backs() {
        let id = memory_id(product, device, bundle);
        let is_present = catalog.holds().get(&id).is_some_and(|hold| hold.body.until.is_none());
        if !is_present && is_storable(catalog, product, bundle) {
            missing.insert(id, BackoffHold { product, device, bundle, until: None });
        }
    }
    for (release, device, trial) in health.failed_trials() {
        let Some(release) = catalog.releases().get(release).map(|stored| &stored.body) else { continue };
        let Some(retry) = catalog.products().get(&release.product).and_then(|product| product.body.retry) else { continue };
        let limit = usize::try_from(retry.limit).unwrap_or(usize::MAX).max(1);
        // Every `limit` failures start another backoff.
        let Some(last) = (trial.failures.len() / limit).checked_sub(1).map(|round| trial.failures[round * limit + limit - 1])
        else {
            continue;
        };
        let until = last.plus(retry.backoff);
        let id = memory_id(&release.product, device, &release.bundle);
        let lasts = |found: Option<Timestamp>| found.is_none_or(|found| found >= until);
        let is_present = catalog.holds().get(&id).is_some_and(|hold| lasts(hold.body.until))
            || missing.get(&id).is_some_and(|backoff| lasts(backoff.until));
        if until > now && !is_present {
            missing.insert(id, BackoffHold { product: &release.product, device, bundle: &release.bundle, until: Some(until) });
        }
    }
    let documents: Vec<_> = missing.into_iter().map(|(id, backoff)| document(id, &backoff, now)).collect();
    documents.chunks(limits::HOLDS_MAX).map(|chunk| Command::Apply(chunk.to_vec())).collect()
}

/// A hold on a missing bundle would be rejected in every round.
fn is_storable(catalog: &Catalog, product: &ProductId, bundle: &BundleId) -> bool {
    catalog.bundles().get(bundle).is_some_and(|stored| stored.body.product == *product)
}

fn document(id: HoldId, backoff: &BackoffHold<'_>, now: Timestamp) -> Document {
    let reason = match backoff.until {
        None => "the device went back from this bundle by itself: clear it to let it try again",
        Some(_) => "the device failed too often with this bundle",
    };
    let spec = HoldSpec {
        bundle: Some(backoff.bundle.clone()),
        from: Some(now),
        until: backoff.until,
        reason: reason.to_owned(),
        ..HoldSpec::new(id, backoff.product.clone(), HoldScope::Device(backoff.device.clone()), HoldKind::Backoff)
    };
    Document { spec: Spec::Hold(spec), expected_version: None }
}
