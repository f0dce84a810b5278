//! Compare-and-set writes, linearizable reads and local reads, compared with etcd.
//!
//! Both clusters are three processes on loopback, with their data on one disk and default settings. Both make a write durable on
//! a majority before they acknowledge it. Every client has its own connection to the leader.

use anyhow::Context as _;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::load::device_document;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::types::v1 as types;
use tidegate_proto::types::v1::{document, object_ref};
use tokio::sync::Mutex;

use crate::baseline::Clusters;
use crate::comparison::{Comparison, Peer};
use crate::cpu_state::CpuState;
use crate::http2::{Connection, Method};
use crate::peers::etcd::{Etcd, Member};
use crate::slices::{Client, Plan, Slice, alternate, run_slice};

const CLIENTS_MAX: usize = 256;
/// Concurrent writers, and the target ratio to etcd.
const WRITES: [(usize, f64); 4] = [(1, 1.2), (16, 1.5), (64, 1.5), (CLIENTS_MAX, 1.5)];
/// Name, consistency, and the target ratio to etcd.
const READS: [(&str, admin::Consistency, f64); 2] =
    [("linearizable", admin::Consistency::Linearizable, 1.5), ("local", admin::Consistency::Local, 3.0)];
const READERS: usize = 16;
/// Size of an etcd value: that of a device record.
const VALUE_BYTES: usize = 96;

/// A client that owns one record.
pub trait StoreClient: Client {
    /// Updates the record with compare-and-set on the revision of this client's last write.
    async fn write(&mut self) -> anyhow::Result<()>;

    /// Reads the record.
    async fn read(&mut self, consistency: admin::Consistency) -> anyhow::Result<()>;
}

/// A Tidegate client whose record is a device.
pub struct TidegateClient {
    connection: Connection,
    apply: Method,
    get: Method,
    device: types::Device,
    version: u64,
    /// Makes the request ids of this client unique.
    seed: u64,
}

struct EtcdClient {
    member: Member,
    key: Vec<u8>,
    version: i64,
}

/// Compares with etcd. CPU states that this machine does not allow are added to `skipped`.
pub async fn compare(plan: Plan, cluster: &Cluster, etcd: &Etcd, skipped: &mut Vec<String>) -> anyhow::Result<Vec<Comparison>> {
    let sides = Sides { ours: tidegate_clients(cluster).await?, theirs: etcd_clients(etcd).await? };
    sides.measure(plan, |target| Peer::Other { name: "etcd", target: Some(target) }, skipped).await
}

/// Compares with the baseline.
pub async fn compare_builds(plan: Plan, clusters: &Clusters, skipped: &mut Vec<String>) -> anyhow::Result<Vec<Comparison>> {
    let sides = Sides { ours: tidegate_clients(&clusters.ours).await?, theirs: tidegate_clients(&clusters.baseline).await? };
    sides.measure(plan, |_| Peer::Baseline, skipped).await
}

async fn tidegate_clients(cluster: &Cluster) -> anyhow::Result<Vec<TidegateClient>> {
    let leader = &cluster.nodes[cluster.leader().await].addresses.admin;
    let mut clients = Vec::new();
    for number in 0..CLIENTS_MAX {
        let mut client = TidegateClient::new(leader, &format!("bench-{number}"), number as u64).await?;
        client.write().await?;
        clients.push(client);
    }
    Ok(clients)
}

async fn etcd_clients(etcd: &Etcd) -> anyhow::Result<Vec<EtcdClient>> {
    let leader = etcd.leader().await?;
    let mut clients = Vec::new();
    for number in 0..CLIENTS_MAX {
        let key = format!("bench-{number}").into_bytes();
        let mut client = EtcdClient { member: Member::connect(&leader).await?, key, version: 0 };
        client.write().await?;
        clients.push(client);
    }
    Ok(clients)
}

/// The clients of both clusters.
struct Sides<T> {
    ours: Vec<TidegateClient>,
    theirs: Vec<T>,
}

impl<T: StoreClient> Sides<T> {
    /// Measures writes in each CPU state, then reads. `peer` receives the row's target ratio to etcd.
    async fn measure(mut self, plan: Plan, peer: fn(f64) -> Peer, skipped: &mut Vec<String>) -> anyhow::Result<Vec<Comparison>> {
        let mut rows = Vec::new();
        for cpu_state in CpuState::ALL {
            let _guard = match cpu_state.enter() {
                Ok(guard) => guard,
                Err(error) => {
                    skipped.push(format!("writes, {}: {error:#}", cpu_state.name()));
                    continue;
                }
            };
            for (clients, target) in WRITES {
                let what = format!("compare-and-set writes, {clients} clients, {}", cpu_state.name());
                if plan.wants(&what) {
                    let ours = async |client: &mut TidegateClient| client.write().await;
                    let pairs = self.alternate(plan, clients, ours, async |client: &mut T| client.write().await).await?;
                    rows.push(Comparison::throughput(what, peer(target), pairs));
                }
            }
        }
        for (name, consistency, target) in READS {
            let what = format!("{name} reads, {READERS} clients");
            if plan.wants(&what) {
                let ours = async move |client: &mut TidegateClient| client.read(consistency).await;
                let pairs =
                    self.alternate(plan, READERS, ours, async move |client: &mut T| client.read(consistency).await).await?;
                rows.push(Comparison::throughput(what, peer(target), pairs));
            }
        }
        Ok(rows)
    }

    /// Runs alternating slices with the first `clients` of each side.
    async fn alternate(
        &mut self,
        plan: Plan,
        clients: usize,
        ours: impl AsyncFn(&mut TidegateClient) -> anyhow::Result<()> + Clone + Send + 'static,
        theirs: impl AsyncFn(&mut T) -> anyhow::Result<()> + Clone + Send + 'static,
    ) -> anyhow::Result<Vec<(Slice, Slice)>> {
        let (our_rest, their_rest) = (self.ours.split_off(clients), self.theirs.split_off(clients));
        let our_active = Mutex::new(std::mem::take(&mut self.ours));
        let their_active = Mutex::new(std::mem::take(&mut self.theirs));
        let pairs =
            alternate(plan, || run_slice(&our_active, plan, ours.clone()), || run_slice(&their_active, plan, theirs.clone()))
                .await?;
        self.ours = our_active.into_inner().into_iter().chain(our_rest).collect();
        self.theirs = their_active.into_inner().into_iter().chain(their_rest).collect();
        Ok(pairs)
    }
}

impl TidegateClient {
    /// Connects to a node. No other client may write the device `name`.
    pub async fn new(address: &str, name: &str, seed: u64) -> anyhow::Result<Self> {
        let Some(tidegate_model::Spec::Device(device)) = device_document(name).pop().map(|document| document.spec) else {
            anyhow::bail!("expected a device document")
        };
        Ok(Self {
            connection: Connection::open(address).await?,
            apply: Method::new("/tidegate.admin.v1.ApplyService/Apply"),
            get: Method::new("/tidegate.admin.v1.ApplyService/GetObject"),
            device: types::Device::from(&device),
            version: 0,
            seed,
        })
    }
}

impl StoreClient for TidegateClient {
    async fn write(&mut self) -> anyhow::Result<()> {
        self.device.attributes.insert("channel".to_owned(), format!("{:0>32}", self.version));
        let spec = Some(document::Spec::Device(self.device.clone()));
        let request = admin::ApplyRequest {
            documents: vec![types::Document { expected_version: Some(self.version), spec }],
            request_id: format!("c{:016x}{:016x}", self.seed, self.version),
            dry_run: false,
        };
        let written: admin::ApplyResponse = self.connection.call(&self.apply, &request).await?;
        self.version = written.objects.first().context("the write returned no revision")?.version;
        Ok(())
    }

    async fn read(&mut self, consistency: admin::Consistency) -> anyhow::Result<()> {
        let name = types::ScopedId { product: self.device.product.clone(), id: self.device.key.clone() };
        let object = Some(types::ObjectRef { kind: Some(object_ref::Kind::Device(name)) });
        let request = admin::GetObjectRequest { object, consistency: consistency.into() };
        let response: admin::GetObjectResponse = self.connection.call(&self.get, &request).await?;
        anyhow::ensure!(response.object.is_some(), "the record is missing");
        Ok(())
    }
}

impl StoreClient for EtcdClient {
    async fn write(&mut self) -> anyhow::Result<()> {
        self.member.put_if(&self.key, self.version, &[b'v'; VALUE_BYTES]).await?;
        self.version += 1;
        Ok(())
    }

    async fn read(&mut self, consistency: admin::Consistency) -> anyhow::Result<()> {
        let is_local = consistency == admin::Consistency::Local;
        anyhow::ensure!(self.member.get(&self.key, is_local).await? == 1, "the key is missing");
        Ok(())
    }
}

impl Client for TidegateClient {
    async fn connect(&mut self) -> anyhow::Result<()> {
        self.connection.reconnect().await
    }
}

impl Client for EtcdClient {
    async fn connect(&mut self) -> anyhow::Result<()> {
        self.member.connection().reconnect().await
    }
}
