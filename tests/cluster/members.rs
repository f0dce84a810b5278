//! Members come, read, vote, go, and are replaced.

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
    wait::until(&format!("a check hears {reason}"), TIMEOUT, || async {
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

/// Number of writes that a learner may not lack when it is promoted, and more.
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
    report::line(format!("a learner heard of the pause {} ms after its acknowledgement", paused.elapsed().as_millis()));

    // Cut off, it lacks what is written meanwhile, and stays what it is.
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
    // With one of three gone, neither of the others can be spared.
    wait::until("the last healthy majority is kept", TIMEOUT, || async {
        let (exit, _, error) = cluster.try_run(&["cluster", "remove", "2"]).await;
        assert_ne!(exit, Some(0), "node 2 was needed");
        error.contains("MAJORITY_AT_RISK").then_some(())
    })
    .await;
    let fresh = cluster.add(4, "", Build::Product).await;
    let peer = cluster.nodes[fresh].addresses.peer_proxy.clone();
    // A new leader refuses until it has heard from the other survivor.
    let is_removed = || async { (cluster.try_run(&["cluster", "remove", "1"]).await.0 == Some(0)).then_some(()) };
    wait::until("the dead node is removed", TIMEOUT, is_removed).await;
    cluster.run(&["cluster", "join", &peer]).await;
    cluster.wait_node_ready(&cluster.nodes[fresh]).await;
    wait_for_reason(cluster.device(fresh), "OFFER_LATEST").await;
    let outcome = load.stop().await;
    assert_all_offered(&outcome.seen);
    assert_no_write_lost(&cluster, &[1, 2, fresh], &outcome.acknowledged).await;

    // Who was removed does not come back under its id, neither as it was nor empty.
    let removed = cluster.nodes[0].addresses.peer_proxy.clone();
    cluster.start_node(0);
    refused(&cluster, &["cluster", "join", &removed], "NODE_ID_TAKEN").await;
    cluster.nodes[0].kill();
    std::fs::remove_dir_all(cluster.nodes[0].data()).expect("the folder is the test's");
    cluster.start_node(0);
    wait::until("the empty node is refused by its id", TIMEOUT, || async {
        let (exit, _, error) = cluster.try_run(&["cluster", "join", &removed]).await;
        assert_eq!(exit.map(|code| code == 0), Some(false), "the id was given again");
        error.contains("NODE_ID_TAKEN").then_some(())
    })
    .await;
    cluster.nodes[0].kill();
    fleet::agree(&cluster).await;
}

/// The members as one node tells of them: id, whether it is there, since when it is away, and whether something is said of it.
type Told = Vec<(u64, MemberState, Option<i64>, bool)>;

async fn told(cluster: &Cluster, node: usize) -> Option<Told> {
    let status = fleet::client(cluster, &[node], Duration::from_secs(2)).cluster_status().await.ok()?;
    let line = |member: &Member| (member.id, member.state(), member.away_since_ms, !member.why.is_empty());
    Some(status.members.iter().map(line).collect())
}

/// What this node tells once it says that everybody is there but these.
async fn away(cluster: &Cluster, node: usize, ids: &[u64]) -> Told {
    wait::until(&format!("node index {node} tells that {ids:?} are away"), TIMEOUT, || async {
        let told = told(cluster, node).await?;
        let is_right = |(id, state, since, has_reason): &(u64, MemberState, Option<i64>, bool)| {
            let is_away = ids.contains(id);
            let expected = if is_away { MemberState::Away } else { MemberState::Up };
            *state == expected && since.is_some() == is_away && *has_reason == is_away
        };
        told.iter().all(is_right).then_some(told)
    })
    .await
}

/// Whichever node is asked, a member that is dead or hangs is away, and nobody else is; and it has not diverged.
#[tokio::test(flavor = "multi_thread")]
async fn every_node_tells_the_same_of_the_members() {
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
        wait::until("both tell the same", TIMEOUT, || async {
            (away(&cluster, others[0], &[id]).await == away(&cluster, others[1], &[id]).await).then_some(())
        })
        .await;
        for node in others {
            wait::until(&format!("the dashboard of node index {node} has an alarm"), TIMEOUT, || async {
                let page = cluster.device(node).get("/v1/status", TIMEOUT).await.ok()?.body;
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

/// SIGTERM: the leader hands over, finishes what runs, and ends with 0; whoever tries once more elsewhere notices nothing.
#[tokio::test(flavor = "multi_thread")]
async fn a_drained_leader_hands_over_and_no_call_with_one_retry_fails() {
    let mut cluster = Cluster::start(3).await;
    fleet::load(&cluster).await;
    let leader = cluster.leader().await;
    let load = Load::start(&cluster, Routing::WithOneRetry);
    load.written(Instant::now(), 20).await;
    let told = Instant::now();
    cluster.nodes[leader].signal(rustix::process::Signal::TERM);
    assert_eq!(cluster.nodes[leader].ended(TIMEOUT).await, Some(0));
    let took = told.elapsed();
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
