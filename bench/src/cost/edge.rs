//! An edge process whose upstream traffic is counted.

use std::path::Path;
use std::time::{Duration, Instant};

use tidegate_harness::edge::Edge;
use tidegate_harness::http::Device;

use crate::cost::ready;
use crate::counting_proxy::{CountingProxy, Traffic};

const TIMEOUT: Duration = Duration::from_secs(120);
/// Makes probes so rare that the traffic is only the catalog.
const QUIET: [&str; 4] = ["--max-staleness", "3600s", "--probe", "1700s"];

/// A running edge, killed on drop.
pub struct MeteredEdge {
    edge: Edge,
    proxy: CountingProxy,
    folder: std::path::PathBuf,
}

/// The cost of starting an edge.
#[derive(Clone, Copy, Debug)]
pub struct Startup {
    /// From spawning the process until it reports ready.
    pub after: Duration,
    /// The traffic meanwhile.
    pub traffic: Traffic,
}

impl MeteredEdge {
    /// Starts an edge without a cache for this upstream (`host:port`), and waits until it is ready.
    pub async fn start(folder: &Path, name: &str, upstream: &str) -> anyhow::Result<(Self, Startup)> {
        Self::start_with(folder, name, upstream, &[]).await
    }

    /// Like [`Self::start`], but the edge sends no probes once it is ready.
    pub async fn start_quiet(folder: &Path, name: &str, upstream: &str) -> anyhow::Result<(Self, Startup)> {
        Self::start_with(folder, name, upstream, &QUIET).await
    }

    async fn start_with(folder: &Path, name: &str, upstream: &str, more: &[&str]) -> anyhow::Result<(Self, Startup)> {
        let proxy = CountingProxy::start(upstream).await?;
        let began = Instant::now();
        let edge = Edge::start_with(folder, name, &format!("http://{}", proxy.address), &[], more);
        ready::at(&edge.device, TIMEOUT).await?;
        let startup = Startup { after: began.elapsed(), traffic: proxy.traffic() };
        Ok((Self { edge, proxy, folder: folder.join(name) }, startup))
    }

    /// Stops the edge, which writes its cache, and restarts it from the cache.
    pub async fn restart(&mut self) -> anyhow::Result<Startup> {
        let code = tokio::task::block_in_place(|| self.edge.stop());
        anyhow::ensure!(code == Some(0), "an edge exited with {code:?} on shutdown");
        let (before, began) = (self.proxy.traffic(), Instant::now());
        self.edge.run();
        ready::at(&self.edge.device, TIMEOUT).await?;
        Ok(Startup { after: began.elapsed(), traffic: self.proxy.traffic().since(before) })
    }

    /// Waits until the edge has applied this config version, and returns its total traffic.
    pub async fn wait_for_version(&self, config_version: u64) -> anyhow::Result<Traffic> {
        let mut device = Device::new(&self.edge.device);
        let is_applied = |response: &serde_json::Value| response["config_version"].as_u64() >= Some(config_version);
        ready::until(TIMEOUT, async || {
            let response = device.get("/v1/snapshot", Duration::from_secs(1)).await.ok();
            response.is_some_and(|response| is_applied(&response.body))
        })
        .await?;
        Ok(self.proxy.traffic())
    }

    /// The total traffic, including that before restarts.
    pub fn traffic(&self) -> Traffic {
        self.proxy.traffic()
    }

    /// Its process id.
    pub fn pid(&self) -> anyhow::Result<u32> {
        self.edge.pid().ok_or_else(|| anyhow::anyhow!("the edge {} is not running", self.edge.name))
    }

    /// The size of its data directory.
    pub fn disk_bytes(&self) -> u64 {
        tidegate_harness::folder::bytes_of(&self.folder.join("data"))
    }
}
