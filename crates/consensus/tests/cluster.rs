//! Three real nodes over loopback: elections, replication, membership changes and peer authentication.

#![allow(clippy::unwrap_used, reason = "tests")]

use crate::support;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use tidegate_consensus::{ChangeError, MemberKind, NotDelivered, Priority, ProposeError, Retention, RpcError, Target, limits};
use tidegate_platform::{Clock as _, SystemClock};
use tidegate_proto::peer::v1 as wire;
use tidegate_proto::peer::v1::peer_service_client::PeerServiceClient;
use tonic::transport::Endpoint;

use support::{Cluster, eventually, in_secs};

fn numbered(number: u64) -> Bytes {
    Bytes::from(format!("payload {number}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_proposals_reach_every_node_in_one_order() {
    let cluster = Cluster::led(Retention::production()).await;
    let proposals = futures_util::future::join_all((0..1_000).map(|number| cluster.propose(numbered(number)))).await;
    let last = proposals.iter().map(|proposed| proposed.index).max().unwrap();
    cluster.applied_everywhere(last, 10).await;
    cluster.assert_equal_ledgers();
    let entries = cluster.nodes[&1].view.entries();
    for (number, proposed) in (0..).zip(&proposals) {
        assert!(entries.contains(&(proposed.index, numbered(number))), "proposal {number} is where it was acknowledged");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_reads_what_was_acknowledged_before() {
    let cluster = Cluster::led(Retention::production()).await;
    for number in 0..20 {
        let proposed = cluster.propose(numbered(number)).await;
        for node in cluster.nodes.values() {
            let index = node.handle().read_index(in_secs(5)).await.unwrap();
            assert!(index >= proposed.index, "node {} reads at {index}, acknowledged was {}", node.id, proposed.index);
            assert!(node.view.payloads().contains(&numbered(number)), "node {} published it", node.id);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_leader_is_replaced_and_rejoins() {
    let mut cluster = Cluster::led(Retention::production()).await;
    cluster.propose(numbered(1)).await;
    let first = cluster.leader().await;
    cluster.stop(first).await;
    let second = cluster.leader().await;
    assert_ne!(first, second);
    let proposed = cluster.propose(numbered(2)).await;
    cluster.start(first).await;
    cluster.applied_everywhere(proposed.index, 15).await;
    cluster.assert_equal_ledgers();
}

/// One thread, so that the core handles neither call before both have begun.
#[tokio::test]
async fn a_canceled_shutdown_fails_the_proposals_in_flight() {
    let mut cluster = Cluster::empty(Retention::production(), BTreeMap::new());
    cluster.add(1).await;
    let handle = cluster.handle(1);
    handle.initialize(vec![cluster.discover(cluster.nodes[&1].port).await]).await.unwrap();
    eventually("a working leader", 15, async || handle.propose(numbered(1), Priority::Ordinary, in_secs(5)).await.ok()).await;

    let mut proposal = Box::pin(handle.propose(numbered(2), Priority::Ordinary, in_secs(15)));
    assert!(proposal.as_mut().now_or_never().is_none());
    assert!(cluster.stop(1).now_or_never().is_none());
    assert!(matches!(proposal.await, Err(ProposeError::UnknownOutcome)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_reject_proposals_and_name_the_leader() {
    let cluster = Cluster::led(Retention::production()).await;
    let leader = cluster.leader().await;
    let follower = cluster.nodes.keys().copied().find(|id| *id != leader).unwrap();
    eventually("the follower knows who leads", 15, async || {
        (cluster.handle(follower).status().leader == Some(leader)).then_some(())
    })
    .await;
    let error = cluster.handle(follower).propose(numbered(1), Priority::Ordinary, in_secs(5)).await.unwrap_err();
    assert_eq!(error, ProposeError::NotLeader { leader: Some(leader) });
    let large = Bytes::from(vec![0; limits::PAYLOAD_BYTES_MAX + 1]);
    let error = cluster.handle(leader).propose(large, Priority::Ordinary, in_secs(5)).await.unwrap_err();
    assert_eq!(error, ProposeError::TooLarge { bytes: limits::PAYLOAD_BYTES_MAX + 1, max: limits::PAYLOAD_BYTES_MAX });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backlog_of_64_mib_catches_up() {
    let mut cluster = Cluster::led(Retention::production()).await;
    let leader = cluster.leader().await;
    let away = cluster.nodes.keys().copied().find(|id| *id != leader).unwrap();
    cluster.stop(away).await;
    let mut last = 0;
    for number in 0..128u8 {
        let payload = Bytes::from(vec![number; limits::PAYLOAD_BYTES_MAX]);
        last = cluster.propose(payload).await.index;
    }
    cluster.start(away).await;
    cluster.applied_everywhere(last, 60).await;
    cluster.assert_equal_ledgers();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_behind_the_purged_log_gets_a_snapshot() {
    let retention =
        Retention { snapshot_entries: 100, log_entries_kept: 50, segment_bytes: 1024 * 1024, ..Retention::production() };
    let mut cluster = Cluster::led(retention).await;
    let leader = cluster.leader().await;
    let away = cluster.nodes.keys().copied().find(|id| *id != leader).unwrap();
    cluster.stop(away).await;
    let mut last = 0;
    for number in 0..600 {
        last = cluster.propose(numbered(number)).await.index;
    }
    let leader = cluster.leader().await;
    eventually("the log is purged", 10, async || (cluster.handle(leader).status().purged_index > 200).then_some(())).await;
    cluster.start(away).await;
    cluster.applied_everywhere(last, 30).await;
    cluster.assert_equal_ledgers();
    assert!(cluster.handle(away).counters().snapshots_installed > 0, "it came by snapshot");
    // And the node starts again from what it installed.
    cluster.stop(away).await;
    cluster.start(away).await;
    cluster.applied_everywhere(last, 30).await;
    cluster.assert_equal_ledgers();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_term_of_an_isolated_node_does_not_grow() {
    let cluster = Cluster::led(Retention::production()).await;
    let leader = cluster.leader().await;
    let isolated = cluster.nodes.keys().copied().find(|id| *id != leader).unwrap();
    let term = cluster.handle(isolated).status().term;
    cluster.wires.cut(isolated);
    // Long enough for several campaigns; the others go on meanwhile.
    let (until, mut pace) = (in_secs(6), tokio::time::interval(Duration::from_millis(200)));
    while pace.tick().await < until {
        cluster.propose(numbered(1)).await;
    }
    assert_eq!(cluster.handle(isolated).status().term, term);
    cluster.wires.heal();
    let proposed = cluster.propose(numbered(2)).await;
    cluster.applied_everywhere(proposed.index, 15).await;
    assert_eq!(cluster.leader().await, leader, "coming back disturbed nobody");
    assert_eq!(cluster.handle(leader).status().term, term);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_isolated_leader_acknowledges_nothing_and_steps_down() {
    let cluster = Cluster::led(Retention::production()).await;
    cluster.propose(numbered(1)).await;
    let old = cluster.leader().await;
    cluster.wires.cut(old);
    let error = cluster.handle(old).propose(numbered(2), Priority::Ordinary, in_secs(4)).await.unwrap_err();
    assert!(matches!(error, ProposeError::UnknownOutcome | ProposeError::NotLeader { .. }), "{error}");
    assert!(cluster.handle(old).read_index(in_secs(2)).await.is_err(), "the minority confirms no read");
    let proposed = cluster.propose_apart_from(old, numbered(3)).await;
    cluster.wires.heal();
    cluster.applied_everywhere(proposed.index, 15).await;
    cluster.assert_equal_ledgers();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_was_left_alone_works_again_with_the_others() {
    let mut cluster = Cluster::led(Retention::production()).await;
    cluster.propose(numbered(1)).await;
    let alone = cluster.leader().await;
    let others: Vec<u64> = cluster.nodes.keys().copied().filter(|id| *id != alone).collect();
    for other in &others {
        cluster.stop(*other).await;
    }
    // Long enough for it to try a leadership transfer to each of them.
    let (until, mut pace) = (in_secs(6), tokio::time::interval(Duration::from_millis(200)));
    while pace.tick().await < until {
        let proposed = cluster.handle(alone).propose(numbered(2), Priority::Ordinary, in_secs(0)).await;
        assert!(proposed.is_err(), "nobody else has it");
    }
    for other in &others {
        cluster.start(*other).await;
    }
    let proposed = cluster.propose(numbered(3)).await;
    cluster.applied_everywhere(proposed.index, 15).await;
    cluster.assert_equal_ledgers();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wiped_node_is_refused_under_its_old_id() {
    let mut cluster = Cluster::led(Retention::production()).await;
    cluster.propose(numbered(1)).await;
    let leader = cluster.leader().await;
    let wiped = cluster.nodes.keys().copied().find(|id| *id != leader).unwrap();
    cluster.stop(wiped).await;
    std::fs::remove_dir_all(&cluster.nodes[&wiped].dir).unwrap();
    cluster.start(wiped).await;
    let proposed = cluster.propose(numbered(2)).await;
    eventually("calls are refused", 10, async || (cluster.handle(wiped).counters().peer_calls_refused > 3).then_some(())).await;
    let status = cluster.handle(wiped).status();
    assert!(status.applied_index < proposed.index && !status.is_member(), "it learnt nothing: {status:?}");
    let member = cluster.discover(cluster.nodes[&wiped].port).await;
    let error = cluster.handle(leader).add_learner(member, in_secs(5)).await.unwrap_err();
    assert_eq!(error, ChangeError::IdTaken { node: wiped });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_can_be_transferred() {
    let cluster = Cluster::led(Retention::production()).await;
    cluster.propose(numbered(1)).await;
    let leader = cluster.leader().await;
    let successor = cluster.nodes.keys().copied().find(|id| *id != leader).unwrap();
    assert_eq!(cluster.handle(leader).transfer_leader(Some(successor), in_secs(5)).await, Ok(successor));
    assert_eq!(cluster.leader().await, successor);
    cluster.propose(numbered(2)).await;
    let error = cluster.handle(leader).transfer_leader(None, in_secs(5)).await.unwrap_err();
    assert_eq!(error, ChangeError::NotLeader { leader: Some(successor) });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_joins_as_learner_and_is_promoted_when_caught_up() {
    let mut cluster = Cluster::led(Retention::production()).await;
    let proposed = cluster.propose(numbered(1)).await;
    cluster.add(4).await;
    let leader = cluster.handle(cluster.leader().await);
    assert_eq!(leader.promote(4, in_secs(5)).await, Err(ChangeError::NoMember { node: 4 }));
    let member = cluster.discover(cluster.nodes[&4].port).await;
    leader.add_learner(member.clone(), in_secs(5)).await.unwrap();
    leader.add_learner(member, in_secs(5)).await.unwrap();
    cluster.applied_everywhere(proposed.index, 15).await;
    let index = cluster.handle(4).read_index(in_secs(5)).await.unwrap();
    assert!(index >= proposed.index, "a learner reads too");
    leader.promote(4, in_secs(5)).await.unwrap();
    let line = leader.status().members.into_iter().find(|line| line.member.id == 4).unwrap();
    assert_eq!(line.kind, MemberKind::Voter);
    leader.remove(4, in_secs(5)).await.unwrap();
    assert_eq!(leader.status().members.len(), 3);
}

/// Also by a leader that knows of the removal from a snapshot alone.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_id_of_a_removed_node_is_never_reused() {
    let mut cluster = Cluster::led(Retention { log_entries_kept: 0, ..Retention::production() }).await;
    cluster.add(4).await;
    let leader = cluster.handle(cluster.leader().await);
    let member = cluster.discover(cluster.nodes[&4].port).await;
    leader.add_learner(member.clone(), in_secs(5)).await.unwrap();
    leader.remove(4, in_secs(5)).await.unwrap();
    assert_eq!(leader.add_learner(member.clone(), in_secs(5)).await, Err(ChangeError::IdTaken { node: 4 }));

    cluster.stop(4).await;
    let proposed = cluster.propose(numbered(1)).await;
    cluster.applied_everywhere(proposed.index, 15).await;
    for id in 1..=3 {
        let handle = cluster.handle(id);
        handle.build_snapshot().await;
        eventually("a snapshot", 10, async || (handle.status().snapshot_index >= proposed.index).then_some(())).await;
    }
    for id in 1..=3 {
        cluster.stop(id).await;
        cluster.start(id).await;
        cluster.leader().await;
    }
    let leader = cluster.handle(cluster.leader().await);
    assert_eq!(leader.add_learner(member, in_secs(5)).await, Err(ChangeError::IdTaken { node: 4 }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_healthy_majority_is_not_removed() {
    let mut cluster = Cluster::led(Retention::production()).await;
    let leader = cluster.leader().await;
    let others: Vec<u64> = cluster.nodes.keys().copied().filter(|id| *id != leader).collect();
    cluster.stop(others[0]).await;
    let refused = cluster.handle(leader).remove(others[1], in_secs(5)).await;
    assert_eq!(refused, Err(ChangeError::MajorityAtRisk { healthy: 1, needed: 2 }));
    assert_eq!(cluster.handle(leader).status().members.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rpcs_are_delivered_or_fail_as_not_delivered() {
    let mut cluster = Cluster::led(Retention::production()).await;
    let leader = cluster.leader().await;
    let others: Vec<u64> = cluster.nodes.keys().copied().filter(|id| *id != leader).collect();
    let caller = cluster.handle(others[0]);
    // Two of three may agree on a leader before the third has learned of it.
    eventually("the asker knows the leader", 10, async || (caller.status().leader == Some(leader)).then_some(())).await;
    let response = caller.call(Target::Leader, Bytes::from_static(b"hello"), in_secs(5)).await.unwrap();
    assert_eq!(response, format!("{leader} heard {}: hello", others[0]));
    let here = caller.call(Target::Node(others[0]), Bytes::from_static(b"me"), in_secs(5)).await.unwrap();
    assert_eq!(here, format!("{0} heard {0}: me", others[0]));
    let stranger = caller.call(Target::Node(9), Bytes::new(), in_secs(5)).await.unwrap_err();
    assert_eq!(stranger, RpcError::NotDelivered { reason: NotDelivered::NoMember { node: 9 } });
    cluster.stop(others[1]).await;
    let down = eventually("the connection is gone", 10, async || {
        match caller.call(Target::Node(others[1]), Bytes::new(), in_secs(2)).await {
            Err(RpcError::NotDelivered { reason }) => Some(reason),
            Ok(_) | Err(_) => None,
        }
    })
    .await;
    assert_eq!(down, NotDelivered::Unreachable { node: others[1] });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_becomes_fresh_and_a_cut_off_one_goes_stale() {
    let cluster = Cluster::led(Retention::production()).await;
    let proposed = cluster.propose(numbered(1)).await;
    let acknowledged = SystemClock::new().boot();
    for node in cluster.nodes.values() {
        let freshness = node.handle().freshness().into_owned();
        eventually("a later proof", 10, async || freshness.proof().filter(|proof| proof.as_of > acknowledged)).await;
        assert!(
            node.view.applied_index() >= proposed.index,
            "the published snapshot covers what was acknowledged before the proof"
        );
        freshness.ensure_fresh(Duration::from_secs(1)).await.unwrap();
    }
    let leader = cluster.leader().await;
    cluster.wires.cut(leader);
    let freshness = cluster.handle(leader).freshness().into_owned();
    eventually("the cut-off leader goes stale", 10, async || {
        (freshness.current_staleness().unwrap() > Duration::from_secs(2)).then_some(())
    })
    .await;
    assert!(freshness.ensure_fresh(Duration::from_secs(1)).await.is_err(), "and finds no fresher proof");
}

/// Adjacent builds are compatible: those without a heartbeat stream send each heartbeat as a unary call.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_heartbeat_of_an_older_build_is_answered() {
    let cluster = Cluster::led(Retention::production()).await;
    let leader = cluster.handle(cluster.leader().await).status();
    let follower = cluster.nodes.values().find(|node| node.id != leader.node).unwrap();
    let bytes = |uuid: u128| Bytes::copy_from_slice(&uuid.to_be_bytes());
    let route = wire::Route {
        cluster_id: bytes(leader.cluster_id),
        epoch: leader.epoch,
        group: 0,
        sender: leader.node,
        sender_store: bytes(leader.store_uuid),
        target: follower.id,
        target_store: bytes(follower.handle().status().store_uuid),
    };
    let beat = async |term| {
        let ballot = Some(wire::Ballot { term, node: leader.node, is_committed: true });
        let append = Some(wire::Append { ballot, ..wire::Append::default() });
        let address = format!("http://127.0.0.1:{}", follower.port);
        let mut client = PeerServiceClient::new(Endpoint::from_shared(address).unwrap().connect().await.unwrap());
        client.append(wire::AppendRequest { route: Some(route.clone()), append }).await.unwrap().into_inner().result.unwrap()
    };
    assert!(matches!(beat(leader.term).await, wire::append_response::Result::Success(_)));
    assert!(matches!(beat(0).await, wire::append_response::Result::Higher(_)), "nobody follows a leader of before");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_connected_to_the_wrong_peers_recover_when_the_names_are_corrected() {
    let mut cluster = Cluster::led(Retention::production()).await;
    for id in 1..=3 {
        cluster.stop(id).await;
    }
    cluster.wires.redirect((1..=3).map(|id| (cluster.nodes[&id].port, cluster.nodes[&(id % 3 + 1)].port)));
    for id in 1..=3 {
        cluster.start(id).await;
    }
    let ask = async |from: u64| cluster.handle(from).call(Target::Node(from % 3 + 1), numbered(0), in_secs(5)).await;
    for id in 1..=3 {
        assert_eq!(ask(id).await, Err(RpcError::NotDelivered { reason: NotDelivered::Identity { node: id % 3 + 1 } }));
        eventually("misdirected votes", 15, async || (cluster.handle(id).counters().peer_calls_refused > 2).then_some(())).await;
    }
    cluster.wires.redirect([]);
    let proposed = cluster.propose(numbered(1)).await;
    cluster.applied_everywhere(proposed.index, 15).await;
    for id in 1..=3 {
        eventually("an answer from the right peer", 15, async || ask(id).await.ok()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_is_initialized_only_when_every_member_answers_at_its_address() {
    let cluster = Cluster::started(Retention::production(), [].into()).await;
    let members = futures_util::future::join_all(cluster.nodes.values().map(|node| cluster.discover(node.port))).await;
    cluster.wires.redirect([(cluster.nodes[&3].port, cluster.nodes[&2].port)]);
    let refused = cluster.handle(1).initialize(members.clone()).await;
    assert!(matches!(refused, Err(ChangeError::InvalidMembers { .. })), "{refused:?}");
    cluster.wires.redirect([]);
    cluster.handle(1).initialize(members).await.unwrap();
}

/// The first delayed acknowledgement commits an entry, which sends a commit notice to the other follower. That follower's delayed
/// acknowledgement must not count as the response to the notice.
#[tokio::test]
async fn acknowledgements_from_before_a_read_do_not_confirm_it() {
    let cluster = Cluster::led(Retention::production()).await;
    let settled = cluster.propose(numbered(0)).await.index;
    cluster.applied_everywhere(settled, 15).await;
    let id = cluster.leader().await;
    let (leader, followers) = (cluster.handle(id), [id % 3 + 1, (id + 1) % 3 + 1]);
    for follower in followers {
        cluster.wires.delay_responses(follower);
    }
    let proposed = leader.propose(numbered(1), Priority::Ordinary, in_secs(0) + Duration::from_millis(300)).await;
    assert!(proposed.is_err(), "no acknowledgement has arrived");
    cluster.wires.drop_requests(id);
    let rounds = leader.counters().read_rounds;
    let deliver = async {
        // The read belongs to the round after the one that is running.
        eventually("the next round", 15, async || (leader.counters().read_rounds > rounds).then_some(())).await;
        cluster.wires.deliver_responses(followers[0]);
        eventually("the commit", 15, async || (leader.status().applied_index > settled).then_some(())).await;
        cluster.wires.deliver_responses(followers[1]);
    };
    let (read, _) = tokio::join!(leader.read_index(in_secs(2)), tokio::time::timeout_at(in_secs(2), deliver));
    assert!(read.is_err(), "no follower received a request after the read began, yet it returned {read:?}");
}
