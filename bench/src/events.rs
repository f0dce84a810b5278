//! Throughput of install events, compared with NATS JetStream with three replicas that fsync each message. Both systems
//! deduplicate by id, and make an event durable on a majority before they acknowledge it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use prost::Message as _;
use serde_json::json;
use tidegate_client::device::v1::{InstallEvent, InstallEventKind};
use tidegate_client::{Client as TidegateClient, Options};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet::NEW;
use tidegate_platform::{Platform, TcpNetwork};
use tokio::sync::Mutex;

use crate::baseline::Clusters;
use crate::comparison::{Comparison, Peer};
use crate::http1;
use crate::peers::nats::{Nats, Publisher};
use crate::slices::{Client, Plan, Slice, alternate, retry, run_slice};

/// Events per batch, and concurrent clients.
const BATCHES: [(usize, usize); 3] = [(1, 64), (100, 8), (1_000, 4)];
/// The server's limit of events per request.
const REQUEST_EVENTS_MAX: usize = 500;
const NATS_SINGLE: Peer = Peer::Other { name: "NATS JetStream", target: Some(1.0) };
const NATS_BATCHED: Peer = Peer::Other { name: "NATS JetStream", target: Some(1.5) };

/// Compares each batch size with NATS. A row counts batches, which gives the same ratio as counting events.
pub async fn compare(plan: Plan, cluster: &Cluster, nats: &Nats) -> anyhow::Result<Vec<Comparison>> {
    let mut rows = Vec::new();
    for (what, batch, clients) in selected_rows(plan) {
        let ours = Senders::tidegate(cluster, batch, clients).await?;
        let theirs = Senders::nats(nats, batch, clients);
        let peer = if batch == 1 { NATS_SINGLE } else { NATS_BATCHED };
        rows.push(Comparison::throughput(what, peer, alternate(plan, || ours.run(plan), || theirs.run(plan)).await?));
    }
    Ok(rows)
}

/// Compares each batch size with the baseline.
pub async fn compare_builds(plan: Plan, clusters: &Clusters) -> anyhow::Result<Vec<Comparison>> {
    wait_ready(&clusters.ours).await.context("this build")?;
    wait_ready(&clusters.baseline).await.context("baseline")?;
    let mut rows = Vec::new();
    for (what, batch, clients) in selected_rows(plan) {
        let ours = Senders::tidegate(&clusters.ours, batch, clients).await?;
        let theirs = Senders::tidegate(&clusters.baseline, batch, clients).await?;
        rows.push(Comparison::throughput(what, Peer::Baseline, alternate(plan, || ours.run(plan), || theirs.run(plan)).await?));
    }
    Ok(rows)
}

/// Waits until every node accepts events. A node is ready before the event log has a leader.
pub async fn wait_ready(cluster: &Cluster) -> anyhow::Result<()> {
    for node in &cluster.nodes {
        let report = async || Device::new(&node.addresses.device, format!("warm-up-{}", node.id)).await?.report().await;
        retry(report).await.with_context(|| format!("node {} accepts no events", node.id))?;
    }
    Ok(())
}

/// Name, batch size and number of clients of each row to measure.
fn selected_rows(plan: Plan) -> impl Iterator<Item = (String, usize, usize)> {
    let row = |(batch, clients)| (format!("batches of {batch} install events, {clients} clients"), batch, clients);
    BATCHES.into_iter().map(row).filter(move |(what, ..)| plan.wants(what))
}

/// The clients of one side of a row. Those that send batches come with the batch size.
enum Senders {
    Devices(Mutex<Vec<Device>>),
    Gateways(Mutex<Vec<Gateway>>, usize),
    Nats(Mutex<Vec<NatsClient>>, usize),
}

impl Senders {
    async fn tidegate(cluster: &Cluster, batch: usize, clients: usize) -> anyhow::Result<Self> {
        if batch == 1 {
            return Ok(Self::Devices(Mutex::new(Device::several(cluster, clients, "single").await?)));
        }
        let addresses: Vec<String> = cluster.nodes.iter().map(|node| node.addresses.device.clone()).collect();
        let gateways = (0..clients).map(|number| Gateway {
            addresses: addresses.clone(),
            next_node: number,
            client: None,
            generator: Generator::new(format!("o{batch}-{number}")),
        });
        Ok(Self::Gateways(Mutex::new(gateways.collect()), batch))
    }

    fn nats(nats: &Nats, batch: usize, clients: usize) -> Self {
        let clients = (0..clients).map(|number| NatsClient {
            publisher: Publisher::new(&nats.addresses[number % nats.addresses.len()]),
            generator: Generator::new(format!("t{batch}-{number}")),
        });
        Self::Nats(Mutex::new(clients.collect()), batch)
    }

    async fn run(&self, plan: Plan) -> anyhow::Result<Slice> {
        match *self {
            Self::Devices(ref devices) => run_slice(devices, plan, async |device: &mut Device| device.report().await).await,
            Self::Gateways(ref gateways, batch) => {
                run_slice(gateways, plan, async move |gateway: &mut Gateway| gateway.send(batch).await).await
            }
            Self::Nats(ref clients, batch) => {
                run_slice(clients, plan, async move |client: &mut NatsClient| client.send(batch).await).await
            }
        }
    }
}

/// Generates events with unique ids.
struct Generator {
    name: String,
    sent: u64,
}

impl Generator {
    fn new(name: String) -> Self {
        Self { name, sent: 0 }
    }

    fn next(&mut self, count: usize) -> Vec<InstallEvent> {
        let mut event = || {
            self.sent += 1;
            InstallEvent {
                event_id: format!("{}-{}", self.name, self.sent),
                product: "app".to_owned(),
                device: format!("device-{}-{}", self.name, self.sent % 1_000),
                release: Some(NEW.to_owned()),
                kind: InstallEventKind::Installing.into(),
                ..InstallEvent::default()
            }
        };
        (0..count).map(|_| event()).collect()
    }
}

/// Sends single events over HTTP/1.1.
pub struct Device {
    connection: http1::Connection,
    generator: Generator,
}

impl Device {
    /// Spreads `count` devices over the nodes. `name` must be unique in the cluster, or the events are duplicates.
    pub async fn several(cluster: &Cluster, count: usize, name: &str) -> anyhow::Result<Vec<Self>> {
        let mut devices = Vec::new();
        for number in 0..count {
            let address = &cluster.nodes[number % cluster.nodes.len()].addresses.device;
            devices.push(Self::new(address, format!("{name}-{number}")).await?);
        }
        Ok(devices)
    }

    /// Reports one event and waits for the acknowledgement.
    pub async fn report(&mut self) -> anyhow::Result<()> {
        let event = self.generator.next(1).remove(0);
        let event = json!({
            "event_id": event.event_id, "product": event.product, "device": event.device, "release": event.release,
            "kind": "installing",
        });
        self.connection.send(&http1::post("/v1/events", &json!({ "events": [event] }).to_string())).await
    }

    async fn new(address: &str, name: String) -> anyhow::Result<Self> {
        let connection = http1::Connection::open(address, Arc::new([]), 0).await?;
        Ok(Self { connection, generator: Generator::new(name) })
    }
}

impl Client for Device {
    async fn connect(&mut self) -> anyhow::Result<()> {
        self.connection.connect().await
    }
}

/// Sends batches over gRPC.
struct Gateway {
    addresses: Vec<String>,
    next_node: usize,
    client: Option<TidegateClient>,
    generator: Generator,
}

impl Gateway {
    async fn send(&mut self, batch: usize) -> anyhow::Result<()> {
        let client = self.client.as_ref().context("not connected")?;
        for part in self.generator.next(batch).chunks(REQUEST_EVENTS_MAX) {
            client.report_as_device(part.to_vec()).await?;
        }
        Ok(())
    }
}

impl Client for Gateway {
    /// Moves to the next node for each slice. A few clients do not spread evenly, so a fixed node would make the result
    /// depend on which node leads.
    async fn connect(&mut self) -> anyhow::Result<()> {
        let address = &self.addresses[self.next_node % self.addresses.len()];
        self.next_node += 1;
        let mut options = Options::new(&[format!("http://{address}")])?;
        options.deadline = Duration::from_secs(30);
        self.client = Some(TidegateClient::new(options, &Platform::system(), Arc::new(TcpNetwork)));
        Ok(())
    }
}

struct NatsClient {
    publisher: Publisher,
    generator: Generator,
}

impl NatsClient {
    async fn send(&mut self, batch: usize) -> anyhow::Result<()> {
        let events = self.generator.next(batch).into_iter();
        self.publisher.publish(events.map(|event| (event.event_id.clone(), event.encode_to_vec())).collect()).await
    }
}

impl Client for NatsClient {
    async fn connect(&mut self) -> anyhow::Result<()> {
        self.publisher.connect().await
    }
}
