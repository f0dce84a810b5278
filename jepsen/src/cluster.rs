//! The cluster under test: node and edge processes, each on its own host.
//!
//! Removing a node frees its host. A replacement starts there with an empty disk and a new id.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use tidegate_client::{Client, Options, Token};
use tidegate_harness::edge::Edge;
use tidegate_harness::link::Links;
use tidegate_harness::ports::free_address;
use tidegate_harness::process::{Addresses, Build, Process};
use tidegate_harness::small_disk::{FileSystem, SmallDisk};
use tidegate_harness::{binary, wait};
use tidegate_platform::{Platform, TcpNetwork};

use crate::network::namespaces::{self, Namespaces};
use crate::network::{Host, Network, dns};

/// The admin token of all clients and edges.
const TOKEN: &str = "jepsen-admin-token";
const TOKEN_FILE: &str = "admin.token";
const GRANT_TIMEOUT: Duration = Duration::from_secs(60);
/// Size of a node's dedicated disk in a short run. It is small, so that it is quick to fill.
const DISK_MIB: u64 = 192;
/// Only the nemesis may fill a disk. Log, history and files grow with the speed of the machine: by 25 MiB a minute on two fast cores.
const DISK_MIB_PER_MINUTE: u64 = 100;

/// Configuration of the cluster.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Initial number of voters.
    pub nodes: Host,
    /// The build that the nodes run.
    pub build: Build,
    /// The deliberate bug in the edges, if any.
    pub broken_edges: Option<&'static str>,
    /// Extra lines for every node's configuration.
    pub settings: String,
    /// Seed for packet loss and jitter.
    pub seed: u64,
    /// Whether hosts are network namespaces rather than loopback addresses.
    pub has_namespaces: bool,
    /// The length of the run in whole minutes, which determines the size of the disks.
    pub minutes: u64,
}

/// The listeners of a node or edge.
#[derive(Clone, Debug)]
pub struct Place {
    /// Its name in histories.
    pub name: String,
    /// Its host.
    pub host: Host,
    /// Device listener.
    pub device: String,
    /// Admin listener.
    pub admin: String,
    /// Status listener.
    pub status: String,
    /// Whether it is an edge.
    pub is_edge: bool,
}

/// Running nodes and edges. Dropping the cluster kills them.
pub struct Cluster {
    /// How the hosts are connected.
    pub network: Network,
    /// All hosts for nodes and edges, including unused ones.
    pub places: Vec<Place>,
    /// Why dedicated disks are unavailable, if they are.
    pub without_disks: Option<String>,
    plan: Plan,
    folder: PathBuf,
    addresses: BTreeMap<Host, Addresses>,
    nodes: BTreeMap<Host, Process>,
    disks: BTreeMap<Host, SmallDisk>,
    edges: BTreeMap<Host, Edge>,
    next_id: u64,
}

impl Plan {
    /// Number of node hosts: one per initial voter, plus one for a replacement.
    fn node_hosts(&self) -> Host {
        self.nodes + 1
    }
}

impl Cluster {
    /// Creates the hosts, starts the initial voters, creates the admin token, and starts two chained edges. Does not wait for those.
    ///
    /// # Errors
    /// The network or the token cannot be created.
    pub async fn start(plan: Plan, folder: &Path) -> anyhow::Result<Self> {
        let hosts = plan.node_hosts() + 2;
        let mut addresses = BTreeMap::new();
        let network = if plan.has_namespaces {
            for host in 1..=hosts {
                let [device, admin, peer, status] =
                    [7_400, 7_500, 7_600, 7_700].map(|port| crate::network::address(host, port).to_string());
                addresses
                    .insert(host, Addresses { device, admin, status, peer_proxy: format!("{}:7600", dns::name(host)), peer });
            }
            Network::Namespaces(Namespaces::create(hosts, plan.seed)?)
        } else {
            let links = Links::default();
            for host in 1..=hosts {
                let peer = free_address();
                let peer_proxy = links.open(u64::from(host), peer).await.to_string();
                let [device, admin, status] = [(); 3].map(|()| free_address().to_string());
                addresses.insert(host, Addresses { device, admin, status, peer_proxy, peer: peer.to_string() });
            }
            Network::Loopback(links)
        };
        let place = |(host, at): (&Host, &Addresses)| {
            let is_edge = *host > plan.node_hosts();
            let name = if is_edge { format!("e{}", host - plan.node_hosts()) } else { format!("n{host}") };
            Place { name, host: *host, device: at.device.clone(), admin: at.admin.clone(), status: at.status.clone(), is_edge }
        };
        let mut cluster = Self {
            network,
            places: addresses.iter().map(place).collect(),
            without_disks: None,
            folder: folder.to_owned(),
            addresses,
            nodes: BTreeMap::new(),
            disks: BTreeMap::new(),
            edges: BTreeMap::new(),
            next_id: 1,
            plan,
        };
        let bootstrap: Vec<String> = (1..=cluster.plan.nodes).map(|host| cluster.addresses[&host].peer_proxy.clone()).collect();
        for host in 1..=cluster.plan.nodes {
            cluster.add_node(host, &bootstrap);
        }
        cluster.grant_token().await?;
        let upstream = cluster.upstreams().join(",");
        let first = cluster.plan.node_hosts() + 1;
        cluster.add_edge(first, &upstream);
        let upstream = cluster.edges[&first].endpoint();
        cluster.add_edge(first + 1, &upstream);
        Ok(cluster)
    }

    /// Creates the first token as an owner does: an admin port that is not on loopback serves nobody before that.
    async fn grant_token(&self) -> anyhow::Result<()> {
        let token_file = self.folder.join(TOKEN_FILE);
        std::fs::write(&token_file, TOKEN)?;
        let grants = self.nodes.values().map(|node| async {
            let has_data = || async { node.data().join("identity").exists().then_some(()) };
            wait::within(GRANT_TIMEOUT, has_data).await.context("a node does not start")?;
            let mut grant = tokio::process::Command::new(binary::path());
            grant.args(["cluster", "grant-admin", "jepsen", "--secret-file"]).arg(&token_file);
            let output = grant.arg("--node-data-dir").arg(node.data()).output().await?;
            anyhow::ensure!(output.status.success(), "cannot request a token: {}", String::from_utf8_lossy(&output.stderr));
            Ok(())
        });
        for grant in grants {
            grant.await?;
        }
        for host in self.nodes.keys() {
            let is_granted = || async { client_at(self.place(*host), GRANT_TIMEOUT).cluster_status().await.ok() };
            wait::within(GRANT_TIMEOUT, is_granted).await.context("the nodes do not create the token")?;
        }
        Ok(())
    }

    /// Starts a new node with an empty disk on a free host; returns its id.
    pub fn add_node(&mut self, host: Host, bootstrap: &[String]) -> u64 {
        let id = self.next_id;
        self.next_id += 1;
        let at = self.addresses[&host].clone();
        // Host 1 runs the unmodified binary even when the others run the fault-injection build.
        let build = if host == 1 && self.plan.build == Build::Commanded { Build::Product } else { self.plan.build };
        let mut node = Process::new(&self.folder, id, at, bootstrap, &self.plan.settings, build);
        if self.plan.has_namespaces {
            node.set_launcher(namespaces::launcher(host));
        }
        if self.without_disks.is_none() {
            match SmallDisk::format(FileSystem::Ext4, &node.data(), DISK_MIB + DISK_MIB_PER_MINUTE * self.plan.minutes) {
                Ok(disk) => drop(self.disks.insert(host, disk)),
                Err(reason) => self.without_disks = Some(reason),
            }
        }
        self.nodes.insert(host, node);
        self.start_node(host);
        id
    }

    fn add_edge(&mut self, host: Host, upstream: &str) {
        let name = self.place(host).name.clone();
        let Addresses { device, admin, status, .. } = self.addresses[&host].clone();
        let token_file = self.folder.join(TOKEN_FILE).display().to_string();
        let more = ["--insecure", "--token-file", &token_file];
        let mut edge = Edge::prepare(&self.folder, &name, [device, admin, status], upstream, &more);
        if self.plan.has_namespaces {
            edge.set_launcher(namespaces::launcher(host));
        }
        if let Some(how) = self.plan.broken_edges {
            edge.set_broken(how);
        }
        edge.run();
        self.edges.insert(host, edge);
    }

    /// Permanently removes the node and its disk. Keeps its log file.
    pub fn drop_node(&mut self, host: Host) {
        // Kill the process first: it has files open on the disk.
        let data = self.nodes.remove(&host).map(|node| node.data());
        self.disks.remove(&host);
        if let Some(data) = data {
            std::fs::remove_file(data.with_extension("image")).ok();
            std::fs::remove_dir_all(data).ok();
        }
    }

    /// Starts the node of this host again.
    pub fn start_node(&mut self, host: Host) {
        let Some(node) = self.nodes.get_mut(&host) else { return };
        if node.pid().is_none() {
            let pid = node.start();
            if let Network::Loopback(links) = &self.network {
                links.set_pid(u64::from(host), pid);
            }
        }
    }

    /// Sets the build for nodes added later.
    pub fn set_build(&mut self, build: Build) {
        self.plan.build = build;
    }

    /// Hosts with a node, running or not.
    #[must_use]
    pub fn node_hosts(&self) -> Vec<Host> {
        self.nodes.keys().copied().collect()
    }

    /// A node host that is not in use.
    #[must_use]
    pub fn free_host(&self) -> Option<Host> {
        (1..=self.plan.node_hosts()).find(|host| !self.nodes.contains_key(host))
    }

    /// Hosts with an edge.
    #[must_use]
    pub fn edge_hosts(&self) -> Vec<Host> {
        self.edges.keys().copied().collect()
    }

    /// The node of this host.
    pub fn node(&mut self, host: Host) -> Option<&mut Process> {
        self.nodes.get_mut(&host)
    }

    /// Whether this host's node supports clock and disk fault injection.
    #[must_use]
    pub fn takes_commands(&self, host: Host) -> bool {
        self.nodes.get(&host).is_some_and(Process::takes_commands)
    }

    /// The edge of this host.
    pub fn edge(&mut self, host: Host) -> Option<&mut Edge> {
        self.edges.get_mut(&host)
    }

    /// The dedicated disk of this host's node, if any.
    #[must_use]
    pub fn disk(&self, host: Host) -> Option<&SmallDisk> {
        self.disks.get(&host)
    }

    /// The host of the node with this id.
    #[must_use]
    pub fn host_of(&self, id: u64) -> Option<Host> {
        self.nodes.iter().find(|(_, node)| node.id == id).map(|(host, _)| *host)
    }

    /// The name and listeners of a host.
    #[must_use]
    pub fn place(&self, host: Host) -> &Place {
        &self.places[usize::from(host) - 1]
    }

    /// Admin endpoints of all node hosts, by DNS name if available.
    fn upstreams(&self) -> Vec<String> {
        match self.network.dns() {
            Some(_) => (1..=self.plan.node_hosts()).map(|host| format!("http://{}:7500", dns::name(host))).collect(),
            None => endpoints(&self.places, 0),
        }
    }

    /// The advertised peer address of this host's node.
    #[must_use]
    pub fn peer(&self, host: Host) -> &str {
        &self.addresses[&host].peer_proxy
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.node_hosts().into_iter().for_each(|host| self.drop_node(host));
    }
}

fn endpoints(places: &[Place], first: usize) -> Vec<String> {
    let mut all: Vec<String> =
        places.iter().filter(|place| !place.is_edge).map(|place| format!("http://{}", place.admin)).collect();
    let count = all.len();
    all.rotate_left(first % count);
    all
}

/// A client of all nodes that tries node `first` first.
///
/// # Panics
/// Never: host addresses are valid endpoints.
#[must_use]
pub fn client(places: &[Place], first: usize, deadline: Duration) -> Client {
    client_of(&endpoints(places, first), deadline)
}

/// A client of a single node.
#[must_use]
pub fn client_at(place: &Place, deadline: Duration) -> Client {
    client_of(&[format!("http://{}", place.admin)], deadline)
}

fn client_of(endpoints: &[String], deadline: Duration) -> Client {
    let mut options = Options::new(endpoints).expect("addresses of hosts are endpoints");
    options.deadline = deadline;
    options.token = Some(Token::new(TOKEN).expect("it is plain text"));
    Client::new(options, &Platform::system(), Arc::new(TcpNetwork))
}

/// Applies manifests and returns the resulting config version.
///
/// # Errors
/// The manifests are invalid, or the request fails or times out.
pub async fn apply(client: &Client, manifest: String) -> anyhow::Result<u64> {
    let source = tidegate_manifest::Source { name: "workload".to_owned(), text: manifest };
    let parsed = tidegate_manifest::parse(&[source]).map_err(|problems| anyhow::anyhow!("{problems:?}"))?;
    let documents: Vec<_> = parsed.into_iter().map(|located| located.value).collect();
    let written = client.apply(&documents, &client.request_id(), tidegate_client::Run::Commit).await;
    Ok(written.context("cannot apply a manifest")?.config_version)
}
