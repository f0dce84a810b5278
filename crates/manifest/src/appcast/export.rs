//! Writes decided feeds as an appcast for Sparkle. A release whose conditions the format cannot express is left out with a warning,
//! so an appcast never offers more than the decision does.

mod expressible;
mod files;
mod write;

use std::collections::{BTreeMap, BTreeSet};

use tidegate_check::{Feed, FeedEntry, named_urls};
use tidegate_eligibility::{Reason, Snapshot, Stamp};
use tidegate_model::{
    Artifact, Catalog, CatalogChange, Cohort, CohortId, Object, Product, ProductId, Release, Timestamp, VersionText, full_files,
};

use self::write::Item;
use super::order::compare_versions;

/// An appcast.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exported {
    /// The document.
    pub xml: String,
    /// What is left out, and why.
    pub warnings: Vec<String>,
}

/// Exports a cohort as it is at `now`. `with_followers` adds the cohorts that follow it, each as the channel of its name.
///
/// # Errors
/// There is no such product or cohort.
pub fn export(
    objects: &[Object],
    product: &ProductId,
    cohort: &CohortId,
    with_followers: bool,
    now: Timestamp,
) -> Result<Exported, String> {
    let mut catalog = Catalog::default();
    for object in objects.iter().filter(|object| !matches!(object, Object::Device(_))) {
        catalog.apply(&CatalogChange::Put(object.clone()));
    }
    let stored = catalog.products().get(product).ok_or_else(|| format!("there is no product {product}"))?;
    let cohorts =
        channels(&catalog, product, cohort).ok_or_else(|| format!("there is no cohort {cohort} of product {product}"))?;
    let snapshot = Snapshot::of(&catalog, Stamp::default());
    let wanted = cohorts.into_iter().filter(|other| with_followers || other.id == *cohort);
    let feeds: Vec<_> = wanted.map(|cohort| Feed::for_export(&snapshot, cohort, now)).collect();
    Ok(render(&catalog, &stored.body, &feeds, "", false))
}

/// The cohorts of an appcast: this one, and then those that follow it. `None` if there is no such cohort.
#[must_use]
pub fn channels<'c>(catalog: &'c Catalog, product: &ProductId, cohort: &CohortId) -> Option<Vec<&'c Cohort>> {
    let own = &catalog.cohorts().get(&(product.clone(), cohort.clone()))?.body;
    let all = catalog.cohorts().values().map(|stored| &stored.body);
    let followers = all.filter(|other| other.product == *product && other.follows.as_ref() == Some(cohort));
    Some(std::iter::once(own).chain(followers).collect())
}

/// Writes the feeds of [`channels`]: the first one is the default channel. `base_url` is the prefix for hosted files.
/// A client that `ignores_hardware` gets no file for Apple silicon where there is one that all Macs can run.
#[must_use]
pub fn render(catalog: &Catalog, product: &Product, feeds: &[Feed<'_>], base_url: &str, ignores_hardware: bool) -> Exported {
    let versions = versions_by_file(catalog, &product.id);
    let (mut items, mut warnings, mut in_default) = (Vec::new(), Vec::new(), BTreeSet::new());
    for (index, feed) in feeds.iter().enumerate() {
        let channel = (index > 0).then_some(&feed.cohort().id);
        warnings.extend(feed.excluded().iter().filter_map(|(release, reason)| exclusion_warning(release, *reason)));
        // If several releases have the same version, the last one wins.
        let mut by_version = BTreeMap::new();
        for entry in feed.entries() {
            let id = &entry.release.id;
            match item(entry, channel, &versions, base_url) {
                Ok(item) => drop(by_version.insert(item.version, item)),
                Err(why) => warnings.push(format!("{id} is left out: {why}")),
            }
            if entry.release.required {
                warnings.push(format!("{id} is required, which a feed cannot express: devices may skip it"));
            }
        }
        by_version.retain(|version, _| !in_default.contains(version));
        in_default.extend(by_version.keys().copied().filter(|_| channel.is_none()));
        items.extend(by_version.into_values());
    }
    if ignores_hardware {
        items.iter_mut().for_each(|item| files::prefer_intel(item.artifacts.to_mut()));
    }
    items.sort_by(|a, b| compare_versions(product.scheme(), b.version, a.version).then_with(|| a.channel.cmp(&b.channel)));
    Exported { xml: write::feed(&product.id, &items), warnings }
}

fn item<'s>(
    entry: &FeedEntry<'s>,
    channel: Option<&'s CohortId>,
    versions: &BTreeMap<&str, &'s VersionText>,
    base_url: &str,
) -> Result<Item<'s>, String> {
    let FeedEntry { release, bundle, phasing } = *entry;
    let version = release.version.as_ref().or(bundle.version.as_ref()).ok_or("it has no version")?;
    expressible::check(release, bundle, version)?;
    // A delta from an unknown file is dropped: clients fall back to the full file.
    let base = |delta: &'s Artifact| Some((delta.name.as_str(), *versions.get(files::sparkle_delta_base(delta)?)?));
    let bases = bundle.artifacts.iter().filter_map(base).collect();
    let artifacts = named_urls(&bundle.artifacts, || base_url.to_owned());
    Ok(Item { version, channel, release, bundle, artifacts, phasing, bases })
}

/// The version of each full file of the product, by its SHA-256.
fn versions_by_file<'c>(catalog: &'c Catalog, product: &ProductId) -> BTreeMap<&'c str, &'c VersionText> {
    let mut versions = BTreeMap::new();
    for bundle in catalog.bundles().values().map(|stored| &stored.body).filter(|bundle| bundle.product == *product) {
        let Some(version) = &bundle.version else { continue };
        for file in full_files(&bundle.artifacts) {
            versions.entry(file.sha256.as_str()).or_insert(version);
        }
    }
    versions
}

/// A release that an operator has stopped needs no warning.
fn exclusion_warning(release: &Release, reason: Reason) -> Option<String> {
    let why = match reason {
        Reason::Paused | Reason::Withdrawn | Reason::Disabled | Reason::DeadEnd => return None,
        Reason::NotInStage | Reason::DomainClosed | Reason::NoDeviceKey => {
            "its stage is not for everybody, nor phased in seven groups of whole seconds"
        }
        other => other.meaning(), // The remaining reasons apply to a feed as they do to a device.
    };
    Some(format!("{} is left out: {why}", release.id))
}
