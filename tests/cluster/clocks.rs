//! Steps one node's wall clock an hour forwards or backwards under load. No release starts early, the node raises an alarm, and
//! it does not timestamp writes.

use std::time::{Duration, Instant};

use tidegate_client::Run;
use tidegate_harness::cluster::{Cluster, check_request};
use tidegate_harness::process::Build;
use tidegate_harness::{permit, report, wait};
use tokio::sync::Mutex;

use tidegate_harness::fleet;
use tidegate_harness::load::{Load, Routing, assert_no_write_lost, device_document};

const HOUR_MS: i64 = 3_600_000;
const TIMEOUT: Duration = Duration::from_secs(30);

/// One release whose trigger, and one whose ramp, starts in half an hour.
fn manifest(begins: &str) -> String {
    format!(
        "{{kind: product, id: late, default_cohort: stable, allow_unregistered: true, version_scheme: semver}}
---
{{kind: cohort, id: stable, product: late}}
---
{{kind: bundle, id: l0, product: late, version: 1.0.0}}
---
{{kind: bundle, id: l1, product: late, version: 1.1.0}}
---
{{kind: release, id: late0, product: late, cohort: stable, bundle: l0, version: 1.0.0, adopt: completed}}
---
{{kind: release, id: late1, product: late, cohort: stable, bundle: l1, version: 1.1.0, previous: [late0]}}
---
{{kind: policy, release: late1, trigger: {{at: \"{begins}\"}}, stages: [{{name: all}}]}}
---
{{kind: product, id: slow, default_cohort: stable, allow_unregistered: true, version_scheme: semver}}
---
{{kind: cohort, id: stable, product: slow}}
---
{{kind: bundle, id: s0, product: slow, version: 1.0.0}}
---
{{kind: bundle, id: s1, product: slow, version: 1.1.0}}
---
{{kind: release, id: slow0, product: slow, cohort: stable, bundle: s0, version: 1.0.0, adopt: completed}}
---
{{kind: release, id: slow1, product: slow, cohort: stable, bundle: s1, version: 1.1.0, previous: [slow0]}}
---
kind: policy
release: slow1
stages:
  - {{name: all, exposure: {{ramp: {{steps: [[0h, 0], [30m, 100]]}}}}}}
"
    )
}

/// The time half an hour from now, in RFC 3339.
fn in_half_an_hour() -> String {
    let now = std::time::UNIX_EPOCH.elapsed().expect("after 1970").as_millis();
    let at = i64::try_from(now).expect("not that far in the future") + HOUR_MS / 2;
    tidegate_model::Timestamp::from_millis(at).to_string()
}

/// Asserts that no node offers the future releases, until the victim raises its clock alarm. Returns the number of checks.
async fn until_alarmed(cluster: &Cluster, victim: usize) -> usize {
    let mut devices: Vec<_> = (0..3).map(|node| cluster.device(node)).collect();
    let (begun, mut answers) = (Instant::now(), 0);
    loop {
        for (node, device) in devices.iter_mut().enumerate() {
            for product in ["late", "slow"] {
                let request = check_request(product, &format!("dev-{answers}"), &format!("{product}0"));
                let answer = device.check(&request, TIMEOUT).await.expect("every node answers").body;
                let reason = answer["reason"].as_str().expect("a decision has a reason");
                assert!(
                    !reason.starts_with("OFFER"),
                    "node index {node}, {:?} after the clock was set: {answer}",
                    begun.elapsed()
                );
                answers += 1;
            }
        }
        let page = cluster.monitor(victim).get("/v1/status", TIMEOUT).await.expect("every node answers").body;
        let is_alarmed = page.to_string().contains("the wall clock is");
        // Keep checking for a few more probes and heartbeats.
        if is_alarmed && begun.elapsed() > Duration::from_millis(800) {
            return answers;
        }
        assert!(begun.elapsed() < TIMEOUT, "no alarm: {page}");
    }
}

async fn until_alarm_clears(cluster: &Cluster, victim: usize) {
    let device = Mutex::new(cluster.device(victim));
    wait::until("the alarm is cleared and the node is fresh", TIMEOUT, || async {
        let page = cluster.monitor(victim).get("/v1/status", TIMEOUT).await.ok()?.body;
        // Resetting the clock drops the proof of freshness, and the next one can come after the alarm has cleared.
        let check = device.lock().await.check(&fleet::request("dev-1"), TIMEOUT).await.ok()?.body;
        (!page.to_string().contains("the wall clock is") && check["reason"] == "OFFER_LATEST").then_some(())
    })
    .await;
}

/// A process that was suspended for several seconds does not mistake the gap for a wrong clock: it rejects no write and raises no
/// alarm.
#[tokio::test(flavor = "multi_thread")]
async fn a_suspended_node_raises_no_clock_alarm() {
    use rustix::process::Signal;
    let _permit = permit::exclusive().await;
    let cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    for role in ["leader", "follower", "leader"] {
        let leader = cluster.leader().await;
        let victim = if role == "leader" { leader } else { (leader + 1) % 3 };
        let others: Vec<usize> = (0..3).filter(|node| *node != victim).collect();
        cluster.nodes[victim].signal(Signal::STOP);
        let stopped = Instant::now();
        let elsewhere = fleet::client(&cluster, &others, TIMEOUT);
        let mut number = 0;
        while stopped.elapsed() < Duration::from_secs(4) {
            number += 1;
            let documents = device_document(&format!("{role}-{number}"));
            elsewhere.apply(&documents, &elsewhere.request_id(), Run::Commit).await.expect("two of three nodes are a majority");
        }
        cluster.nodes[victim].signal(Signal::CONT);
        let (here, resumed) = (fleet::client(&cluster, &[victim], TIMEOUT), Instant::now());
        while resumed.elapsed() < Duration::from_secs(2) {
            number += 1;
            let documents = device_document(&format!("{role}-{number}"));
            here.apply(&documents, &here.request_id(), Run::Commit).await.unwrap_or_else(|error| {
                panic!("{role}, {:?} after it resumed: {error}", resumed.elapsed());
            });
        }
    }
    for node in &cluster.nodes {
        let log = node.logged();
        assert!(!log.contains("clock is wrong"), "node {}: {log}", node.id);
    }
}

/// P-43: no node starts a trigger or a ramp early, whatever its clock says. A leader with a wrong clock transfers leadership, and
/// writes continue without an operator.
#[tokio::test(flavor = "multi_thread")]
async fn p_43_a_wrong_clock_opens_nothing_early_and_stops_no_writes() {
    let _permit = permit::exclusive().await;
    let mut cluster = Cluster::start_build(3, "", Build::Commanded).await;
    fleet::load(&cluster).await;
    cluster.apply(&manifest(&in_half_an_hour())).await;
    for release in ["late1", "slow1"] {
        cluster.run(&["rollout", "publish", release]).await;
    }
    let load = Load::start(&cluster, Routing::EachNode);
    load.written(Instant::now(), 5).await;
    let mut steps = Vec::new();
    for ahead_ms in [HOUR_MS, -HOUR_MS] {
        for role in ["follower", "leader"] {
            let leader = cluster.leader().await;
            let victim = if role == "leader" { leader } else { (leader + 1) % 3 };
            let set = Instant::now();
            cluster.nodes[victim].set_clock(ahead_ms);
            let answers = until_alarmed(&cluster, victim).await;
            load.written(set, 10).await;
            let has_handed_over = || async { (cluster.leader().await != victim).then_some(()) };
            wait::until("the node with the wrong clock does not lead", TIMEOUT, has_handed_over).await;
            report::line(format!("{role} set by {ahead_ms} ms: {answers} answers, nothing early, writes continue"));
            cluster.nodes[victim].set_clock(0);
            until_alarm_clears(&cluster, victim).await;
            steps.push((victim, set, Instant::now()));
        }
    }
    let outcome = load.stop().await;
    for one in &outcome.seen {
        let is_victim = steps.iter().any(|(node, from, to)| *node == one.node && one.sent + one.took >= *from && one.sent <= *to);
        let is_stale = one.result.as_deref().is_ok_and(|reason| reason.starts_with("SNAPSHOT_STALE"));
        assert!(
            one.result.as_deref() == Ok("OFFER_LATEST r1") || (is_victim && is_stale),
            "node index {} at {:?}: {:?}; wrong clocks: {steps:?}",
            one.node,
            one.sent,
            one.result
        );
    }
    assert!(outcome.refused.is_empty(), "{:?}", outcome.refused);
    assert_no_write_lost(&cluster, &[0, 1, 2], &outcome.acknowledged).await;
    fleet::agree(&cluster).await;
}
