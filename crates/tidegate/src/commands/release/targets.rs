//! The devices that a release is for: parses `--to` and `--to-file`, and compares them with the known devices.

use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tidegate_client::admin::v1::KnownDevice;
use tidegate_client::{Client, Consistency, DeviceFilter};
use tidegate_model::{CohortId, DeviceFacts, ProductId, Selector};
use tidegate_planning::staging;

use crate::cli::release::Targets;
use crate::exit::{Failure, Outcome};
use crate::fleet::keys;
use crate::lookup;

/// Devices that are read. It is enough to give a 1% stage its full sample.
const DEVICES_MAX: usize = 10_000;
/// Devices that a message names.
pub const NAMES_MAX: usize = 20;
const LOOKUPS_IN_FLIGHT_MAX: usize = 32;
/// The counts are only information, and not worth a long scan of a large fleet.
pub const COUNT_TIMEOUT: Duration = Duration::from_secs(15);

/// The selector of the flags.
pub fn selector(flags: &Targets, product: &ProductId) -> Outcome<Selector> {
    let mut selector = staging::parse_selector(&flags.to).map_err(Failure::flag("--to"))?;
    if let Some(path) = &flags.to_file {
        selector.devices = keys::read(path, product)?.into_iter().collect();
    }
    let flag = if flags.to_file.is_some() { "--to-file" } else { "--to" };
    selector.validate().into_iter().next().map_or(Ok(selector), |error| Err(Failure::flag(flag)(error)))
}

/// The known devices that match a selector.
pub struct Matches {
    /// Those that were found.
    pub devices: Vec<KnownDevice>,
    /// Those that match, but are in another cohort.
    pub elsewhere: Vec<KnownDevice>,
    /// The listed keys that no known device has.
    pub unknown: Vec<String>,
    /// Whether more may match than were read.
    pub is_partial: bool,
}

struct Facts<'a>(&'a KnownDevice);

impl DeviceFacts for Facts<'_> {
    fn key(&self) -> Option<&str> {
        Some(&self.0.key)
    }

    fn attribute(&self, name: &str) -> Option<&str> {
        self.0.attributes.get(name).map(String::as_str)
    }

    fn has_tag(&self, tag: &str) -> bool {
        self.0.tags.iter().any(|own| own == tag)
    }
}

/// Finds the targets in a cohort. A selector that names an attribute or a device is also matched against other cohorts.
pub async fn matching(client: &Client, product: &ProductId, cohort: &CohortId, selector: &Selector) -> Outcome<Matches> {
    let mut matches = Matches {
        devices: Vec::new(),
        elsewhere: Vec::new(),
        unknown: Vec::new(),
        is_partial: selector.devices.len() > DEVICES_MAX,
    };
    if selector.devices.is_empty() {
        // A filter takes one value per key.
        let single = selector.attributes.iter().filter(|(_, values)| values.len() == 1);
        let pairs = single.filter_map(|(key, values)| Some((key.clone(), values.first()?.clone())));
        let attributes = pairs.chain(selector.is_everybody().then(|| ("cohort".to_owned(), cohort.to_string()))).collect();
        let filter = DeviceFilter { attributes, ..DeviceFilter::default() };
        matches.devices = lookup::optional(client.known_devices(product, &filter, DEVICES_MAX, Consistency::Linearizable).await)?
            .unwrap_or_default();
        matches.is_partial = matches.devices.len() >= DEVICES_MAX;
    }
    let find = async |key| {
        lookup::optional(client.known_device(product, key, Consistency::Linearizable).await).map(|found| (key, found))
    };
    let found: Vec<_> =
        stream::iter(selector.devices.iter().take(DEVICES_MAX)).map(find).buffered(LOOKUPS_IN_FLIGHT_MAX).try_collect().await?;
    for (key, device) in found {
        match device {
            Some(device) => matches.devices.push(device),
            None => matches.unknown.push(key.to_string()),
        }
    }
    matches.devices.retain(|device| selector.matches(&Facts(device)));
    matches.elsewhere = matches.devices.extract_if(.., |device| device.cohort != cohort.as_str()).collect();
    Ok(matches)
}
