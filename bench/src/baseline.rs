//! `compare --baseline`: two clusters on this machine, one of this build and one of another `tidegate` binary.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet;
use tidegate_harness::process::Build;

/// The binary to compare with.
pub struct Baseline {
    path: &'static Path,
    version: String,
}

/// Two running clusters with the same data. Each has its own ports and directory, and the newest cluster version of its build.
pub struct Clusters {
    pub ours: Cluster,
    pub baseline: Cluster,
}

impl Baseline {
    /// Checks that `path` is a `tidegate` binary that runs on this machine.
    pub fn new(path: &Path) -> anyhow::Result<Self> {
        // `Command` would search `PATH` for a bare file name.
        let path = path.canonicalize().with_context(|| format!("cannot find the baseline {}", path.display()))?;
        let output = Command::new(&path).arg("--version").output();
        let output = output.with_context(|| format!("cannot run the baseline {}", path.display()))?;
        let version = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        ensure!(version.starts_with("tidegate "), "{} is not a tidegate binary: --version printed {version:?}", path.display());
        Ok(Self { path: Box::leak(path.into_boxed_path()), version })
    }

    /// Starts both clusters and loads the test fleet into each.
    pub async fn start_clusters(&self) -> Clusters {
        let ours = Cluster::start_direct(3, "").await;
        let baseline = Cluster::start_direct_build(3, "", Build::Other(self.path)).await;
        fleet::load(&ours).await;
        fleet::load(&baseline).await;
        Clusters { ours, baseline }
    }

    /// The canonical path.
    pub fn path(&self) -> &'static Path {
        self.path
    }

    /// Its path and version.
    pub fn json(&self) -> Value {
        json!({"path": self.path.display().to_string(), "version": self.version})
    }
}

/// The device listener of the leader. Requests go there in both clusters, so that a leader is never compared with a follower.
pub async fn leader_address(cluster: &Cluster) -> &str {
    &cluster.nodes[cluster.leader().await].addresses.device
}
