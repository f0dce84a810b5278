//! Completes the devices of a list with what they last reported.

use std::collections::BTreeMap;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tidegate_check::CheckRequest;
use tidegate_client::admin::v1::KnownDevice;
use tidegate_client::{Client, Consistency, DeviceFilter, Error};
use tidegate_model::{Catalog, DeviceKey, ProductId};
use tidegate_planning::comparison::last_check;

use super::DEVICES_MAX;
use crate::output::note;

/// Up to this many devices of a product are read by key, because a listing reads its whole fleet.
pub const LOOKUPS_MAX: usize = 2_000;
const LOOKUPS_IN_FLIGHT_MAX: usize = 32;

/// For each product, the number of devices that were asked for, and those that were read.
#[derive(Default)]
pub struct Installed(BTreeMap<ProductId, (usize, BTreeMap<String, KnownDevice>)>);

impl Installed {
    /// Sets the release and the missing attributes of the known devices that name no installed software.
    pub async fn complete(&mut self, client: &Client, catalog: &Catalog, devices: &mut [CheckRequest]) {
        let mut by_product: BTreeMap<&ProductId, Vec<&mut CheckRequest>> = BTreeMap::new();
        for device in devices.iter_mut().filter(|it| it.release.is_none() && it.bundle.is_none() && it.version.is_none()) {
            if let Some(product) = catalog.products().get(device.product.as_str()) {
                by_product.entry(&product.body.id).or_default().push(device);
            }
        }
        for (product, devices) in by_product {
            let (asked, known) = self.0.entry(product.clone()).or_default();
            if *asked <= LOOKUPS_MAX {
                let keys = Vec::from_iter(devices.iter().filter_map(|it| DeviceKey::new(it.device.as_ref()?).ok()));
                *asked += keys.len();
                match read(client, product, Some(&keys[..]).filter(|_| *asked <= LOOKUPS_MAX)).await {
                    Ok(read) => known.extend(read.into_iter().map(|it| (it.key.clone(), it))),
                    Err(error) => note(format!("warning: cannot read what {product} runs; say it with --on: {error}")),
                }
            }
            for device in devices {
                let Some(known) = device.device.as_ref().and_then(|key| known.get(key)) else { continue };
                let runs = catalog.releases().get(known.runs.as_str()).map(|stored| &stored.body);
                let mut last = last_check(product.as_str(), known.clone(), runs);
                last.attributes.extend(std::mem::take(&mut device.attributes));
                (device.release, device.bundle, device.version) = (last.release, last.bundle, last.version);
                device.attributes = last.attributes.into_iter().collect();
            }
        }
    }
}

/// Reads those of these devices that are known, or else all.
async fn read(client: &Client, product: &ProductId, keys: Option<&[DeviceKey]>) -> Result<Vec<KnownDevice>, Error> {
    let Some(keys) = keys else {
        return client.known_devices(product, &DeviceFilter::default(), DEVICES_MAX as usize, Consistency::Linearizable).await;
    };
    let lookups = stream::iter(keys).map(|key| client.known_device(product, key, Consistency::Linearizable));
    let results = lookups.buffered(LOOKUPS_IN_FLIGHT_MAX);
    results
        .filter(|result| std::future::ready(!result.as_ref().is_err_and(|error| error.code() == "NOT_FOUND")))
        .try_collect()
        .await
}
