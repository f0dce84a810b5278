//! `cluster`: membership, settings, comparison of nodes. Backups, new epochs and tokens have files of their own.

use tidegate_client::admin::v1 as admin;
use tidegate_client::admin::v1::WebhookStatus;
use tidegate_client::{Client, Consistency};
use tidegate_manifest::print::Value;
use tidegate_model::{SettingsChange, Timestamp};
use tidegate_proto::storage::v1::ParkedMessage;

use super::{backup, new_epoch, token};
use crate::cli::{Cluster, Output};
use crate::exit::{Failure, Outcome};
use crate::output::{map, note, number, print, print_documents, signed, text};
use crate::time::instant;

/// Runs a cluster command.
pub async fn cluster(client: &Client, output: Output, command: &Cluster) -> Outcome {
    match command {
        Cluster::Init { peers } => {
            let answer = client.cluster_init(peers).await?;
            print_members(output, &answer.members);
        }
        Cluster::Join { peer } => {
            let answer = client.cluster_join(peer).await?;
            print_members(output, answer.member.as_slice());
        }
        Cluster::AddLearner { peer } => {
            let answer = client.cluster_add_learner(peer).await?;
            print_members(output, answer.member.as_slice());
        }
        Cluster::Promote { node } => {
            client.cluster_promote(*node).await?;
            note(format!("node {node} votes"));
        }
        Cluster::Remove { node } => {
            client.cluster_remove(*node).await?;
            note(format!("node {node} is no member any more; its id is never used again"));
        }
        Cluster::TransferLeader { to } => {
            let leader = client.cluster_transfer_leader(*to).await?;
            note(format!("node {leader} leads"));
        }
        Cluster::Status => status(client, output).await?,
        Cluster::Settings { changes } => settings(client, output, changes).await?,
        Cluster::Webhooks => webhooks(client, output).await?,
        Cluster::Verify => verify(client, output).await?,
        Cluster::Token(command) => token::token(client, output, command).await?,
        Cluster::Backup(arguments) => backup::backup(client, output, arguments).await?,
        Cluster::RestoreFiles { from } => backup::transfer::restore_files(client, from).await?,
        Cluster::Restore(arguments) => new_epoch::restore(output, arguments)?,
        Cluster::Recover(arguments) => new_epoch::recover(output, arguments)?,
    }
    Ok(())
}

async fn status(client: &Client, output: Output) -> Outcome {
    let status = client.cluster_status().await?;
    if output == Output::Table {
        print_members(output, &status.members);
        note(format!(
            "node {} answers: leader {}, term {}, applied {}, config version {}, staleness {}",
            status.node,
            status.leader.map_or("unknown".to_owned(), |id| id.to_string()),
            status.term,
            status.applied_index,
            status.config_version,
            status.staleness_ms.map_or("unknown".to_owned(), |ms| format!("{ms} ms")),
        ));
        if !status.unready.is_empty() {
            note(format!("node {} answers no checks now: {}", status.node, status.unready));
        }
        alarms(&status).iter().for_each(|alarm| note(format!("ALARM: {alarm}")));
        return Ok(());
    }
    let value = map([
        ("node", number(Some(status.node))),
        ("cluster_id", text(&status.cluster_id)),
        ("epoch", number(Some(status.epoch))),
        ("term", number(Some(status.term))),
        ("leader", number(status.leader)),
        ("role", text(role_name(status.role()))),
        ("last_index", number(Some(status.last_index))),
        ("committed_index", number(Some(status.committed_index))),
        ("applied_index", number(Some(status.applied_index))),
        ("snapshot_index", number(Some(status.snapshot_index))),
        ("config_version", number(Some(status.config_version))),
        ("digest", text(&status.digest)),
        ("staleness_ms", number(status.staleness_ms)),
        ("ready", Value::Bool(status.ready)),
        ("unready", text(&status.unready)),
        ("disk_low", Value::Bool(status.is_disk_low)),
        ("clock_ahead_ms", signed(status.clock_ahead_ms)),
        ("build", text(&status.build)),
        ("alarms", Value::List(alarms(&status).into_iter().map(Value::text).collect())),
        ("members", Value::List(status.members.iter().map(member).collect())),
    ]);
    print(output, &value, &[]);
    Ok(())
}

/// What somebody must look at, in words; the pages of the runbook say what to do.
fn alarms(status: &admin::GetStatusResponse) -> Vec<String> {
    let node = status.node;
    let diverged =
        status.has_diverged.then(|| format!("node {node} has diverged and serves nothing: docs/runbook/divergence-alarm.md"));
    let poison = Some(&status.poison).filter(|reason| !reason.is_empty()).map(|reason| format!("node {node} stops: {reason}"));
    let disk = status
        .is_disk_low
        .then(|| format!("node {node} is nearly out of disk, only emergency writes are taken: docs/runbook/disk-full.md"));
    let clock = status
        .clock_ahead_ms
        .map(|ms| format!("the clock of node {node} is {ms} ms ahead of the others: docs/runbook/clock-wrong.md"));
    let own = [diverged, poison, disk, clock].into_iter().flatten();
    own.chain(status.members.iter().filter(|member| member.id != node).filter_map(trouble)).collect()
}

/// What is wrong with another member.
fn trouble(member: &admin::Member) -> Option<String> {
    let (id, why) = (member.id, &member.why);
    match member.state() {
        admin::MemberState::Away => {
            let since = away_since(member).map_or_else(String::new, |since| format!(" since {since}"));
            let why = if why.is_empty() { String::new() } else { format!(": it {why}") };
            Some(format!("node {id} is away{since}{why}; docs/runbook/nodes-down.md"))
        }
        admin::MemberState::Up if !why.is_empty() => Some(format!("node {id} answers no checks: {why}")),
        admin::MemberState::Up | admin::MemberState::Unspecified => None,
    }
}

/// To the second, RFC 3339.
fn away_since(member: &admin::Member) -> Option<String> {
    member.away_since_ms.map(|ms| Timestamp::from_secs(ms.div_euclid(1_000)).to_string())
}

fn role_name(role: admin::NodeRole) -> &'static str {
    match role {
        admin::NodeRole::Unspecified => "",
        admin::NodeRole::Leader => "leader",
        admin::NodeRole::Follower => "follower",
        admin::NodeRole::Candidate => "candidate",
        admin::NodeRole::Learner => "learner",
        admin::NodeRole::Stopped => "stopped",
    }
}

fn member(member: &admin::Member) -> Value {
    let kind = match member.kind() {
        admin::MemberKind::Unspecified => "",
        admin::MemberKind::Voter => "voter",
        admin::MemberKind::Learner => "learner",
    };
    let state = match member.state() {
        admin::MemberState::Unspecified => "unknown",
        admin::MemberState::Up => "up",
        admin::MemberState::Away => "away",
    };
    map([
        ("id", number(Some(member.id))),
        ("kind", text(kind)),
        ("state", text(state)),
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
    let columns = [
        ("node", "id"),
        ("kind", "kind"),
        ("state", "state"),
        ("device", "device"),
        ("admin", "admin"),
        ("peer", "peer"),
        ("lag", "lag"),
        ("heard ms ago", "heard_ago_ms"),
        ("clock offset ms", "wall_offset_ms"),
    ];
    print_documents(output, members.iter().map(member).collect(), &columns);
}

async fn settings(client: &Client, output: Output, changes: &[String]) -> Outcome {
    if !changes.is_empty() {
        let answer = client.cluster_update_settings(&settings_change(changes)?, &client.request_id()).await?;
        note(format!("settings are at version {} from config version {} on", answer.version, answer.config_version));
    }
    let settings = client.cluster_settings(Consistency::Linearizable).await?.settings.unwrap_or_default();
    let value = map([
        ("history_versions_max", number(Some(u64::from(settings.history_versions_max)))),
        ("audit_records_max", number(Some(settings.audit_records_max))),
        ("cluster_version", number(Some(u64::from(settings.cluster_version)))),
        ("version", number(Some(settings.version))),
    ]);
    let columns = [
        ("history versions", "history_versions_max"),
        ("audit records", "audit_records_max"),
        ("cluster version", "cluster_version"),
        ("rev", "version"),
    ];
    print(output, &value, &columns);
    Ok(())
}

fn settings_change(pairs: &[String]) -> Outcome<SettingsChange> {
    let mut change = SettingsChange::default();
    for pair in pairs {
        let bad = |rule: &str| Failure::usage(format!("settings: {pair:?} {rule}"));
        let (key, value) = pair.split_once('=').ok_or_else(|| bad("must be KEY=VALUE"))?;
        let value: u64 = value.parse().map_err(|_| bad("must have a whole number"))?;
        let small = || u32::try_from(value).map_err(|_| bad("must be below 2^32"));
        match key {
            "history_versions_max" => change.history_versions_max = Some(small()?),
            "audit_records_max" => change.audit_records_max = Some(value),
            "cluster_version" => change.cluster_version = Some(small()?),
            "expected_version" => change.expected_version = Some(value),
            _ => return Err(bad("must name history_versions_max, audit_records_max, cluster_version or expected_version")),
        }
    }
    Ok(change)
}

/// Whom webhooks tell what, and how far they were told.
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
    let shown = |webhook: WebhookStatus| {
        let state = webhook.state.unwrap_or_default();
        map([
            ("id", text(webhook.id)),
            ("receiver", text(webhook.receiver)),
            ("events", Value::List(webhook.events.iter().map(text).collect())),
            ("product", text(webhook.product.unwrap_or_default())),
            ("config_version", number(Some(state.config_version))),
            ("event_position", number(Some(state.event_position))),
            ("failing_since", state.failing_since_ms.map_or(Value::Null, instant)),
            ("error", text(state.error)),
            ("given_up_count", number(Some(state.parked.len() as u64))),
            ("given_up", Value::List(state.parked.iter().map(parked).collect())),
        ])
    };
    let webhooks = client.webhooks().await?.into_iter().map(shown).collect();
    let columns = [
        ("id", "id"),
        ("receiver", "receiver"),
        ("product", "product"),
        ("told up to", "config_version"),
        ("failing since", "failing_since"),
        ("error", "error"),
        ("given up", "given_up_count"),
    ];
    print_documents(output, webhooks, &columns);
    Ok(())
}

async fn verify(client: &Client, output: Output) -> Outcome {
    let answer = client.cluster_verify().await?;
    let nodes = answer
        .nodes
        .iter()
        .map(|node| {
            map([
                ("node", number(Some(node.node))),
                ("config_version", number(Some(node.config_version))),
                ("digest", text(&node.digest)),
                ("error", text(&node.error)),
            ])
        })
        .collect();
    let columns = [("node", "node"), ("config version", "config_version"), ("digest", "digest"), ("error", "error")];
    print_documents(output, nodes, &columns);
    if answer.agree { Ok(()) } else { Err(disagreement(&answer.nodes)) }
}

/// What `verify` found instead of agreement. Only two digests of one config version that differ are divergence; a node that could not
/// be compared may be as good as the others, and nothing of it must be thrown away for that.
fn disagreement(nodes: &[admin::NodeDigest]) -> Failure {
    let (compared, missing): (Vec<_>, Vec<_>) = nodes.iter().partition(|node| !node.digest.is_empty());
    let version = |node: &admin::NodeDigest| (node.epoch, node.config_version);
    let differs = |one: &&admin::NodeDigest| {
        compared
            .iter()
            .find(|other| version(one) == version(other) && one.digest != other.digest)
            .map(|other| (one.node, other.node))
    };
    if let Some((one, other)) = compared.iter().find_map(differs) {
        return Failure::Refused(format!(
            "DIVERGED: nodes {one} and {other} have different digests at the same config version\n  see \
             docs/runbook/divergence-alarm.md"
        ));
    }
    let missing: Vec<String> = missing.iter().map(|node| format!("node {} {}", node.node, node.error)).collect();
    let missing = if missing.is_empty() { "nodes are at different config versions".to_owned() } else { missing.join(", ") };
    let agreed = match compared.len() {
        0 => "nothing was compared",
        1 => "one node answered",
        _ => "the nodes that answered agree",
    };
    Failure::Unreachable(format!("NOT_COMPARED: {missing}; {agreed}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(node: u64, config_version: u64, digest: &str, error: &str) -> admin::NodeDigest {
        admin::NodeDigest { node, epoch: 1, config_version, digest: digest.to_owned(), error: error.to_owned() }
    }

    #[test]
    fn a_node_that_cannot_be_asked_has_not_diverged() {
        let away = node(3, 0, "", "cannot be reached");
        let failure = disagreement(&[node(1, 7, "aa", ""), node(2, 7, "aa", ""), away.clone()]);
        assert!(matches!(failure, Failure::Unreachable(_)), "{failure}");
        let text = failure.to_string();
        assert!(text.starts_with("NOT_COMPARED: node 3 cannot be reached; the nodes that answered agree"), "{text}");
        let failure = disagreement(&[node(1, 7, "aa", ""), node(2, 7, "bb", ""), away]);
        assert!(matches!(failure, Failure::Refused(_)), "{failure}");
        assert!(failure.to_string().starts_with("DIVERGED: nodes 1 and 2 "), "{failure}");
    }

    #[test]
    fn other_config_versions_say_nothing_of_each_other() {
        let failure = disagreement(&[node(1, 7, "aa", ""), node(2, 6, "bb", "")]);
        assert!(failure.to_string().starts_with("NOT_COMPARED: nodes are at different config versions"), "{failure}");
    }
}
