//! Alarms in a node's status, and divergence between nodes.

use tidegate_model::Timestamp;
use tidegate_proto::admin::v1 as admin;

/// Two nodes with different digests at the same epoch and config version. A node without a digest proves nothing.
pub fn diverged_pair(nodes: &[admin::NodeDigest]) -> Option<(u64, u64)> {
    let compared = || nodes.iter().filter(|node| !node.digest.is_empty());
    let version = |node: &admin::NodeDigest| (node.epoch, node.config_version);
    compared().find_map(|one| {
        let other = compared().find(|other| version(one) == version(other) && one.digest != other.digest)?;
        Some((one.node, other.node))
    })
}

/// Two nodes whose fleet digests differ at the same index of the event log.
pub fn diverged_fleet_pair(nodes: &[admin::NodeDigest]) -> Option<(u64, u64)> {
    let mut compared = nodes.iter().filter(|node| !node.fleet_digest.is_empty());
    let one = compared.next()?;
    let other = compared.find(|other| one.fleet_index == other.fleet_index && one.fleet_digest != other.fleet_digest)?;
    Some((one.node, other.node))
}

/// Conditions in one node's status that need an operator, with their runbook pages.
pub fn alarms(status: &admin::GetStatusResponse) -> Vec<String> {
    let node = status.node;
    let diverged =
        status.has_diverged.then(|| format!("node {node} has diverged and serves nothing: docs/runbook/divergence-alarm.md"));
    let poison =
        Some(&status.poison).filter(|reason| !reason.is_empty()).map(|reason| format!("node {node} has stopped: {reason}"));
    let disk = status
        .is_disk_low
        .then(|| format!("node {node} is nearly out of disk space and accepts only emergency writes: docs/runbook/disk-full.md"));
    let clock = status
        .clock_ahead_ms
        .map(|ms| format!("the clock of node {node} is {ms} ms ahead of the others: docs/runbook/clock-wrong.md"));
    let fleet = Some(&status.fleet_state_unavailable)
        .filter(|reason| !reason.is_empty())
        .map(|reason| format!("node {node}: {reason}; docs/runbook/nodes-down.md"));
    let own = [diverged, poison, fleet, disk, clock].into_iter().flatten();
    own.chain(status.members.iter().filter(|member| member.id != node).filter_map(member_alarm)).collect()
}

fn member_alarm(member: &admin::Member) -> Option<String> {
    let (id, why) = (member.id, &member.why);
    match member.state() {
        admin::MemberState::Away => {
            let since = away_since(member).map_or_else(String::new, |since| format!(" since {since}"));
            let why = if why.is_empty() { String::new() } else { format!(": it {why}") };
            Some(format!("node {id} is away{since}{why}; docs/runbook/nodes-down.md"))
        }
        admin::MemberState::Up if !why.is_empty() => Some(format!("node {id} is not serving checks: {why}")),
        admin::MemberState::Up | admin::MemberState::Unspecified => None,
    }
}

/// When a member became unreachable, in RFC 3339 to the second.
pub fn away_since(member: &admin::Member) -> Option<String> {
    member.away_since_ms.map(|ms| Timestamp::from_secs(ms.div_euclid(1_000)).to_string())
}
