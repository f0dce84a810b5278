//! Background load: checks and writes at a steady rate, with every result recorded for later assertions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::edge::Edge;
use crate::http::Device;
use crate::wait;
use tidegate_client::{Client, Consistency, Run};
use tidegate_manifest::Source;
use tidegate_model::{Document, ObjectKind};
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

use crate::fleet;

/// Interval between the checks of one client.
const CHECK_INTERVAL: Duration = Duration::from_millis(15);
/// Interval between writes.
const WRITE_INTERVAL: Duration = Duration::from_millis(50);
/// Covers two attempts, because one may hang at a node that is stopping.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// Most outstanding checks per listener. Beyond it, none is sent.
const CHECKS_IN_FLIGHT_MAX: usize = 64;
/// Attempts per check.
const TRIES_MAX: usize = 2;

/// One check, as the client observed it.
pub struct Seen {
    /// Index of the node that was tried first.
    pub node: usize,
    /// When it was sent.
    pub sent: Instant,
    /// Latency, including retries.
    pub took: Duration,
    /// Reason and target, or why there is no decision.
    pub result: Result<String, String>,
    /// The number of attempts.
    pub tries: usize,
}

/// How checks are routed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Routing {
    /// One client per node, which sees every failure.
    EachNode,
    /// Like a load balancer: round robin, with one retry if a node is down or not ready.
    WithOneRetry,
}

/// Names of acknowledged writes, and when.
type Acknowledged = Arc<Mutex<Vec<(String, Instant)>>>;

/// Running load.
pub struct Load {
    stop: watch::Sender<bool>,
    checkers: JoinSet<Vec<Seen>>,
    writers: JoinSet<Vec<String>>,
    acknowledged: Acknowledged,
}

/// The results of a load.
pub struct Outcome {
    /// Every check.
    pub seen: Vec<Seen>,
    /// Names of the registered devices whose write was acknowledged, and when.
    pub acknowledged: Vec<(String, Instant)>,
    /// Client errors of the failed writes.
    pub refused: Vec<String>,
}

/// The index of the edge in [`Seen::node`].
pub const EDGE: usize = 3;

impl Load {
    /// Puts load on the first three nodes.
    pub fn start(cluster: &Cluster, routing: Routing) -> Self {
        let mut load = Self::idle();
        for node in 0..3 {
            match routing {
                Routing::EachNode => load.spawn_checks(node, &cluster.nodes[node].addresses.device),
                Routing::WithOneRetry => {
                    let devices = (0..3).map(|step| (node + step) % 3).map(|at| (at, cluster.device(at))).collect();
                    load.checkers.spawn(check_round_robin(devices, load.stop.subscribe()));
                }
            }
        }
        load.write(cluster, &[0, 1, 2], "w");
        load
    }

    /// Sends checks to the first three nodes and the edge. One writer uses the `healthy` nodes, and another prefers the
    /// `affected` ones.
    pub fn around(cluster: &Cluster, edge: &Edge, healthy: &[usize], affected: &[usize]) -> Self {
        let mut load = Self::idle();
        for node in 0..3 {
            load.spawn_checks(node, &cluster.nodes[node].addresses.device);
        }
        load.spawn_checks(EDGE, &edge.device);
        load.write(cluster, if healthy.is_empty() { affected } else { healthy }, "w");
        load.write(cluster, &[affected, healthy].concat(), "a");
        load
    }

    fn idle() -> Self {
        let (stop, _) = watch::channel(false);
        Self { stop, checkers: JoinSet::new(), writers: JoinSet::new(), acknowledged: Acknowledged::default() }
    }

    fn spawn_checks(&mut self, place: usize, address: &str) {
        self.checkers.spawn(check_open_loop(place, address.to_owned(), self.stop.subscribe()));
    }

    /// Writes through these nodes, in order of preference, with unique device names.
    fn write(&mut self, cluster: &Cluster, nodes: &[usize], prefix: &str) {
        static RUNS: AtomicU32 = AtomicU32::new(0);
        let prefix = format!("{prefix}{}", RUNS.fetch_add(1, Ordering::Relaxed));
        let client = fleet::client(cluster, nodes, WRITE_TIMEOUT);
        self.writers.spawn(write(client, prefix, Arc::clone(&self.acknowledged), self.stop.subscribe()));
    }

    /// Waits until `count` writes were acknowledged after `since`.
    pub async fn written(&self, since: Instant, count: usize) {
        wait::until(&format!("{count} writes are acknowledged"), Duration::from_secs(30), || async {
            (self.acknowledged.lock().await.iter().filter(|(_, at)| *at > since).count() >= count).then_some(())
        })
        .await;
    }

    /// Stops the load and returns its results.
    pub async fn stop(self) -> Outcome {
        self.stop.send_replace(true);
        let seen = self.checkers.join_all().await.into_iter().flatten().collect();
        let refused = self.writers.join_all().await.into_iter().flatten().collect();
        let acknowledged = self.acknowledged.lock().await.clone();
        Outcome { seen, acknowledged, refused }
    }
}

/// Sends checks to one listener in an open loop, so that a hanging request hides no other failure.
async fn check_open_loop(place: usize, address: String, stop: watch::Receiver<bool>) -> Vec<Seen> {
    let idle = Arc::new(std::sync::Mutex::new(Vec::<Device>::new()));
    let (mut seen, mut running) = (Vec::new(), JoinSet::new());
    let mut ticks = tokio::time::interval(CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for number in 0.. {
        ticks.tick().await;
        if *stop.borrow() {
            break;
        }
        while let Some(done) = running.try_join_next() {
            seen.push(done.expect("a check does not panic"));
        }
        if running.len() >= CHECKS_IN_FLIGHT_MAX {
            continue;
        }
        let (idle, address) = (Arc::clone(&idle), address.clone());
        running.spawn(async move {
            let kept = idle.lock().expect("no panic under this lock").pop();
            let mut device = kept.unwrap_or_else(|| Device::new(address));
            let sent = Instant::now();
            let result = check(&mut device, &fleet::request(&format!("dev-{number}"))).await;
            idle.lock().expect("no panic under this lock").push(device);
            Seen { node: place, sent, took: sent.elapsed(), result, tries: 1 }
        });
    }
    seen.extend(running.join_all().await);
    seen
}

/// Sends checks round robin until stopped, and retries each once on the next node.
async fn check_round_robin(mut devices: Vec<(usize, Device)>, stop: watch::Receiver<bool>) -> Vec<Seen> {
    let mut seen = Vec::new();
    let mut ticks = tokio::time::interval(CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    for number in 0.. {
        ticks.tick().await;
        if *stop.borrow() {
            break;
        }
        let request = fleet::request(&format!("dev-{number}"));
        let (sent, node) = (Instant::now(), devices[0].0);
        let (mut result, mut tries) = (Err("no request was sent".to_owned()), 0);
        while needs_retry(&result) && tries < TRIES_MAX {
            tries += 1;
            result = check(&mut devices[0].1, &request).await;
            devices.rotate_left(1);
        }
        seen.push(Seen { node, sent, took: sent.elapsed(), result, tries });
    }
    seen
}

/// Whether a load balancer would retry: there is no response, or the node is stale.
fn needs_retry(result: &Result<String, String>) -> bool {
    result.as_ref().map_or(true, |result| result.starts_with("SNAPSHOT_STALE"))
}

async fn check(device: &mut Device, request: &serde_json::Value) -> Result<String, String> {
    match device.check(request, CHECK_TIMEOUT).await {
        Ok(response) if response.status == 200 => {
            let target = response.body["target_release"].as_str().unwrap_or("nothing");
            Ok(format!("{} {target}", response.body["reason"].as_str().unwrap_or("no reason")))
        }
        Ok(response) => Err(format!("HTTP {}: {}", response.status, response.body)),
        Err(error) => Err(format!("{error:#}")),
    }
}

/// The document of a registered device.
pub fn device_document(name: &str) -> Vec<Document> {
    let text = format!("{{kind: device, id: {name}, product: app}}");
    let source = Source { name: "test".to_owned(), text };
    tidegate_manifest::parse(&[source]).expect("a device manifest").into_iter().map(|located| located.value).collect()
}

/// Writes at a steady rate, records the acknowledged writes, and returns the errors of the others.
async fn write(client: Client, prefix: String, acknowledged: Acknowledged, stop: watch::Receiver<bool>) -> Vec<String> {
    let mut running = JoinSet::new();
    let mut ticks = tokio::time::interval(WRITE_INTERVAL);
    for number in 0.. {
        ticks.tick().await;
        if *stop.borrow() {
            break;
        }
        let (client, acknowledged) = (client.clone(), Arc::clone(&acknowledged));
        let name = format!("{prefix}-{number}");
        running.spawn(async move {
            match client.apply(&device_document(&name), &client.request_id(), Run::Commit).await {
                Ok(_) => acknowledged.lock().await.push((name, Instant::now())),
                Err(error) => return Some(format!("{name}: {error}")),
            }
            None
        });
    }
    running.join_all().await.into_iter().flatten().collect()
}

/// Asserts that every check was offered the new release.
///
/// # Panics
/// If one was not.
pub fn assert_all_offered(seen: &[Seen]) {
    let others: Vec<_> = seen.iter().filter(|one| one.result.as_deref() != Ok("OFFER_LATEST r1")).collect();
    let details: Vec<_> = others.iter().map(|one| (one.node, one.tries, one.took, &one.result)).collect();
    assert!(details.is_empty(), "of {} checks these got no offer (first node, tries, time, answer): {details:?}", seen.len());
}

/// Asserts that each of these nodes has every acknowledged write.
///
/// # Panics
/// When one is not.
pub async fn assert_no_write_lost(cluster: &Cluster, nodes: &[usize], acknowledged: &[(String, Instant)]) {
    for &node in nodes {
        let lost = lost_writes(cluster, node, acknowledged).await;
        assert!(lost.is_empty(), "node index {node} lacks acknowledged writes: {lost:?}");
    }
}

/// The acknowledged writes that this node still lacks after time to catch up.
pub async fn lost_writes(cluster: &Cluster, node: usize, acknowledged: &[(String, Instant)]) -> Vec<String> {
    let client = fleet::client(cluster, &[node], Duration::from_secs(5));
    let lost = Mutex::new(Vec::new());
    wait::within(Duration::from_secs(20), || async {
        let listed = client.list(ObjectKind::Device, None, Consistency::Local).await.map(|listed| listed.value);
        let ids: BTreeSet<String> = listed.unwrap_or_default().iter().map(|object| object.reference().id()).collect();
        let missing = acknowledged.iter().map(|(name, _)| name).filter(|name| !ids.contains(&format!("app/{name}")));
        let missing: Vec<String> = missing.cloned().collect();
        let is_complete = missing.is_empty();
        *lost.lock().await = missing;
        is_complete.then_some(())
    })
    .await;
    lost.into_inner()
}
