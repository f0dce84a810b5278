//! Membership changes: learners, promotion, removal and replacement.

use std::time::{Duration, Instant};

use tidegate_client::Run;
use tidegate_client::admin::v1::{Member, MemberState};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::http::Device;
use tidegate_harness::process::Build;
use tidegate_harness::{report, wait};
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use tidegate_harness::fleet;
use tidegate_harness::load::{Load, Routing, assert_all_offered, assert_no_write_lost, device_document};

const TIMEOUT: Duration = Duration::from_secs(30);

async fn wait_for_reason(device: Device, reason: &str) -> serde_json::Value {
    let device = Mutex::new(device);
    wait::until(&format!("a check returns {reason}"), TIMEOUT, || async {
        let answer = device.lock().await.check(&fleet::request("dev-1"), Duration::from_secs(1)).await.ok()?;
        (answer.body["reason"] == reason).then_some(answer.body)
    })
    .await
}

async fn refused(cluster: &Cluster, arguments: &[&str], code: &str) {
    let (exit, _, error) = cluster.try_run(arguments).await;
    assert_eq!(exit, Some(1), "{arguments:?}: {error}");
    assert!(error.contains(code), "{arguments:?}: {error}");
}

/// More writes than a learner may lag when it is promoted.
const BACKLOG: usize = 300;

#[tokio::test(flavor = "multi_thread")]
async fn a_learner_answers_checks_and_votes_once_it_has_caught_up() {
    let mut cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    let learner = cluster.add(4, "", Build::Product).await;
    let peer = cluster.nodes[learner].addresses.peer_proxy.clone();
    cluster.run(&["cluster", "add-learner", &peer]).await;
    cluster.wait_ready().await;
    let answer = wait_for_reason(cluster.device(learner), "OFFER_LATEST").await;
    assert!(answer["staleness_ms"].as_u64().is_some_and(|age| age <= 5_000), "{answer}");
    cluster.run(&["rollout", "pause", fleet::NEW]).await;
    let paused = Instant::now();
    wait_for_reason(cluster.device(learner), "PAUSED").await;
    report::line(format!("a learner applied the pause {} ms after its acknowledgement", paused.elapsed().as_millis()));

    // A partitioned learner falls behind and cannot be promoted.
    cluster.links.isolate(4, [1, 2, 3]);
    let client = fleet::client(&cluster, &[0, 1, 2], TIMEOUT);
    let mut writes = JoinSet::new();
    for number in 0..BACKLOG {
        let client = client.clone();
        writes.spawn(async move {
            client.apply(&device_document(&format!("b-{number}")), &client.request_id(), Run::Commit).await.map(|_| ())
        });
    }
    for written in writes.join_all().await {
        written.expect("three of three voters are there");
    }
    refused(&cluster, &["cluster", "promote", "4"], "NOT_CAUGHT_UP").await;
    cluster.links.heal();
    wait::until("the learner votes", TIMEOUT, || async {
        (cluster.try_run(&["cluster", "promote", "4"]).await.0 == Some(0)).then_some(())
    })
    .await;
    let status = cluster.status().await;
    let line = status["members"].as_array().expect("members").iter().find(|member| member["id"] == 4).expect("node 4");
    assert_eq!(line["kind"], "voter", "{status}");
    fleet::agree(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_node_is_replaced_by_an_empty_one_under_a_new_id() {
    let mut cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    let load = Load::start(&cluster, Routing::WithOneRetry);
    load.written(Instant::now(), 5).await;
    cluster.nodes[0].kill();
    // With one of three nodes down, removing another would lose the quorum.
    wait::until("the last healthy majority is kept", TIMEOUT, || async {
        let (exit, _, error) = cluster.try_run(&["cluster", "remove", "2"]).await;
        assert_ne!(exit, Some(0), "node 2 was needed");
        error.contains("MAJORITY_AT_RISK").then_some(())
    })
    .await;
    let fresh = cluster.add(4, "", Build::Product).await;
    let peer = cluster.nodes[fresh].addresses.peer_proxy.clone();
    // A new leader rejects the removal until the other survivor has responded to it.
    let is_removed = || async { (cluster.try_run(&["cluster", "remove", "1"]).await.0 == Some(0)).then_some(()) };
    wait::until("the dead node is removed", TIMEOUT, is_removed).await;
    cluster.run(&["cluster", "join", &peer]).await;
    cluster.wait_node_ready(&cluster.nodes[fresh]).await;
    wait_for_reason(cluster.device(fresh), "OFFER_LATEST").await;
    let outcome = load.stop().await;
    assert_all_offered(&outcome.seen);
    assert_no_write_lost(&cluster, &[1, 2, fresh], &outcome.acknowledged).await;

    // A removed node cannot rejoin under its id, with or without its data.
    let removed = cluster.nodes[0].addresses.peer_proxy.clone();
    cluster.start_node(0);
    refused(&cluster, &["cluster", "join", &removed], "NODE_ID_TAKEN").await;
    cluster.nodes[0].kill();
    std::fs::remove_dir_all(cluster.nodes[0].data()).expect("the folder is the test's");
    cluster.start_node(0);
    wait::until("the empty node is refused by its id", TIMEOUT, || async {
        let (exit, _, error) = cluster.try_run(&["cluster", "join", &removed]).await;
        assert_eq!(exit.map(|code| code == 0), Some(false), "the id was reused");
        error.contains("NODE_ID_TAKEN").then_some(())
    })
    .await;
    cluster.nodes[0].kill();
    fleet::agree(&cluster).await;
}

/// One node's view of the members: id, state, since when it is away, and whether a reason is given.
type MemberView = Vec<(u64, MemberState, Option<i64>, bool)>;

async fn member_view(cluster: &Cluster, node: usize) -> Option<MemberView> {
    let status = fleet::client(cluster, &[node], Duration::from_secs(2)).cluster_status().await.ok()?;
    let line = |member: &Member| (member.id, member.state(), member.away_since_ms, !member.why.is_empty());
    Some(status.members.iter().map(line).collect())
}

/// Waits until `node` reports exactly `ids` as away, and returns its view.
async fn away(cluster: &Cluster, node: usize, ids: &[u64]) -> MemberView {
    wait::until(&format!("node index {node} reports that {ids:?} are away"), TIMEOUT, || async {
        let view = member_view(cluster, node).await?;
        let is_right = |(id, state, since, has_reason): &(u64, MemberState, Option<i64>, bool)| {
            let is_away = ids.contains(id);
            let expected = if is_away { MemberState::Away } else { MemberState::Up };
            *state == expected && since.is_some() == is_away && *has_reason == is_away
        };
        view.iter().all(is_right).then_some(view)
    })
    .await
}

/// Every node reports a dead or suspended member, and only that member, as away. It is not reported as diverged.
#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_report_the_same_member_states() {
    use rustix::process::Signal;
    let mut cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    for (is_killed, role) in [(false, 1), (true, 1), (true, 0)] {
        let victim = (cluster.leader().await + role) % 3;
        let id = cluster.nodes[victim].id;
        if is_killed {
            cluster.nodes[victim].kill();
        } else {
            cluster.nodes[victim].signal(Signal::STOP);
        }
        let others: Vec<usize> = (0..3).filter(|node| *node != victim).collect();
        wait::until("both nodes report the same", TIMEOUT, || async {
            (away(&cluster, others[0], &[id]).await == away(&cluster, others[1], &[id]).await).then_some(())
        })
        .await;
        for node in others {
            wait::until(&format!("the dashboard of node index {node} has an alarm"), TIMEOUT, || async {
                let page = cluster.monitor(node).get("/v1/status", TIMEOUT).await.ok()?.body;
                page["alarms"].to_string().contains(&format!("node {id} is away since 2")).then_some(())
            })
            .await;
        }
        let (exit, _, error) = cluster.try_run(&["--timeout", "3", "cluster", "verify"]).await;
        assert_eq!(exit, Some(3), "{error}");
        assert!(error.contains(&format!("NOT_COMPARED: node {id} ")) && !error.contains("DIVERGED"), "{error}");
        if is_killed {
            cluster.start_node(victim);
        } else {
            cluster.nodes[victim].signal(Signal::CONT);
        }
        // A single run waits for the returning node.
        cluster.run(&["--timeout", "60", "cluster", "verify"]).await;
        for node in 0..3 {
            away(&cluster, node, &[]).await;
        }
        fleet::agree(&cluster).await;
    }
}

/// On SIGTERM the leader transfers leadership, finishes in-flight requests and exits with 0. Clients that retry once on another
/// node see no error.
#[tokio::test(flavor = "multi_thread")]
async fn a_drained_leader_hands_over_and_no_call_with_one_retry_fails() {
    let mut cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    let leader = cluster.leader().await;
    let load = Load::start(&cluster, Routing::WithOneRetry);
    load.written(Instant::now(), 20).await;
    let signalled = Instant::now();
    cluster.nodes[leader].signal(rustix::process::Signal::TERM);
    assert_eq!(cluster.nodes[leader].ended(TIMEOUT).await, Some(0));
    let took = signalled.elapsed();
    load.written(Instant::now(), 20).await;
    let outcome = load.stop().await;
    assert_all_offered(&outcome.seen);
    assert!(outcome.refused.is_empty(), "{:?}", outcome.refused);
    assert!(cluster.nodes[leader].logged().contains("leadership transferred"));
    let times = outcome.acknowledged.iter().map(|(_, at)| *at).collect::<std::collections::BTreeSet<_>>();
    let gap = times.iter().zip(times.iter().skip(1)).map(|(one, next)| *next - *one).max().unwrap_or_default();
    report::line(format!(
        "drained in {} ms; {} checks and {} writes, none failed; longest pause of writes {} ms",
        took.as_millis(),
        outcome.seen.len(),
        outcome.acknowledged.len(),
        gap.as_millis()
    ));
    let others: Vec<usize> = (0..3).filter(|node| *node != leader).collect();
    assert_no_write_lost(&cluster, &others, &outcome.acknowledged).await;
}
