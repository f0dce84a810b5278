//! The devices that a release is for: parses `--to` and `--to-file`, and compares them with the known devices.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tidegate_client::admin::v1::KnownDevice;
use tidegate_client::eligibility::limits::POLL_INTERVAL_DEFAULT;
use tidegate_client::{Client, Consistency, DeviceFilter};
use tidegate_model::platform::Platform;
use tidegate_model::{CohortId, DeviceFacts, ObjectRef, OverrideTarget, Product, ProductId, Selector, Span};
use tidegate_planning::{plural, staging};

use super::{Caller, Request};
use crate::cli::release::Targets;
use crate::exit::{Failure, Outcome};
use crate::fleet::keys;
use crate::output::note;
use crate::{lookup, time};

/// Devices that are read. It is enough to give a 1% stage its full sample.
const DEVICES_MAX: usize = 10_000;
/// Devices that a message names.
pub const NAMES_MAX: usize = 20;
/// A probe's default timeout plus its interval.
const HANG_DETECTION: Span = Span::from_secs(35);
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

/// Says which cohort and how many devices a deployment is for, before it is published.
pub(super) async fn announce(client: &Client, request: &Request<'_>) {
    let Request { environment, catalog, source: (_, selector), .. } = request;
    let cohort = &environment.target.cohort;
    if !environment.new_objects.is_empty() {
        note(format!("this environment gets its own cohort {cohort}, so that other devices keep their release"));
    }
    if request.caller == Caller::ReleaseCreate && selector.is_everybody() {
        return;
    }
    match tokio::time::timeout(COUNT_TIMEOUT, count(client, request)).await {
        Ok(Ok(lines)) => lines.iter().for_each(note),
        Ok(Err(failure)) => note(format!("warning: cannot count the matching devices: {failure}")),
        Err(_) => note("warning: cannot count the matching devices in time"),
    }
    warn_of_short_bake(client, request).await;
    for pin in catalog.overrides().values().map(|stored| &stored.body).filter(|pin| pin.is_in_force(time::now())) {
        let devices = match &pin.target {
            OverrideTarget::Devices(devices) => names(devices.iter().map(ToString::to_string).collect()),
            OverrideTarget::Selector(_) => "some devices".to_owned(),
        };
        note(format!("warning: override {} keeps {devices} on {}", pin.id, pin.bundle));
    }
}

/// A gate takes devices that have not checked within its bake for absent.
async fn warn_of_short_bake(client: &Client, request: &Request<'_>) {
    let bake = request
        .arguments
        .bake
        .as_deref()
        .filter(|_| !request.arguments.time_based)
        .and_then(|bake| time::duration("--bake", bake).ok());
    let Some(bake) = bake else { return };
    let product = lookup::get::<Product>(client, &ObjectRef::Product(request.environment.target.product.clone())).await;
    let interval = product.ok().and_then(|product| product.poll_interval).unwrap_or(POLL_INTERVAL_DEFAULT);
    if bake < interval.times(3) {
        note(format!("warning: --bake {bake} is less than three check intervals; the product's poll_interval is {interval}"));
    } else if bake < HANG_DETECTION {
        note(format!("warning: --bake {bake} can pass a build that hangs; an agent needs up to {HANG_DETECTION} to report that"));
    }
}

async fn count(client: &Client, request: &Request<'_>) -> Outcome<Vec<String>> {
    let (product, (cohort, selector)) = (&request.environment.target.product, &request.source);
    let counts = lookup::optional(client.versions(product, Some("cohort"), None, Consistency::Linearizable).await)?
        .unwrap_or_default()
        .now;
    let known: u64 = counts.iter().map(|count| count.devices).sum();
    let (mut lines, mut bound) = (Vec::new(), "");
    let (matched, elsewhere): (u64, BTreeSet<String>) = if selector.is_everybody() {
        let (own, others): (Vec<_>, Vec<_>) = counts.into_iter().partition(|count| count.value == cohort.as_str());
        let matched = own.iter().map(|count| count.devices).sum();
        (matched, others.into_iter().filter(|count| matched == 0 && count.devices > 0).map(|count| count.value).collect())
    } else {
        let matches = matching(client, product, cohort, selector).await?;
        if !matches.unknown.is_empty() {
            lines.push(format!("warning: never seen: {}", names(matches.unknown)));
        }
        bound = if matches.is_partial { "at least " } else { "" };
        (matches.devices.len() as u64, matches.elsewhere.into_iter().map(|device| device.cohort).collect())
    };
    lines.insert(0, format!("matches {bound}{matched} of {}", plural(known.max(matched), "known device")));
    let files = &request.contents.artifacts;
    if files.iter().any(|file| file.platform.is_some()) {
        let mut unfit = matching(client, product, cohort, selector).await?.devices;
        unfit.retain(|device| !Platform::of_device(|name| device.attributes.get(name).map(String::as_str)).can_install(files));
        let keys: Vec<_> = unfit.into_iter().map(|device| device.key).collect();
        lines.extend((!keys.is_empty()).then(|| format!("warning: no file fits the platform of: {}", names(keys))));
    }
    if matched == 0 && bound.is_empty() {
        lines.push(format!(
            "warning: no known device of cohort {cohort} matches; see `tidegate device list --known --product {product}`"
        ));
    }
    if !elsewhere.is_empty() && request.arguments.cohort.is_none() {
        let cohorts = names(elsewhere.into_iter().collect());
        lines.push(format!(
            "warning: matching devices in other cohorts do not get this release: {cohorts}; deploy to each with --cohort"
        ));
    }
    Ok(lines)
}

fn names(mut names: Vec<String>) -> String {
    let more = names.len().saturating_sub(NAMES_MAX);
    names.truncate(NAMES_MAX);
    names.extend((more > 0).then(|| format!("and {more} more")));
    names.join(", ")
}
