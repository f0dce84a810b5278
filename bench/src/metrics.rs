//! Reads a node's Prometheus metrics.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use tidegate_harness::http::fetch;

use crate::sender::PATIENCE;

/// The size of a node's sighting queue. Older builds lack it.
pub const QUEUED_BYTES: &str = "tidegate_sightings_queued_bytes";
/// While a fleet is loaded, checks wait above this queue size. A node starts to drop sightings at 16 MiB.
pub const QUEUED_BYTES_MAX: u64 = 4 * 1024 * 1024;

const TIMEOUT: Duration = Duration::from_secs(30);
const QUEUE_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// One scrape.
pub struct Metrics(String);

impl Metrics {
    /// Scrapes the status listener at `address`.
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

/// Waits until at most `bytes_max` of sightings are queued on the node with this status listener.
pub async fn wait_for_sightings(address: &str, bytes_max: u64) -> anyhow::Result<()> {
    let began = Instant::now();
    loop {
        match Metrics::scrape(address).await.and_then(|metrics| metrics.get(QUEUED_BYTES)) {
            Ok(bytes) if bytes <= bytes_max => return Ok(()),
            result if began.elapsed() >= PATIENCE => {
                anyhow::bail!("{} bytes of sightings are still queued after {PATIENCE:?}", result?)
            }
            _ => tokio::time::sleep(QUEUE_POLL_INTERVAL).await,
        }
    }
}
