//! Times queries, a pause and restarts. Requests go to a follower, so that the role of the node is the same in every run.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use tidegate_client::{Consistency, DeviceFilter};
use tidegate_harness::fleet::client;
use tidegate_model::{ProductId, ReleaseId};

use super::devices::{self, Fleet};
use super::nodes::{Nodes, poll};
use crate::sender::Sender;

/// The deadline of a query.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The deadline of each step of the pause.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(300);
/// The deadline of each step of a restart.
const RESTART_TIMEOUT: Duration = Duration::from_secs(3_600);
/// A figure is the median of this many samples.
const SAMPLES: usize = 5;
/// No further sample starts after this time.
const SAMPLING_TIME_MAX: Duration = Duration::from_secs(30);
/// The page size of `device list`.
const PAGE_DEVICES: usize = 500;
/// Rollbacks in the deciding report. Four would fail the gate.
pub const ROLLBACKS: u64 = 20;
/// The time between publishing the failing rollout and its report.
const WARM_UP: Duration = Duration::from_secs(5);
/// The resolution of the pause and of the restart.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A duration, or why there is none.
pub type Timing = Result<Duration, String>;

/// The times from starting a killed follower.
#[derive(Clone, Debug)]
pub struct Restart {
    /// Until it answers a check from a fresh snapshot.
    pub checks: Timing,
    /// Until it also answers a linearizable query about devices.
    pub fleet_state: Timing,
}

/// The times from starting all nodes, after they were killed during a rollout.
#[derive(Clone, Debug)]
pub struct Recovery {
    /// Until the release is offered again, which needs a gate that takes reports.
    pub offers: Timing,
    /// Until the leader has counted all devices, and the gate can reach every verdict.
    pub counters: Timing,
}

/// Times each query on the first product, while `release` is rolling out.
pub async fn queries(nodes: &Nodes, fleet: Fleet, release: u64) -> anyhow::Result<Vec<(&'static str, Timing)>> {
    let (node, device) = (nodes.follower().await?, fleet.devices / 2);
    let (product, release, key) = (devices::product_id(0), devices::release_id(0, release), devices::key(device));
    let commands: [(_, &[&str]); 6] = [
        ("status", &["status", &product]),
        ("rollout status", &["rollout", "status", &release]),
        ("rollout outcomes", &["rollout", "outcomes", &release]),
        ("device versions", &["device", "versions", "--product", &product]),
        ("device versions --by", &["device", "versions", "--product", &product, "--of", "model", "--by", "region"]),
        ("device get", &["device", "get", &key]),
    ];
    let mut timings = Vec::new();
    for (name, arguments) in commands {
        timings.push((name, sample(name, async || nodes.cli(node, arguments).await).await));
    }
    // The CLI prints nothing before it has all pages, so the first page is read through the API.
    let (admin, product) = (client(&nodes.cluster, &[node], TIMEOUT), ProductId::new(&product)?);
    for (name, attribute, value) in [
        ("device list --where region", "region", "region-7".to_owned()),
        ("device list --where serial", "serial", devices::serial(device)),
    ] {
        let filter = DeviceFilter { attributes: [(attribute.to_owned(), value)].into(), ..DeviceFilter::default() };
        let list = async || {
            let page = admin.known_devices(&product, &filter, PAGE_DEVICES, Consistency::Linearizable).await?;
            ensure!(!page.is_empty(), "no device was found");
            Ok(())
        };
        timings.push((name, sample(name, list).await));
    }
    Ok(timings)
}

/// Publishes one more rollout of the first product. Returns the time from sending its rollbacks until a check is answered PAUSED.
pub async fn pause(nodes: &Nodes, fleet: Fleet) -> anyhow::Result<Duration> {
    eprintln!("failing one more rollout");
    let (release, probe) = (fleet.rollouts + 1, fleet.probe(fleet.rollouts));
    nodes.publish(0..1, release).await?;
    let mut sender = Sender::new(nodes.address(nodes.follower().await?));
    tokio::time::sleep(WARM_UP).await;
    time_to_pause(&mut sender, &probe, &devices::events(0, 0..ROLLBACKS, release, "rolled_back_locally")).await
}

/// Resumes the rollout of [`pause`], and kills all nodes. Returns the time from starting them until further rollbacks have paused it.
pub async fn pause_after_restart(nodes: &mut Nodes, fleet: Fleet) -> anyhow::Result<Duration> {
    let (release, probe) = (fleet.rollouts + 1, fleet.probe(fleet.rollouts));
    nodes.cli(0, &["rollout", "resume", &devices::release_id(0, release), "--acknowledge"]).await?;
    let began = restart_all(nodes);
    let report = devices::events(0, ROLLBACKS..2 * ROLLBACKS, release, "rolled_back_locally");
    time_to_pause(&mut Sender::new(nodes.address(0)), &probe, &report).await?;
    Ok(began.elapsed())
}

/// Waits until `probe` gets an offer. Returns the time from sending `report` until it is answered PAUSED.
pub async fn time_to_pause(sender: &mut Sender, probe: &[u8], report: &[u8]) -> anyhow::Result<Duration> {
    wait_for_reason(sender, probe, PAUSE_TIMEOUT, |reason| reason.starts_with("OFFER")).await.context("no offer")?;
    let sent = Instant::now();
    sender.deliver(report).await.context("the report was refused")?;
    wait_for_reason(sender, probe, PAUSE_TIMEOUT, |reason| reason == "PAUSED").await.context("not paused")?;
    Ok(sent.elapsed())
}

/// Kills and starts a follower of an idle cluster, and sends it `probe`.
pub async fn restart(nodes: &mut Nodes, probe: &[u8]) -> anyhow::Result<Restart> {
    nodes.wait_until_idle().await;
    let (node, sampling_began) = (nodes.follower().await?, Instant::now());
    let (mut checks, mut loads) = (Vec::new(), Vec::new());
    while checks.len() < SAMPLES && (checks.is_empty() || sampling_began.elapsed() < SAMPLING_TIME_MAX) {
        eprintln!("restarting node {}", node + 1);
        nodes.cluster.nodes[node].kill();
        let began = Instant::now();
        nodes.cluster.start_node(node);
        let mut sender = Sender::new(nodes.address(node));
        if let Err(error) = wait_for_reason(&mut sender, probe, RESTART_TIMEOUT, |reason| !reason.contains("STALE")).await {
            return Ok(Restart { checks: Err(format!("{error:#}")), fleet_state: Err("not measured".to_owned()) });
        }
        checks.push(began.elapsed());
        eprintln!("checks are served after {:.1?}; waiting for the fleet state", began.elapsed());
        if let Err(error) = nodes.wait_for_fleet_state(node, RESTART_TIMEOUT).await {
            return Ok(Restart { checks: Ok(median(checks)), fleet_state: Err(format!("{error:#}")) });
        }
        loads.push(began.elapsed());
        eprintln!("fleet queries are served after {:.1?}", began.elapsed());
    }
    Ok(Restart { checks: Ok(median(checks)), fleet_state: Ok(median(loads)) })
}

/// Kills and starts all nodes, while the last rollout of `fleet` is active.
pub async fn recovery(nodes: &mut Nodes, fleet: Fleet) -> anyhow::Result<Recovery> {
    let (release, began) = (ReleaseId::new(&devices::release_id(0, fleet.rollouts))?, restart_all(nodes));
    let time = |result: anyhow::Result<()>| result.map(|()| began.elapsed()).map_err(|error| format!("{error:#}"));

    let (mut sender, probe) = (Sender::new(nodes.address(0)), devices::check(0, fleet.devices, fleet.rollouts - 1));
    let is_loaded = nodes.wait_for_fleet_state(0, RESTART_TIMEOUT).await;
    let is_offered = wait_for_reason(&mut sender, &probe, RESTART_TIMEOUT, |reason| reason.starts_with("OFFER")).await;
    let offers = time(is_loaded.and(is_offered));
    let admin = client(&nodes.cluster, &[0, 1, 2], TIMEOUT);
    let has_progress = async || {
        admin.rollout_status(&release, Consistency::Linearizable).await?.value.progress.map(drop).context("still counting")
    };
    let counters = time(poll(RESTART_TIMEOUT, POLL_INTERVAL, has_progress).await);
    eprintln!("offers after {offers:.1?}, counters after {counters:.1?}");
    Ok(Recovery { offers, counters })
}

/// Kills and starts all nodes. Returns when the first was started.
fn restart_all(nodes: &mut Nodes) -> Instant {
    eprintln!("restarting all nodes");
    nodes.cluster.nodes.iter_mut().for_each(|node| node.kill());
    let began = Instant::now();
    (0..nodes.cluster.nodes.len()).for_each(|node| nodes.cluster.start_node(node));
    began
}

async fn wait_for_reason(sender: &mut Sender, check: &[u8], timeout: Duration, accepts: fn(&str) -> bool) -> anyhow::Result<()> {
    let attempt = async || {
        let response: serde_json::Value = serde_json::from_slice(sender.send(check).await?)?;
        ensure!(response["reason"].as_str().is_some_and(accepts), "the check is answered with {}", response["reason"]);
        Ok(())
    };
    poll(timeout, POLL_INTERVAL, attempt).await
}

/// The median time of a query, or its first error.
async fn sample(name: &str, mut query: impl AsyncFnMut() -> anyhow::Result<()>) -> Timing {
    eprintln!("timing {name}");
    let mut times = Vec::new();
    while times.len() < SAMPLES && times.iter().sum::<Duration>() < SAMPLING_TIME_MAX {
        let began = Instant::now();
        let result = tokio::time::timeout(TIMEOUT, query()).await.map_err(|_| format!("timed out after {TIMEOUT:?}"))?;
        result.map_err(|error| format!("failed after {:.1?}: {error:#}", began.elapsed()))?;
        times.push(began.elapsed());
    }
    eprintln!("{name}: {times:.1?}");
    Ok(median(times))
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    times[times.len() / 2]
}
