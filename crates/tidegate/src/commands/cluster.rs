//! `cluster`: membership, status, settings, webhooks and digest verification.

use std::time::Duration;

use tidegate_client::admin::v1 as admin;
use tidegate_client::admin::v1::WebhookStatus;
use tidegate_client::{Client, Consistency, Endpoint};
use tidegate_manifest::print::Value;
use tidegate_model::SettingsChange;
use tidegate_planning::diagnosis::{alarms, away_since, diverged_fleet_pair, diverged_pair};
use tidegate_proto::storage::v1::ParkedMessage;
use tokio::time::Instant;

use super::{backup, token};
use crate::cli::{Cluster, Output};
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, note, number, print, print_documents, signed, text};
use crate::progress;
use crate::time::instant;

const VERIFY_RETRY_DELAY: Duration = Duration::from_millis(200);

/// Runs a cluster command.
pub async fn cluster(client: &Client, output: Output, command: &Cluster) -> Outcome {
    match command {
        Cluster::Init { peers } => print_members(output, &client.cluster_init(peers).await?.members),
        Cluster::Join { peer } => print_members(output, client.cluster_join(peer_address(peer)?).await?.member.as_slice()),
        Cluster::AddLearner { peer } => {
            print_members(output, client.cluster_add_learner(peer_address(peer)?).await?.member.as_slice())
        }
        Cluster::Promote { node } => {
            client.cluster_promote(*node).await?;
            note(format!("promoted node {node} to voter"));
        }
        Cluster::Remove { node } => {
            client.cluster_remove(*node).await?;
            note(format!("removed node {node}; its ID cannot be reused"));
        }
        Cluster::TransferLeader { to } => {
            let leader = client.cluster_transfer_leader(*to).await?;
            note(format!("node {leader} is now the leader"));
        }
        Cluster::Drain { node, undo } => {
            client.cluster_drain(*node, *undo).await?;
            note(format!("node {node} is {}", if *undo { "back in service" } else { "drained" }));
        }
        Cluster::Status => status(client, output).await?,
        Cluster::Settings { changes } => settings(client, output, changes).await?,
        Cluster::Webhooks => webhooks(client, output).await?,
        Cluster::Verify => verify(client, output).await?,
        Cluster::RecoveryKey => crate::output::print_line(client.recovery_key().await?),
        Cluster::RotateKeys { compromised } => super::rotate_keys::rotate_keys(client, *compromised).await?,
        Cluster::GrantAdmin(_) | Cluster::Restore(_) | Cluster::Recover(_) => {
            unreachable!("they need no client, so `main` runs them")
        }
        Cluster::Token(command) => token::token(client, output, command).await?,
        Cluster::Backup(arguments) => backup::backup(client, output, arguments).await?,
        Cluster::RestoreFiles { from } => backup::transfer::restore_files(client, from).await?,
    }
    Ok(())
}

/// Rejects a malformed address, which the cluster would report as an unreachable node.
fn peer_address(address: &str) -> Outcome<&str> {
    if Endpoint::parse(address).is_ok_and(|endpoint| endpoint.authority() == address) {
        return Ok(address);
    }
    Err(Failure::usage(format!("{address:?} must be the HOST:PORT of the node's peer listener, e.g. node-4:7600")))
}

async fn failing_tasks(client: &Client, status: &tidegate_client::admin::v1::GetStatusResponse) -> Vec<String> {
    let present = status.members.iter().filter(|member| member.state() != tidegate_client::admin::v1::MemberState::Away);
    super::doctor::failing_tasks(client, present).await.iter().map(|task| format!("{} {}", task.about, task.found)).collect()
}

async fn status(client: &Client, output: Output) -> Outcome {
    let status = client.cluster_status().await?;
    let alarms: Vec<String> = alarms(&status).into_iter().chain(failing_tasks(client, &status).await).collect();
    if output == Output::Table {
        print_members(output, &status.members);
        note(format!(
            "node {} answers: leader {}, term {}, applied {}, config version {}, staleness {}, build {}",
            status.node,
            status.leader.map_or("unknown".to_owned(), |id| id.to_string()),
            status.term,
            status.applied_index,
            status.config_version,
            status.staleness_ms.map_or("unknown".to_owned(), |ms| format!("{ms} ms")),
            status.build,
        ));
        if !status.unready.is_empty() {
            note(format!("node {} is not serving checks: {}", status.node, status.unready));
        }
        alarms.iter().for_each(|alarm| note(format!("ALARM: {alarm}")));
        return Ok(());
    }
    let value = map([
        ("node", number(status.node)),
        ("cluster_id", text(&status.cluster_id)),
        ("epoch", number(status.epoch)),
        ("term", number(status.term)),
        ("leader", number(status.leader)),
        ("role", text(short_name(status.role().as_str_name()).unwrap_or_default())),
        ("last_index", number(status.last_index)),
        ("committed_index", number(status.committed_index)),
        ("applied_index", number(status.applied_index)),
        ("snapshot_index", number(status.snapshot_index)),
        ("config_version", number(status.config_version)),
        ("digest", text(&status.digest)),
        ("staleness_ms", number(status.staleness_ms)),
        ("ready", Value::Bool(status.ready)),
        ("unready", text(&status.unready)),
        ("disk_low", Value::Bool(status.is_disk_low)),
        ("clock_ahead_ms", signed(status.clock_ahead_ms)),
        ("build", text(&status.build)),
        ("alarms", Value::List(alarms.into_iter().map(Value::text).collect())),
        ("members", Value::List(status.members.iter().map(member).collect())),
    ]);
    print(output, &value, &[]);
    Ok(())
}

/// The last word of a protobuf enum value's name, in lowercase; `None` for `UNSPECIFIED`.
fn short_name(name: &str) -> Option<String> {
    name.rsplit('_').next().filter(|word| *word != "UNSPECIFIED").map(str::to_ascii_lowercase)
}

fn member(member: &admin::Member) -> Value {
    map([
        ("id", number(member.id)),
        ("kind", text(short_name(member.kind().as_str_name()).unwrap_or_default())),
        ("state", text(short_name(member.state().as_str_name()).as_deref().unwrap_or("unknown"))),
        ("away_since", text(away_since(member).unwrap_or_default())),
        ("why", text(&member.why)),
        ("device", text(&member.device_addr)),
        ("admin", text(&member.admin_addr)),
        ("peer", text(&member.peer_addr)),
        ("matched_index", number(member.matched_index)),
        ("lag", number(member.lag)),
        ("heard_ago_ms", number(member.heard_ago_ms)),
        ("wall_offset_ms", signed(member.wall_offset_ms)),
        ("supported_version", number(member.supported_version.map(u64::from))),
    ])
}

fn print_members(output: Output, members: &[admin::Member]) {
    let columns =
        columns("node=id, kind, state, device, admin, peer, lag, heard ms ago=heard_ago_ms, clock offset ms=wall_offset_ms");
    print_documents(output, members.iter().map(member).collect(), &columns);
}

async fn settings(client: &Client, output: Output, changes: &[String]) -> Outcome {
    if !changes.is_empty() {
        let change = settings_change(changes)?;
        let response = client.cluster_update_settings(&change, &client.request_id()).await?;
        note(format!("updated settings to revision {} at config version {}", response.version, response.config_version));
    }
    let settings = client.cluster_settings(Consistency::Linearizable).await?.settings.unwrap_or_default();
    let value = map([
        ("history_versions_max", number(u64::from(settings.history_versions_max))),
        ("audit_records_max", number(settings.audit_records_max)),
        ("cluster_version", number(u64::from(settings.cluster_version))),
        ("version", number(settings.version)),
    ]);
    let columns = columns("history versions=history_versions_max, audit records=audit_records_max, cluster_version, rev=version");
    print(output, &value, &columns);
    Ok(())
}

fn settings_change(pairs: &[String]) -> Outcome<SettingsChange> {
    let mut change = SettingsChange::default();
    for pair in pairs {
        let bad = |rule: &str| Failure::usage(format!("settings: {pair:?} {rule}"));
        let (key, value) = pair.split_once('=').ok_or_else(|| bad("must be KEY=VALUE"))?;
        let value: u64 = value.parse().map_err(|_| bad("must have a non-negative integer value"))?;
        let small = || u32::try_from(value).map_err(|_| bad("must be below 2^32"));
        match key {
            "history_versions_max" => change.history_versions_max = Some(small()?),
            "audit_records_max" => change.audit_records_max = Some(value),
            "expected_version" => change.expected_version = Some(value),
            _ => return Err(bad("must set history_versions_max, audit_records_max or expected_version")),
        }
    }
    Ok(change)
}

async fn webhooks(client: &Client, output: Output) -> Outcome {
    let parked = |parked: &ParkedMessage| {
        map([
            ("id", text(&parked.id)),
            ("event", text(&parked.kind)),
            ("subject", text(&parked.subject)),
            ("at", instant(parked.at_ms)),
            ("error", text(&parked.error)),
        ])
    };
    let row = |webhook: WebhookStatus| {
        let state = webhook.state.unwrap_or_default();
        map([
            ("id", text(webhook.id)),
            ("receiver", text(webhook.receiver)),
            ("events", Value::List(webhook.events.iter().map(text).collect())),
            ("product", text(webhook.product.unwrap_or_default())),
            ("config_version", number(state.config_version)),
            ("event_position", number(state.event_position)),
            ("failing_since", state.failing_since_ms.map_or(Value::Null, instant)),
            ("error", text(state.error)),
            ("given_up_count", number(state.parked.len() as u64)),
            ("given_up", Value::List(state.parked.iter().map(parked).collect())),
        ])
    };
    let webhooks = client.webhooks().await?.into_iter().map(row).collect();
    let columns = columns("id, receiver, product, told up to=config_version, failing_since, error, given up=given_up_count");
    print_documents(output, webhooks, &columns);
    Ok(())
}

/// Compares the digests. Waits up to `--timeout` for nodes that are starting or catching up.
async fn verify(client: &Client, output: Output) -> Outcome {
    let deadline = Instant::now() + client.options().deadline;
    let (mut throttle, mut warned) = (progress::Throttle::new(), std::collections::BTreeSet::new());
    let response = loop {
        let response = client.cluster_verify().await?;
        // The node may have replaced its store before the next request.
        let has_store_error = |node: &&admin::NodeDigest| !node.error.is_empty() && node.error == node.fleet_error;
        for node in response.nodes.iter().filter(has_store_error).filter(|node| warned.insert(node.node)) {
            note(format!("warning: node {} {}; its log names any damaged file", node.node, node.error));
        }
        if response.agree || divergence(&response.nodes).is_some() || Instant::now() >= deadline {
            break response;
        }
        throttle.note(|| format!("waiting: {}", not_compared(&response.nodes)));
        tokio::time::sleep(VERIFY_RETRY_DELAY).await;
    };
    let nodes = response.nodes.iter().map(|node| {
        map([
            ("node", number(node.node)),
            ("config_version", number(node.config_version)),
            ("digest", text(&node.digest)),
            ("error", text(&node.error)),
            ("fleet_index", number((!node.fleet_digest.is_empty()).then_some(node.fleet_index))),
            ("fleet_digest", text(&node.fleet_digest)),
            ("fleet_state", text(fleet_state(node))),
        ])
    });
    print_documents(output, nodes.collect(), &columns("node, config_version, digest, fleet_state, error"));
    if response.agree { Ok(()) } else { Err(disagreement(&response.nodes)) }
}

/// The fleet digest with its log index, or why there is none.
fn fleet_state(node: &admin::NodeDigest) -> String {
    match (node.fleet_digest.as_str(), node.fleet_error.as_str()) {
        ("", error) => format!("not compared: {error}"),
        (digest, _) => format!("{digest} at {}", node.fleet_index),
    }
}

/// The first two nodes whose states differ, and in what.
fn divergence(nodes: &[admin::NodeDigest]) -> Option<((u64, u64), &'static str)> {
    let config = diverged_pair(nodes).zip(Some("digests at the same config version"));
    config.or_else(|| diverged_fleet_pair(nodes).zip(Some("fleet state at the same index of the event log")))
}

/// Distinguishes divergence from an incomplete comparison, which is no reason to discard a node's data.
fn disagreement(nodes: &[admin::NodeDigest]) -> Failure {
    if let Some(((one, other), what)) = divergence(nodes) {
        let runbook = "docs/runbook/divergence-alarm.md";
        return Failure::Refused(format!("DIVERGED: nodes {one} and {other} have different {what}\n  see {runbook}"));
    }
    let agreed = match nodes.iter().filter(|node| !node.digest.is_empty()).count() {
        0 => "nothing was compared",
        1 => "one node responded",
        _ => "the nodes that responded agree",
    };
    Failure::Unreachable(format!("NOT_COMPARED: {}; {agreed}", not_compared(nodes)))
}

/// Why a comparison is incomplete.
fn not_compared(nodes: &[admin::NodeDigest]) -> String {
    let missing = nodes.iter().filter(|node| node.digest.is_empty());
    let missing: Vec<String> = missing.map(|node| format!("node {} {}", node.node, node.error)).collect();
    if missing.is_empty() { "nodes are at different config versions".to_owned() } else { missing.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(node: u64, config_version: u64, digest: &str, error: &str) -> admin::NodeDigest {
        admin::NodeDigest {
            node,
            epoch: 1,
            config_version,
            digest: digest.to_owned(),
            error: error.to_owned(),
            ..Default::default()
        }
    }

    #[test]
    fn an_unreachable_node_has_not_diverged() {
        let away = node(3, 0, "", "cannot be reached");
        let failure = disagreement(&[node(1, 7, "aa", ""), node(2, 7, "aa", ""), away.clone()]);
        assert!(matches!(failure, Failure::Unreachable(_)), "{failure}");
        let text = failure.to_string();
        assert!(text.starts_with("NOT_COMPARED: node 3 cannot be reached; the nodes that responded agree"), "{text}");
        let failure = disagreement(&[node(1, 7, "aa", ""), node(2, 7, "bb", ""), away]);
        assert!(matches!(failure, Failure::Refused(_)), "{failure}");
        assert!(failure.to_string().starts_with("DIVERGED: nodes 1 and 2 "), "{failure}");
    }

    #[test]
    fn different_fleet_digests_are_divergence() {
        let fleet =
            |id, digest: &str| admin::NodeDigest { fleet_index: 9, fleet_digest: digest.to_owned(), ..node(id, 7, "aa", "") };
        let failure = disagreement(&[fleet(1, ""), fleet(2, "cc"), fleet(3, "dd")]);
        assert!(failure.to_string().starts_with("DIVERGED: nodes 2 and 3 have different fleet state"), "{failure}");
    }

    #[test]
    fn different_config_versions_are_not_comparable() {
        let failure = disagreement(&[node(1, 7, "aa", ""), node(2, 6, "bb", "")]);
        assert!(failure.to_string().starts_with("NOT_COMPARED: nodes are at different config versions"), "{failure}");
    }
}
