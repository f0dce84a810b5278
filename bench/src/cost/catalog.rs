//! Generates a growing catalog: one product with six channels, written through `apply`.

use std::fmt::Write as _;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use tidegate_client::{Client, Run};
use tidegate_manifest::Source;
use tidegate_model::Document;

/// Channels of the product.
const CHANNELS: usize = 6;
/// The product and its channels.
const PRODUCT: &str = "{kind: product, id: grown, default_cohort: channel-0, allow_unregistered: true, version_scheme: semver}\n";
const MODELS: [&str; 8] = ["akita", "bluejay", "caiman", "felix", "husky", "komodo", "lynx", "tangor"];
const REGIONS: [&str; 3] = ["ap", "eu", "us"];
const TAGS: [&str; 6] = ["canary", "demo", "kiosk", "lab", "rugged", "staff"];

/// The highest minor version. A graph grows at its old end, so that new releases can be published after all of it.
const OLDER: usize = 1_000_000;

/// The kind of object whose number grows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Axis {
    /// Device records with four attributes and two tags each, as in `micro`.
    Devices,
    /// Completed releases with their bundles, in graphs of six channels.
    Releases,
}

impl Axis {
    /// Its name in the results.
    pub fn name(self) -> &'static str {
        match self {
            Self::Devices => "device records",
            Self::Releases => "releases",
        }
    }

    /// Objects per write: about 250 KiB, of the 512 KiB that a log entry can hold.
    fn batch(self) -> usize {
        match self {
            Self::Devices => 2_000,
            Self::Releases => 500,
        }
    }

    /// The total number of objects in a catalog of this size.
    pub fn objects(self, size: usize) -> usize {
        let product_and_cohorts = 1 + CHANNELS;
        match self {
            Self::Devices => product_and_cohorts + 2 * CHANNELS + size,
            Self::Releases => product_and_cohorts + 2 * size.max(CHANNELS),
        }
    }

    fn text(self, number: usize) -> String {
        match self {
            Self::Devices => device(number),
            Self::Releases => {
                let (channel, place) = (number % CHANNELS, number / CHANNELS);
                let next = if place == 0 { String::new() } else { format!(", next: c{channel}-r{}", place - 1) };
                let more = format!(", adopt: completed{next}");
                release(&format!("c{channel}-r{place}"), channel, &format!("1.{}.0", OLDER - place), &more)
            }
        }
    }
}

/// The manifest of a device. Consecutive numbers give unrelated keys.
pub fn device(number: usize) -> String {
    // The finalizer of splitmix64, so that keys look like serial numbers.
    let mut key = (number as u64).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    key = (key ^ (key >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    key ^= key >> 31;
    format!(
        "{{kind: device, id: SN{key:016X}, product: grown, tags: [{}, site-{}], \
         attributes: {{channel: channel-{}, customer: customer-{}, model: {}, region: {}}}}}\n",
        TAGS[number % TAGS.len()],
        number / TAGS.len() % 5,
        number % CHANNELS,
        number / 10,
        MODELS[number % MODELS.len()],
        REGIONS[number % REGIONS.len()],
    )
}

/// The manifests of a release and its bundle. `more` are additional fields of the release.
pub fn release(id: &str, channel: usize, version: &str, more: &str) -> String {
    format!(
        "{{kind: bundle, id: b-{id}, product: grown, version: {version}, artifacts: [{{name: image.raw.xz, size: 700000000, \
         sha256: {digest}, url: \"https://cdn.example.com/{id}/image.raw.xz\"}}]}}\n---\n\
         {{kind: release, id: {id}, product: grown, cohort: channel-{channel}, bundle: b-{id}, version: {version}{more}}}\n",
        digest = "0123456789abcdef".repeat(4),
    )
}

/// The manifest of an override for one device.
pub fn device_override(number: usize) -> String {
    format!(
        "{{kind: override, id: override-{number}, product: grown, devices: [KIOSK-{number:08}], bundle: b-c0-r0, force: true, \
         allow_downgrade: true}}\n"
    )
}

/// Parses a manifest.
pub fn documents(text: String) -> anyhow::Result<Vec<Document>> {
    let source = Source { name: "generated".to_owned(), text };
    let parsed =
        tidegate_manifest::parse(&[source]).map_err(|errors| anyhow::anyhow!("invalid generated manifest: {errors:?}"))?;
    Ok(parsed.into_iter().map(|located| located.value).collect())
}

/// Writes the product, its channels, and one completed release in each.
pub async fn create(client: &Client) -> anyhow::Result<()> {
    let mut text = PRODUCT.to_owned();
    for channel in 0..CHANNELS {
        writeln!(
            text,
            "---\n{{kind: cohort, id: channel-{channel}, product: grown, rules: [{{attributes: {{channel: [channel-{channel}]}}}}], \
             default_policy: {{stages: [{{name: all}}]}}}}"
        )?;
    }
    for channel in 0..CHANNELS {
        text += "---\n";
        text += &Axis::Releases.text(channel);
    }
    client.apply(&documents(text)?, &client.request_id(), Run::Commit).await?;
    Ok(())
}

/// Grows the catalog from one size to another in sequential batches. Returns the objects written per second, if any were.
pub async fn grow(client: &Client, axis: Axis, from: usize, to: usize) -> anyhow::Result<Option<f64>> {
    // `create` has written one release per channel.
    let from = if axis == Axis::Releases { from.max(CHANNELS) } else { from };
    let mut took = Duration::ZERO;
    for first in (from..to).step_by(axis.batch()) {
        let texts: Vec<String> = (first..to.min(first + axis.batch())).map(|number| axis.text(number)).collect();
        let documents = documents(texts.join("---\n"))?;
        let began = Instant::now();
        let written = client.apply(&documents, &client.request_id(), Run::Commit).await;
        written.with_context(|| format!("cannot write {} from {first} on", axis.name()))?;
        took += began.elapsed();
    }
    #[allow(clippy::cast_precision_loss, reason = "counts of objects")]
    let rate = (to > from).then(|| (to - from) as f64 / took.as_secs_f64());
    Ok(rate)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn generated_manifests_parse_and_have_unique_names() {
        for axis in [Axis::Devices, Axis::Releases] {
            let texts: Vec<String> = (0..axis.batch()).map(|number| axis.text(number)).collect();
            let documents = documents(texts.join("---\n")).unwrap();
            let per = if axis == Axis::Devices { 1 } else { 2 };
            assert_eq!(documents.len(), per * axis.batch());
            let names: std::collections::BTreeSet<String> =
                documents.iter().map(|document| format!("{:?}", document.spec)).collect();
            assert_eq!(names.len(), documents.len());
        }
        assert_eq!(documents(device_override(7)).unwrap().len(), 1);
    }
}
