//! Graceful shutdown: every in-flight write gets a response, and no edge goes stale.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::edge::Edge;
use tidegate_harness::http::Device;
use tidegate_harness::load::device_document;
use tidegate_harness::{fleet, permit, report, wait};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::admin::v1::apply_service_client::ApplyServiceClient;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;
use tonic::transport::{Channel, Endpoint};

const TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum write latency: 2 s for the leadership transfer, 1 s for the response, and slack for a slow machine. A dropped write
/// would wait for the 10 s of `limits.write_timeout`.
const ANSWER_MAX: Duration = Duration::from_secs(6);
/// Writers per node, each with its own connection and one write in flight.
const WRITERS: usize = 8;

/// One write as its client saw it.
#[derive(Debug)]
struct Written {
    sent: Instant,
    took: Duration,
    answer: Result<(), tonic::Status>,
}

type Seen = Arc<Mutex<Vec<Written>>>;

async fn connect(address: &str) -> Option<ApplyServiceClient<Channel>> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("addresses of the harness are endpoints");
    endpoint.connect().await.ok().map(ApplyServiceClient::new)
}

async fn write(client: &mut ApplyServiceClient<Channel>, name: String, seen: &Seen) -> bool {
    let documents = device_document(&name).iter().map(Into::into).collect();
    let message = admin::ApplyRequest { documents, request_id: name, dry_run: false };
    let sent = Instant::now();
    let answer = client.apply(message).await.map(|_| ());
    let is_written = answer.is_ok();
    seen.lock().await.push(Written { sent, took: sent.elapsed(), answer });
    is_written
}

/// Writes in a loop until stopped, or until the node refuses connections.
async fn keep_writing(address: String, name: String, stop: watch::Receiver<bool>, seen: Seen) {
    let mut client = connect(&address).await.expect("the node runs");
    for number in 0.. {
        if *stop.borrow() {
            return;
        }
        if !write(&mut client, format!("{name}-{number}"), &seen).await {
            match connect(&address).await {
                Some(again) => client = again,
                None => return,
            }
        }
    }
}

/// Asserts that the slowest response came in time, and returns its latency.
async fn assert_answered_in_time(seen: &Seen, signalled: Instant) -> Duration {
    let seen = seen.lock().await;
    let slowest = seen.iter().max_by_key(|one| one.took).expect("something was written");
    let before = signalled.saturating_duration_since(slowest.sent);
    assert!(slowest.took < ANSWER_MAX + before, "of {} writes this one waited longest: {slowest:?}", seen.len());
    slowest.took
}

/// Covers writes to the draining leader and writes that followers forward to it.
#[tokio::test(flavor = "multi_thread")]
async fn every_write_under_way_while_the_leader_drains_is_answered() {
    let _permit = permit::exclusive().await;
    let mut cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    let leader = cluster.leader().await;
    let (seen, (stop, stopped)) = (Seen::default(), watch::channel(false));
    let mut writers = JoinSet::new();
    for (node, process) in cluster.nodes.iter().enumerate() {
        for writer in 0..WRITERS {
            let address = process.addresses.admin.clone();
            writers.spawn(keep_writing(address, format!("w-{node}-{writer}"), stopped.clone(), Arc::clone(&seen)));
        }
    }
    let written = async |since: Instant| {
        wait::until("the writers write", TIMEOUT, || async {
            let seen = seen.lock().await;
            (seen.iter().filter(|one| one.sent > since && one.answer.is_ok()).count() > 5 * WRITERS).then_some(())
        })
        .await;
    };
    written(Instant::now()).await;
    let signalled = Instant::now();
    cluster.nodes[leader].signal(Signal::TERM);
    assert_eq!(cluster.nodes[leader].ended(TIMEOUT).await, Some(0));
    let took = signalled.elapsed();
    written(Instant::now()).await;
    stop.send_replace(true);
    writers.join_all().await;
    let slowest = assert_answered_in_time(&seen, signalled).await;
    let count = seen.lock().await.len();
    report::line(format!("drained in {} ms; slowest of {count} writes {} ms", took.as_millis(), slowest.as_millis()));
}

/// Both followers are suspended, so no node can take over and the proposals cannot commit. The waiting clients still get a
/// response.
#[tokio::test(flavor = "multi_thread")]
async fn a_draining_leader_without_a_quorum_answers_pending_writes() {
    let _permit = permit::exclusive().await;
    let mut cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    let leader = cluster.leader().await;
    let others: Vec<usize> = (0..3).filter(|node| *node != leader).collect();
    let before = proposals(&cluster, leader).await;
    for &other in &others {
        cluster.nodes[other].signal(Signal::STOP);
    }
    wait::until("both others are stopped", TIMEOUT, || async {
        others.iter().all(|other| cluster.nodes[*other].is_stopped()).then_some(())
    })
    .await;
    let (seen, mut writers) = (Seen::default(), JoinSet::new());
    for writer in 0..WRITERS {
        let mut client = connect(&cluster.nodes[leader].addresses.admin).await.expect("the node runs");
        let seen = Arc::clone(&seen);
        writers.spawn(async move { write(&mut client, format!("w-{writer}"), &seen).await });
    }
    wait::until("the writes are proposed", TIMEOUT, || async {
        (proposals(&cluster, leader).await >= before + WRITERS as u64).then_some(())
    })
    .await;
    let signalled = Instant::now();
    cluster.nodes[leader].signal(Signal::TERM);
    let written = writers.join_all().await;
    assert!(written.iter().all(|is_written| !is_written), "a write was acknowledged without a quorum");
    let slowest = assert_answered_in_time(&seen, signalled).await;
    assert_eq!(cluster.nodes[leader].ended(TIMEOUT).await, Some(0));
    report::line(format!("drained in {} ms; slowest answer {} ms", signalled.elapsed().as_millis(), slowest.as_millis()));
    let is_unknown = |one: &Written| one.answer.as_ref().is_err_and(|status| status.message().contains("the outcome is unknown"));
    assert!(seen.lock().await.iter().any(is_unknown), "proposed writes must be reported as having an unknown outcome: {seen:?}");
    for other in others {
        cluster.nodes[other].signal(Signal::CONT);
    }
}

/// Entries that a node has proposed as the leader.
async fn proposals(cluster: &Cluster, node: usize) -> u64 {
    let page = cluster.monitor(node).get("/metrics", TIMEOUT).await.expect("a running node serves metrics").body;
    let page = page.as_str().expect("metrics are text");
    let line = page.lines().find_map(|line| line.strip_prefix("tidegate_proposals "));
    line.and_then(|count| count.trim().parse().ok()).unwrap_or_else(|| panic!("no count of proposals in\n{page}"))
}

/// The number of "following" lines in the edge's log, and the node that it follows now.
fn followed(cluster: &Cluster, edge: &Edge) -> Option<(usize, usize)> {
    let log = edge.logged();
    let lines: Vec<&str> = log.lines().filter(|line| line.contains(" following ")).collect();
    let last = lines.last()?;
    let node = cluster.nodes.iter().position(|node| last.contains(&node.addresses.admin))?;
    (!last.contains("not following")).then_some((lines.len(), node))
}

/// Sends checks at a steady rate until stopped. Returns their reasons.
async fn poll(mut device: Device, stop: watch::Receiver<bool>) -> Vec<String> {
    let mut reasons = Vec::new();
    let mut ticks = tokio::time::interval(Duration::from_millis(20));
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    while !*stop.borrow() {
        ticks.tick().await;
        let answer = device.check(&fleet::request("dev-1"), TIMEOUT).await.expect("an edge never stops answering");
        reasons.push(answer.body["reason"].as_str().unwrap_or("no reason").to_owned());
    }
    reasons
}

/// P-41 at an edge whose upstream drains: the edge switches upstreams before it goes stale, and does not delay the drain.
#[tokio::test(flavor = "multi_thread")]
async fn an_edge_leaves_an_upstream_that_drains_and_is_never_stale() {
    let mut cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    let edge = Edge::start(cluster.folder.path(), "edge-1", &cluster.endpoints(), &[]);
    edge.wait_for_reason(&fleet::request("dev-1"), "OFFER_LATEST", TIMEOUT).await;
    let (stop, stopped) = watch::channel(false);
    let poller = tokio::spawn(poll(Device::new(&edge.device), stopped));
    for _ in 0..2 {
        let (lines, node) = wait::until("it follows a node", TIMEOUT, || async { followed(&cluster, &edge) }).await;
        let signalled = Instant::now();
        cluster.nodes[node].signal(Signal::TERM);
        let now = wait::until("it follows another node", TIMEOUT, || async {
            followed(&cluster, &edge).filter(|(after, now)| *after > lines && *now != node)
        });
        now.await;
        let elsewhere = signalled.elapsed();
        assert_eq!(cluster.nodes[node].ended(TIMEOUT).await, Some(0));
        let drained = signalled.elapsed();
        assert!(drained < Duration::from_secs(8), "the drain took {drained:?}, close to its timeout");
        report::line(format!("switched upstream after {} ms, drained in {} ms", elsewhere.as_millis(), drained.as_millis()));
        cluster.start_node(node);
        cluster.wait_node_ready(&cluster.nodes[node]).await;
    }
    stop.send_replace(true);
    let reasons = poller.await.expect("the poller finishes");
    let stale = reasons.iter().filter(|reason| *reason != "OFFER_LATEST").count();
    assert_eq!(stale, 0, "of {} answers", reasons.len());
}
