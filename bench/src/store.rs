//! Replicated state side by side with etcd: compare-and-set writes, linearizable reads and local reads.
//!
//! Both are three processes on loopback with their data on one disk and their own defaults, which are the same promise: a
//! write is durable on a majority before its answer. Every client has a connection of its own to the leader.

use anyhow::Context as _;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::load::device_document;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::types::v1 as types;
use tidegate_proto::types::v1::{document, object_ref};
use tokio::sync::Mutex;

use crate::http2::{Connection, Method};
use crate::peers::etcd::{Etcd, Member};
use crate::processors::Processors;
use crate::slices::{Client, Compared, Plan, Slice, in_turn, turn};

/// Clients at once, and the ratio of writes that is to be reached.
const WRITES: [(usize, f64); 4] = [(1, 1.2), (16, 1.5), (64, 1.5), (256, 1.5)];
/// Clients of the reads.
const READERS: usize = 16;
const LINEARIZABLE_BAR: f64 = 1.5;
const LOCAL_BAR: f64 = 3.0;
/// Size of a value in etcd: what a device record of ours has.
const VALUE_BYTES: usize = 96;

/// One client of ours, with the record that it writes.
pub struct Ours {
    connection: Connection,
    apply: Method,
    get: Method,
    device: types::Device,
    version: u64,
    /// Tells the requests of this client apart from all others.
    seed: u64,
}

/// One client of etcd, with the key that it writes.
struct Theirs {
    member: Member,
    key: Vec<u8>,
    version: i64,
}

impl Ours {
    /// A client of this node, with a record of this name that nobody else writes.
    pub async fn new(address: &str, name: &str, seed: u64) -> anyhow::Result<Self> {
        let Some(tidegate_model::Spec::Device(device)) = device_document(name).pop().map(|document| document.spec) else {
            anyhow::bail!("a device's document")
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

    /// Changes the record if it has the version that this client gave it.
    pub async fn write(&mut self) -> anyhow::Result<()> {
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
        let answer: admin::GetObjectResponse = self.connection.call(&self.get, &request).await?;
        anyhow::ensure!(answer.object.is_some(), "the record is missing");
        Ok(())
    }
}

impl Theirs {
    async fn write(&mut self) -> anyhow::Result<()> {
        self.member.put_if(&self.key, self.version, &[b'v'; VALUE_BYTES]).await?;
        self.version += 1;
        Ok(())
    }

    async fn read(&mut self, local: bool) -> anyhow::Result<()> {
        anyhow::ensure!(self.member.get(&self.key, local).await? == 1, "the key is missing");
        Ok(())
    }
}

impl Client for Ours {
    async fn connect(&mut self) -> anyhow::Result<()> {
        self.connection.renew().await
    }
}

impl Client for Theirs {
    async fn connect(&mut self) -> anyhow::Result<()> {
        self.member.connection().renew().await
    }
}

/// Clients of both clusters.
struct Sides {
    ours: Vec<Ours>,
    theirs: Vec<Theirs>,
}

/// Writes at 1 to 256 clients, on a quiet machine, an awake one and a noisy one, and reads of both kinds; and what the machine
/// does not allow.
pub async fn compare(plan: Plan, cluster: &Cluster, etcd: &Etcd) -> anyhow::Result<(Vec<Compared>, Vec<String>)> {
    let mut sides = Sides::connect(cluster, etcd, WRITES.iter().map(|(clients, _)| *clients).max().unwrap_or(1)).await?;
    let (mut compared, mut missing) = (Vec::new(), Vec::new());
    for processors in Processors::ALL {
        let _held = match processors.hold() {
            Ok(held) => held,
            Err(error) => {
                missing.push(format!("writes, {}: {error:#}", processors.name()));
                continue;
            }
        };
        for (clients, bar) in WRITES {
            let what = format!("compare-and-set writes, {clients} clients, {}", processors.name());
            if plan.wants(&what) {
                compared.push(sides.writes(what, plan, clients, bar).await?);
            }
        }
    }
    for (consistency, local, bar) in
        [(admin::Consistency::Linearizable, false, LINEARIZABLE_BAR), (admin::Consistency::Local, true, LOCAL_BAR)]
    {
        let what = format!("{} reads, {READERS} clients", if local { "local" } else { "linearizable" });
        if plan.wants(&what) {
            compared.push(sides.reads(what, plan, consistency, local, bar).await?);
        }
    }
    Ok((compared, missing))
}

impl Sides {
    async fn connect(cluster: &Cluster, etcd: &Etcd, clients: usize) -> anyhow::Result<Self> {
        let ours_at = &cluster.nodes[cluster.leader().await].addresses.admin;
        let theirs_at = etcd.leader().await?;
        let mut sides = Self { ours: Vec::new(), theirs: Vec::new() };
        for number in 0..clients {
            let name = format!("bench-{number}");
            let mut ours = Ours::new(ours_at, &name, number as u64).await?;
            ours.write().await?;
            sides.ours.push(ours);
            let mut theirs = Theirs { member: Member::connect(&theirs_at).await?, key: name.into_bytes(), version: 0 };
            theirs.write().await?;
            sides.theirs.push(theirs);
        }
        Ok(sides)
    }

    async fn writes(&mut self, what: String, plan: Plan, clients: usize, bar: f64) -> anyhow::Result<Compared> {
        let pairs = self.in_turn(plan, clients, async |client| client.write().await, async |client| client.write().await).await?;
        Ok(Compared { what, peer: "etcd".to_owned(), pairs, bar: Some(bar) })
    }

    async fn reads(
        &mut self,
        what: String,
        plan: Plan,
        consistency: admin::Consistency,
        local: bool,
        bar: f64,
    ) -> anyhow::Result<Compared> {
        let ours = async move |client: &mut Ours| client.read(consistency).await;
        let pairs = self.in_turn(plan, READERS, ours, async move |client| client.read(local).await).await?;
        Ok(Compared { what, peer: "etcd".to_owned(), pairs, bar: Some(bar) })
    }

    /// Slices of both sides in turn, with the first `clients` of each.
    async fn in_turn(
        &mut self,
        plan: Plan,
        clients: usize,
        ours: impl AsyncFn(&mut Ours) -> anyhow::Result<()> + Clone + Send + 'static,
        theirs: impl AsyncFn(&mut Theirs) -> anyhow::Result<()> + Clone + Send + 'static,
    ) -> anyhow::Result<Vec<(Slice, Slice)>> {
        let (our_rest, their_rest) = (self.ours.split_off(clients), self.theirs.split_off(clients));
        let our_turns = Mutex::new(std::mem::take(&mut self.ours));
        let their_turns = Mutex::new(std::mem::take(&mut self.theirs));
        let pairs = in_turn(plan, || turn(&our_turns, plan, ours.clone()), || turn(&their_turns, plan, theirs.clone())).await?;
        self.ours = our_turns.into_inner().into_iter().chain(our_rest).collect();
        self.theirs = their_turns.into_inner().into_iter().chain(their_rest).collect();
        Ok(pairs)
    }
}
