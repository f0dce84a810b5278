//! Reads a node's Prometheus metrics.

use std::time::Duration;

use anyhow::Context as _;
use tidegate_harness::http::fetch;

/// The size of a node's sighting queue. Older builds lack it.
pub const QUEUED_BYTES: &str = "tidegate_sightings_queued_bytes";

const TIMEOUT: Duration = Duration::from_secs(30);

/// One scrape.
pub struct Metrics(String);

impl Metrics {
    /// Scrapes the device listener at `address`.
    pub async fn scrape(address: &str) -> anyhow::Result<Self> {
        let response = fetch(address, "/metrics", &[], TIMEOUT).await?;
        anyhow::ensure!(response.status() == 200, "{address} answers /metrics with {}", response.status());
        Ok(Self(String::from_utf8_lossy(response.body()).into_owned()))
    }

    /// The value of an integer metric without labels.
    pub fn get(&self, name: &str) -> anyhow::Result<u64> {
        let value = self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
        value.with_context(|| format!("metric {name} is missing"))
    }
}
