//! In-process nodes with real files and sockets, and their clients.

#[path = "../../../../tests/harness/ports.rs"]
mod ports;

use std::path::Path;
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use tidegate_model::{Digest, Principal, Role, TokenGrant, TokenTerms, TrustChange};
use tidegate_platform::Platform;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::device::v1 as device;
use tidegate_proto::types::v1 as types;
use tidegate_server::{Config, Fragment, Node};
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint};

pub const DEADLINE: Duration = Duration::from_secs(60);

/// A free port that no outgoing connection will take before the node listens.
pub fn free_port() -> u16 {
    ports::free_address().port()
}

/// Settings of a node on loopback, overridden by the (key, value) pairs in `more`.
pub fn config(node: u64, dir: &Path, peer_port: u16, more: &[(&str, &str)]) -> Config {
    let mut fragment = Fragment::default();
    let data_dir = dir.display().to_string();
    let (node, peer) = (node.to_string(), format!("127.0.0.1:{peer_port}"));
    let own = [
        ("node.id", node.as_str()),
        ("node.data_dir", &data_dir),
        ("listen.device", "127.0.0.1:0"),
        ("listen.admin", "127.0.0.1:0"),
        ("listen.peer", &peer),
        ("products.public", "true"),
        ("limits.drain", "2s"),
    ];
    for (key, value) in own.iter().chain(more) {
        fragment.set_flag(key, *value).unwrap();
    }
    Config::load([fragment]).unwrap().0
}

/// Starts a node, and waits for its fleet state.
pub async fn start(config: Config) -> Node {
    let node = Node::start(config, Platform::system()).await.unwrap();
    tokio::time::timeout(DEADLINE, node.services().events.loaded()).await.expect("the fleet state loads");
    node
}

/// Waits until `done`, or panics with the description of the condition.
pub async fn until(what: &str, mut done: impl FnMut() -> bool) {
    let deadline = Instant::now() + DEADLINE;
    let mut polls = tokio::time::interval(Duration::from_millis(10));
    polls.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    while !done() {
        assert!(Instant::now() < deadline, "{what} did not happen within {DEADLINE:?}");
        polls.tick().await;
    }
}

pub async fn ready(node: &Node) {
    until("readiness", || node.services().replica.is_ready()).await;
}

pub async fn channel(address: std::net::SocketAddr) -> Channel {
    Endpoint::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap()
}

/// Clients of one node's services.
#[derive(Clone)]
pub struct Clients {
    pub channel: Channel,
    pub device: Channel,
}

impl Clients {
    pub async fn to(node: &Node) -> Self {
        Self { channel: channel(node.admin_addr()).await, device: channel(node.device_addr()).await }
    }

    pub async fn apply(
        &self,
        specs: Vec<types::document::Spec>,
        request_id: &str,
    ) -> Result<admin::ApplyResponse, tonic::Status> {
        let documents = specs.into_iter().map(|spec| types::Document { expected_version: None, spec: Some(spec) }).collect();
        let request = admin::ApplyRequest { documents, request_id: request_id.to_owned(), dry_run: false };
        let mut client = admin::apply_service_client::ApplyServiceClient::new(self.channel.clone());
        client.apply(request).await.map(tonic::Response::into_inner)
    }

    pub async fn transition(
        &self,
        release: &str,
        verb: types::transition::Verb,
    ) -> Result<admin::TransitionRolloutStateResponse, tonic::Status> {
        let transition = types::Transition { release: release.to_owned(), verb: Some(verb), ..types::Transition::default() };
        let request = admin::TransitionRolloutStateRequest { transition: Some(transition), request_id: String::new() };
        let mut client = admin::rollout_service_client::RolloutServiceClient::new(self.channel.clone());
        client.transition_rollout_state(request).await.map(tonic::Response::into_inner)
    }

    pub async fn publish(&self, release: &str) {
        self.transition(release, types::transition::Verb::Publish(types::Publish::default())).await.unwrap();
    }

    /// Checks for an update on the device listener.
    pub async fn check(&self, release: &str) -> device::CheckResponse {
        let request = device::CheckRequest {
            product: "os".to_owned(),
            device: Some("d1".to_owned()),
            release: Some(release.to_owned()),
            ..device::CheckRequest::default()
        };
        let mut client = device::device_service_client::DeviceServiceClient::new(self.device.clone());
        client.check(request).await.unwrap().into_inner()
    }

    /// Records install events on the admin listener.
    pub async fn record(&self, events: Vec<device::InstallEvent>) -> Result<admin::RecordInstallEventResponse, tonic::Status> {
        let mut client = admin::device_service_client::DeviceServiceClient::new(self.channel.clone());
        client.record_install_event(admin::RecordInstallEventRequest { events }).await.map(tonic::Response::into_inner)
    }

    /// Reports install events on the device listener.
    pub async fn report(&self, events: Vec<device::InstallEvent>) -> Result<device::RecordInstallEventResponse, tonic::Status> {
        let mut client = device::device_service_client::DeviceServiceClient::new(self.device.clone());
        client.record_install_event(device::RecordInstallEventRequest { events }).await.map(tonic::Response::into_inner)
    }

    pub async fn status(&self) -> admin::GetStatusResponse {
        self.cluster().get_status(admin::GetStatusRequest {}).await.unwrap().into_inner()
    }

    pub fn cluster(&self) -> admin::cluster_service_client::ClusterServiceClient<Channel> {
        admin::cluster_service_client::ClusterServiceClient::new(self.channel.clone())
    }

    pub fn fleet(&self) -> admin::fleet_service_client::FleetServiceClient<Channel> {
        admin::fleet_service_client::FleetServiceClient::new(self.channel.clone())
    }

    pub fn objects(&self) -> admin::apply_service_client::ApplyServiceClient<Channel> {
        admin::apply_service_client::ApplyServiceClient::new(self.channel.clone())
    }
}

/// A product with a cohort and a chain of adopted and draft releases: r0 is adopted, the rest are drafts.
pub fn product(releases: u32) -> Vec<types::document::Spec> {
    let mut specs = vec![
        types::document::Spec::Product(types::Product {
            id: "os".into(),
            version_scheme: types::VersionScheme::Semver.into(),
            allow_unregistered: true,
            default_cohort: Some("stable".into()),
            ..types::Product::default()
        }),
        types::document::Spec::Cohort(types::Cohort {
            id: "stable".into(),
            product: "os".into(),
            default_policy: Some(all_at_once()),
            ..types::Cohort::default()
        }),
    ];
    for number in 0..releases {
        specs.extend(release(number));
    }
    specs
}

fn all_at_once() -> types::DefaultPolicy {
    types::DefaultPolicy { stages: vec![(&tidegate_model::Stage::everybody()).into()], ..types::DefaultPolicy::default() }
}

/// Bundle and release number `number`.
pub fn release(number: u32) -> Vec<types::document::Spec> {
    let version = Some(format!("1.{number}.0"));
    vec![
        types::document::Spec::Bundle(types::Bundle {
            id: format!("b{number}"),
            product: "os".into(),
            version: version.clone(),
            ..types::Bundle::default()
        }),
        types::document::Spec::Release(types::ReleaseSpec {
            id: format!("r{number}"),
            product: "os".into(),
            cohort: "stable".into(),
            bundle: format!("b{number}"),
            version,
            adopt: number == 0,
            ..types::ReleaseSpec::default()
        }),
    ]
}

/// A policy with one stage for all devices, which pauses if `gate` fails.
pub fn gated_policy(release: &str, gate: types::Gate) -> types::document::Spec {
    let stage = types::Stage {
        name: "all".to_owned(),
        selector: Some(types::Selector::default()),
        exposure: Some(types::Exposure { kind: Some(types::exposure::Kind::All(types::Unit {})) }),
        domains: None,
        gate: Some(gate),
    };
    types::document::Spec::Policy(types::Policy {
        release: release.to_owned(),
        trigger: Some(types::Trigger { kind: Some(types::trigger::Kind::Now(types::Unit {})) }),
        stages: vec![stage],
        on_gate_fail: types::OnGateFail::Pause.into(),
        ..types::Policy::default()
    })
}

/// Nodes that form one cluster.
pub struct Cluster {
    pub nodes: Vec<Node>,
    pub clients: Vec<Clients>,
    _dirs: Vec<tempfile::TempDir>,
}

impl Cluster {
    pub async fn start(count: u64, more: &[(&str, &str)]) -> Self {
        let dirs: Vec<_> = (0..count).map(|_| tempfile::tempdir().unwrap()).collect();
        let ports: Vec<u16> = (0..count).map(|_| free_port()).collect();
        let peers: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let peers = peers.join(",");
        let mut nodes = Vec::new();
        for ((id, dir), port) in (1..).zip(&dirs).zip(&ports) {
            let more = [&[("cluster.bootstrap", peers.as_str())], more].concat();
            nodes.push(start(config(id, dir.path(), *port, &more)).await);
        }
        let mut clients = Vec::new();
        for node in &nodes {
            ready(node).await;
            // Until then, the node withholds gated rollouts.
            until("the fleet state", || node.services().events.is_loaded()).await;
            clients.push(Clients::to(node).await);
        }
        Self { nodes, clients, _dirs: dirs }
    }

    /// Sends a change with the token whose secret is `NAME-secret`.
    pub async fn change_trust(&self, name: &str, change: TrustChange) -> Result<(), String> {
        let admin = &self.nodes[0].services().admin;
        let caller = admin.authenticate(Some(format!("Bearer {name}-secret").as_bytes())).unwrap();
        let result = admin
            .change_trust(&caller, admin::ChangeTrustRequest { change: Some((&change).into()), request_id: String::new() })
            .await;
        self.nodes[0].services().replica.read_linearizable().await.unwrap();
        result.map(drop).map_err(|error| error.to_string())
    }

    /// Creates such a token. The first must be `root`.
    pub async fn grant(&self, name: &str, role: Role, terms: TokenTerms) {
        let hash = Some(Digest(Sha256::digest(format!("{name}-secret")).into()));
        self.change_trust("root", TrustChange::Token(TokenGrant { name: Principal::new(name).unwrap(), hash, role, terms }))
            .await
            .unwrap();
    }

    pub async fn leader(&self) -> usize {
        let mut leader = None;
        until("a leader", || {
            leader = self.nodes.iter().position(|node| node.services().replica.consensus.leadership().borrow().is_local);
            leader.is_some()
        })
        .await;
        leader.unwrap()
    }

    pub async fn stop(self) {
        drop(self.clients);
        for node in self.nodes {
            node.shutdown().await;
        }
    }
}
