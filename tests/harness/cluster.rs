//! A cluster of real processes.

use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;

use crate::http::Device;
use crate::link::Links;
use crate::permit::{self, Permit};
use crate::ports::free_address;
use crate::process::{Addresses, Build, Process};
use crate::wait;

/// Nodes 1 to n and the links between them. Dropping it kills the nodes.
pub struct Cluster {
    /// The nodes, in the order of their ids.
    pub nodes: Vec<Process>,
    /// The links between them.
    pub links: Links,
    /// Scratch space of the test.
    pub folder: TempDir,
    build: Build,
    _permit: Permit,
}

/// Addresses of a node without any proxy.
fn direct_addresses() -> Addresses {
    let peer = free_address().to_string();
    let [device, admin, status] = [(); 3].map(|()| free_address().to_string());
    Addresses { device, admin, status, peer: peer.clone(), peer_proxy: peer }
}

/// Addresses of a node, with a proxy in front of its peer listener.
async fn proxied_addresses(links: &Links, id: u64) -> Addresses {
    let peer = free_address();
    let proxy = links.open(id, peer).await;
    Addresses {
        device: free_address().to_string(),
        admin: free_address().to_string(),
        status: free_address().to_string(),
        peer: peer.to_string(),
        peer_proxy: proxy.to_string(),
    }
}

impl Cluster {
    /// Starts `count` nodes that form a cluster, and waits until all are ready.
    pub async fn start(count: u64) -> Self {
        Self::start_with(count, "").await
    }

    /// Like [`Self::start`], with extra lines in every node's configuration.
    pub async fn start_with(count: u64, extra: &str) -> Self {
        Self::start_build(count, extra, Build::Product).await
    }

    /// Starts a cluster without proxies, so its links cannot be cut.
    pub async fn start_direct(count: u64, extra: &str) -> Self {
        Self::start_direct_build(count, extra, Build::Product).await
    }

    /// Starts a cluster of another build without proxies.
    pub async fn start_direct_build(count: u64, extra: &str, build: Build) -> Self {
        let addresses = (1..=count).map(|_| direct_addresses()).collect();
        let mut cluster = Self::with_addresses(addresses, Links::default(), extra, build).await;
        cluster.launch().await;
        cluster
    }

    /// Starts a cluster of another build.
    pub async fn start_build(count: u64, extra: &str, build: Build) -> Self {
        let mut cluster = Self::prepare(count, extra, build).await;
        cluster.launch().await;
        cluster
    }

    /// Configures the nodes of a cluster without starting them.
    pub async fn prepare(count: u64, extra: &str, build: Build) -> Self {
        let links = Links::default();
        let mut addresses = Vec::new();
        for id in 1..=count {
            addresses.push(proxied_addresses(&links, id).await);
        }
        Self::with_addresses(addresses, links, extra, build).await
    }

    async fn with_addresses(addresses: Vec<Addresses>, links: Links, extra: &str, build: Build) -> Self {
        let folder = TempDir::new().expect("there is a temporary folder");
        let bootstrap: Vec<String> = addresses.iter().map(|a| a.peer_proxy.clone()).collect();
        let nodes = (1..)
            .zip(addresses)
            .map(|(id, addresses)| Process::new(folder.path(), id, addresses, &bootstrap, extra, build))
            .collect();
        Self { nodes, links, folder, build, _permit: permit::shared().await }
    }

    /// Starts all nodes and waits until they are ready.
    pub async fn launch(&mut self) {
        for index in 0..self.nodes.len() {
            self.start_node(index);
        }
        self.wait_ready().await;
    }

    /// Starts another node with an empty data directory, without joining it to the cluster. Returns its index.
    pub async fn add(&mut self, id: u64, extra: &str, build: Build) -> usize {
        let addresses = proxied_addresses(&self.links, id).await;
        self.nodes.push(Process::new(self.folder.path(), id, addresses, &[], extra, build));
        let index = self.nodes.len() - 1;
        self.start_node(index);
        index
    }

    /// Starts or restarts the node at this index.
    pub fn start_node(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let pid = node.start();
        self.links.set_pid(node.id, pid);
    }

    /// Waits until every running node answers `/readyz` with 200.
    pub async fn wait_ready(&self) {
        for node in self.nodes.iter().filter(|node| node.pid().is_some()) {
            self.wait_node_ready(node).await;
        }
    }

    /// Waits until this node is ready.
    pub async fn wait_node_ready(&self, node: &Process) {
        let device = tokio::sync::Mutex::new(Device::new(&node.addresses.device));
        wait::until(&format!("node {} is ready", node.id), Duration::from_secs(60), || async {
            let response = device.lock().await.get("/readyz", Duration::from_millis(500)).await.ok()?;
            (response.status == 200).then_some(())
        })
        .await;
    }

    /// The admin endpoints of all nodes, in the format of `--endpoint`.
    pub fn endpoints(&self) -> String {
        let urls: Vec<String> = self.nodes.iter().map(|node| format!("http://{}", node.addresses.admin)).collect();
        urls.join(",")
    }

    /// Runs the CLI against this cluster and returns its stdout. Panics unless it exits with 0.
    pub async fn run(&self, arguments: &[&str]) -> String {
        let (code, out, err) = self.try_run(arguments).await;
        assert_eq!(code, Some(0), "tidegate {} failed:\n{out}{err}", arguments.join(" "));
        out
    }

    /// Runs the CLI and returns its exit code, stdout and stderr. A cluster of [`Build::Other`] uses that build's CLI.
    pub async fn try_run(&self, arguments: &[&str]) -> (Option<i32>, String, String) {
        let output = tokio::process::Command::new(self.build.product_binary())
            .args(["--endpoint", &self.endpoints()])
            .args(arguments)
            .stdin(std::process::Stdio::null())
            .output()
            .await
            .expect("the binary starts");
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        (output.status.code(), text(output.stdout), text(output.stderr))
    }

    /// Applies a manifest with the CLI.
    pub async fn apply(&self, manifest: &str) -> String {
        let file = self.folder.path().join(format!("apply-{}.yaml", std::process::id()));
        std::fs::write(&file, manifest).expect("the test's folder can be written");
        self.run(&["apply", "-f", file.to_str().expect("temporary folders have plain names")]).await
    }

    /// Cluster status as JSON.
    pub async fn status(&self) -> serde_json::Value {
        let text = self.run(&["--output", "json", "cluster", "status"]).await;
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("status is not JSON ({error}): {text}"))
    }

    /// Waits for a leader and returns its index.
    pub async fn leader(&self) -> usize {
        let id = wait::until("there is a leader", Duration::from_secs(15), || async {
            let (code, out, _) = self.try_run(&["--output", "json", "cluster", "status"]).await;
            if code != Some(0) {
                return None;
            }
            serde_json::from_str::<serde_json::Value>(&out).ok()?["leader"].as_u64()
        })
        .await;
        self.nodes.iter().position(|node| node.id == id).expect("the leader is one of the nodes")
    }

    /// An HTTP client for the device listener of the node at this index.
    pub fn device(&self, index: usize) -> Device {
        Device::new(&self.nodes[index].addresses.device)
    }

    /// A client of the node's status listener, which has the metrics.
    pub fn monitor(&self, index: usize) -> Device {
        Device::new(&self.nodes[index].addresses.status)
    }
}

/// The body of a check request.
pub fn check_request(product: &str, device: &str, release: &str) -> serde_json::Value {
    json!({"product": product, "device": device, "release": release})
}
