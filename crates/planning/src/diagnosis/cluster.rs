//! Health checks on the status that each node reports.

use tidegate_model::Timestamp;
use tidegate_proto::admin::v1::{GetStatusResponse, Member, MemberKind, MemberState};

use super::{Finding, START_NODES};
use crate::plural;

const DAY_MS: i64 = 86_400_000;
/// Warn about certificates that expire sooner.
const CERTIFICATE_DAYS: i64 = 21;
/// Warn if the latest backup is older.
const BACKUP_DAYS: i64 = 2;
/// More clock skew than this noticeably shifts ramps and schedules.
const CLOCK_MS: i64 = 500;
/// Warn below this share of free disk space.
const FREE_PERCENT: u64 = 10;
/// The result of probing a node at its advertised addresses.
pub struct NodeProbe {
    /// The cluster's view of the node.
    pub member: Member,
    /// The node's own status, or the error of the request.
    pub status: Result<GetStatusResponse, String>,
    /// The error from connecting to its device listener, if any.
    pub device_error: Option<String>,
}

/// Runs all cluster checks. `tokens` is the number of API tokens, if the caller may list them.
pub fn of_cluster(nodes: &[NodeProbe], tokens: Option<usize>, now: Timestamp) -> Vec<Finding> {
    let mut findings = of_members(nodes, now);
    findings.splice(2..2, nodes.iter().flat_map(listeners));
    findings.extend(tokens.map(|count| tokens_of(count, nodes)));
    findings
}

/// The checks that need only the status of the nodes, however it was fetched.
pub fn of_members(nodes: &[NodeProbe], now: Timestamp) -> Vec<Finding> {
    let mut findings = vec![members(nodes), clocks(nodes)];
    findings.extend(statuses(nodes).flat_map(faults));
    findings.extend([disks(nodes), certificates(nodes, now), versions(nodes)].into_iter().flatten());
    findings.push(backups(nodes, now));
    findings
}

fn statuses(nodes: &[NodeProbe]) -> impl Iterator<Item = &GetStatusResponse> {
    nodes.iter().filter_map(|node| node.status.as_ref().ok())
}

fn members(nodes: &[NodeProbe]) -> Finding {
    let voters: Vec<&Member> =
        nodes.iter().map(|node| &node.member).filter(|member| member.kind() == MemberKind::Voter).collect();
    // The cluster takes seconds to notice a stopped node, and does not notice at all without a leader.
    let is_away =
        |node: &&NodeProbe| node.member.state() == MemberState::Away || (node.status.is_err() && node.device_error.is_some());
    let away: Vec<String> = nodes.iter().filter(is_away).map(|node| node.member.id.to_string()).collect();
    let (count, spare) = (voters.len(), voters.len().saturating_sub(1) / 2);
    match away.as_slice() {
        [] => {}
        [node] => return Finding::problem("members", format!("node {node} is unreachable"), START_NODES),
        nodes => return Finding::problem("members", format!("nodes {} are unreachable", nodes.join(" and ")), START_NODES),
    }
    match count {
        0..=2 => Finding::warning(
            "members",
            format!("{}: writes stop if one fails", plural(count, "voter")),
            "add nodes: tidegate join-token create node; with your own certificates, tidegate cluster join HOST:PORT",
        ),
        _ if count.is_multiple_of(2) => {
            let found = format!("{count} voters tolerate {}, the same as {}", plural(spare, "failure"), count - 1);
            Finding::warning("members", found, "use an odd number of voters")
        }
        _ => Finding::ok("members", format!("{count} voters, all up; {spare} may fail")),
    }
}

fn clocks(nodes: &[NodeProbe]) -> Finding {
    let offsets = nodes.iter().filter_map(|node| Some((node.member.id, node.member.wall_offset_ms?)));
    let worst = offsets.max_by_key(|(_, offset)| offset.abs());
    let alarm = statuses(nodes).find_map(|status| Some((status.node, status.clock_ahead_ms?)));
    let describe = |(id, ms): (u64, i64)| format!("the clock of node {id} differs by {ms} ms");
    match (alarm, worst) {
        (Some(alarm), _) => Finding::problem("clocks", describe(alarm), "tidegate explain clock-wrong"),
        (None, Some(worst)) if worst.1.abs() > CLOCK_MS => {
            Finding::warning("clocks", describe(worst), "synchronize clocks with NTP: tidegate explain clock-wrong")
        }
        _ => Finding::ok("clocks", format!("within {} ms of each other", worst.map_or(0, |(_, offset)| offset.abs()))),
    }
}

/// Reports unreachable listeners.
fn listeners(node: &NodeProbe) -> Vec<Finding> {
    let Member { id, admin_addr, device_addr, .. } = &node.member;
    let about = format!("node {id}");
    let admin = node.status.as_ref().err().map(|error| {
        let advice = format!("{START_NODES}; if it runs, check the firewall for {admin_addr}");
        Finding::problem(&about, format!("admin listener {admin_addr} is unreachable: {error}"), advice)
    });
    let device_error = node.device_error.as_ref().map(|error| {
        let advice = "check listen.device, advertise.device and the firewall";
        Finding::warning(&about, format!("device listener {device_addr} is unreachable: {error}"), advice)
    });
    admin.into_iter().chain(device_error).collect()
}

/// Faults that a node reports about itself.
fn faults(status: &GetStatusResponse) -> Vec<Finding> {
    let about = format!("node {}", status.node);
    let diverged = status
        .has_diverged
        .then(|| Finding::problem(&about, "has diverged and serves nothing", "tidegate explain divergence-alarm"));
    let poison = Some(&status.poison).filter(|reason| !reason.is_empty());
    let poison = poison.map(|reason| Finding::problem(&about, format!("has stopped: {reason}"), "tidegate explain upgrade"));
    let unready = Some(&status.unready).filter(|reason| !reason.is_empty() && diverged.is_none() && poison.is_none());
    let unready = unready.map(|reason| Finding::problem(&about, format!("is not serving checks: {reason}"), START_NODES));
    let fleet = Some(&status.fleet_state_unavailable).filter(|reason| !reason.is_empty());
    let fleet = fleet.map(|reason| Finding::problem(&about, reason.clone(), "stop no other node: tidegate explain nodes-down"));
    [diverged, poison, unready, fleet].into_iter().flatten().collect()
}

fn disks(nodes: &[NodeProbe]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut least: Option<u64> = None;
    for status in statuses(nodes) {
        let about = format!("disk of node {}", status.node);
        let free = status
            .disk_free_bytes
            .zip(status.disk_bytes.filter(|total| *total > 0))
            .map(|(free, total)| (free, free * 100 / total));
        let found = free.map_or("nearly full".to_owned(), |(free, percent)| format!("{} MiB free, {percent} %", free >> 20));
        match free {
            _ if status.is_disk_low => findings.push(Finding::problem(&about, found, "tidegate explain disk-full")),
            Some((_, percent)) if percent < FREE_PERCENT => {
                findings.push(Finding::warning(&about, found, "tidegate explain disk-full"))
            }
            Some((_, percent)) => least = Some(least.map_or(percent, |least| least.min(percent))),
            None => {} // Older builds do not report disk space.
        }
    }
    findings
        .extend(least.filter(|_| findings.is_empty()).map(|percent| Finding::ok("disks", format!("at least {percent} % free"))));
    findings
}

fn certificates(nodes: &[NodeProbe], now: Timestamp) -> Vec<Finding> {
    let advice = "replace the certificate files; nodes reload them within a second";
    let mut soonest: Option<i64> = None;
    let (mut findings, mut device_cas) = (Vec::new(), Vec::new());
    for status in statuses(nodes) {
        for certificate in &status.certificates {
            let about = format!("certificate of node {}, {}", status.node, certificate.listener);
            let left = certificate.expires_at_ms.saturating_sub(now.as_millis());
            let days = left.div_euclid(DAY_MS);
            let at = Timestamp::from_secs(certificate.expires_at_ms.div_euclid(1_000));
            if left <= 0 {
                findings.push(Finding::problem(&about, format!("expired at {at}"), advice));
            } else if days < CERTIFICATE_DAYS {
                findings.push(Finding::warning(&about, format!("expires in {}, at {at}", plural(days, "day")), advice));
            } else if certificate.listener == "device.client_ca" {
                device_cas.push(Finding::ok(&about, format!("valid until {at}")));
            }
            soonest = Some(soonest.map_or(days, |soonest| soonest.min(days)));
        }
    }
    let (with_device_ca, without): (Vec<_>, Vec<_>) =
        statuses(nodes).partition(|status| status.certificates.iter().any(|it| it.listener == "device.client_ca"));
    if !with_device_ca.is_empty() {
        findings.extend(without.into_iter().map(|status| {
            let found = format!("node {} refuses the device certificates that other nodes accept", status.node);
            Finding::problem("certificates", found, "set tls.device.client_ca in its node.toml, and restart it")
        }));
    }
    let ok = soonest.filter(|_| findings.is_empty());
    findings.extend(
        ok.map(|days| Finding::ok("certificates", format!("valid for {}", plural(days, "day")))).into_iter().chain(device_cas),
    );
    findings
}

fn versions(nodes: &[NodeProbe]) -> Vec<Finding> {
    let mut builds: Vec<&str> = statuses(nodes).map(|status| status.build.as_str()).collect();
    builds.sort_unstable();
    builds.dedup();
    let supported = statuses(nodes).map(|status| status.supported_version).min().unwrap_or_default();
    let advice = "finish the upgrade: tidegate explain upgrade";
    let builds = if builds.len() > 1 {
        Finding::warning("versions", format!("nodes run {}", builds.join(" and ")), advice)
    } else if statuses(nodes).any(|status| status.supported_version != supported) {
        Finding::warning("versions", format!("some nodes support only cluster version {supported}"), advice)
    } else {
        Finding::ok("versions", format!("all nodes run {}", builds.first().unwrap_or(&"the same")))
    };
    vec![builds]
}

fn backups(nodes: &[NodeProbe], now: Timestamp) -> Finding {
    let advice = "schedule `tidegate cluster backup DIR`: tidegate explain restore";
    let newest = statuses(nodes).filter_map(|status| status.backup_sent_at_ms).max();
    let Some(at_ms) = newest else {
        return Finding::warning("backup", "no running node has served one", advice);
    };
    let at = Timestamp::from_secs(at_ms.div_euclid(1_000));
    if now.as_millis() - at_ms > BACKUP_DAYS * DAY_MS {
        Finding::warning("backup", format!("the last one was taken at {at}"), advice)
    } else {
        Finding::ok("backup", format!("taken at {at}"))
    }
}

fn tokens_of(count: usize, nodes: &[NodeProbe]) -> Finding {
    let is_local =
        |node: &NodeProbe| ["127.", "localhost", "[::1]"].iter().any(|start| node.member.admin_addr.starts_with(start));
    if count > 0 {
        return Finding::ok("tokens", format!("{count}"));
    }
    let found = "none: anyone who can reach an admin listener has full access";
    let advice = "tidegate cluster token create ops --role admin --secret-file ops.token";
    if nodes.iter().all(is_local) { Finding::warning("tokens", found, advice) } else { Finding::problem("tokens", found, advice) }
}

#[cfg(test)]
mod tests {
    use tidegate_proto::admin::v1::CertificateExpiry;

    use crate::diagnosis::Severity;

    use super::*;

    const NOW: i64 = 1_800_000_000_000;

    fn node(id: u64) -> NodeProbe {
        let member = Member {
            id,
            admin_addr: format!("node-{id}:7500"),
            device_addr: format!("node-{id}:7400"),
            kind: MemberKind::Voter.into(),
            state: MemberState::Up.into(),
            wall_offset_ms: Some(3),
            ..Member::default()
        };
        let certificates = vec![CertificateExpiry { listener: "admin".to_owned(), expires_at_ms: NOW + 90 * DAY_MS }];
        let status = GetStatusResponse {
            node: id,
            ready: true,
            build: "1.0".to_owned(),
            certificates,
            backup_sent_at_ms: (id == 1).then_some(NOW - DAY_MS),
            disk_free_bytes: Some(50 << 30),
            disk_bytes: Some(100 << 30),
            supported_version: 5,
            cluster_version: 5,
            ..GetStatusResponse::default()
        };
        NodeProbe { member, status: Ok(status), device_error: None }
    }

    /// Warnings and problems after `alter` has changed a healthy cluster.
    fn found(alter: impl FnOnce(&mut Vec<NodeProbe>)) -> Vec<(Severity, String)> {
        let mut nodes: Vec<NodeProbe> = (1..=3).map(node).collect();
        alter(&mut nodes);
        let findings = of_cluster(&nodes, Some(1), Timestamp::from_millis(NOW));
        let bad = findings.into_iter().filter(|finding| finding.severity > Severity::Ok);
        bad.map(|finding| (finding.severity, format!("{}: {}", finding.about, finding.found))).collect()
    }

    fn with_node_2(alter: impl FnOnce(&mut GetStatusResponse)) -> Vec<(Severity, String)> {
        found(|nodes| alter(nodes[1].status.as_mut().expect("it answers")))
    }

    #[test]
    fn a_healthy_cluster_has_no_findings() {
        assert_eq!(found(|_| ()), []);
    }

    #[test]
    fn findings_name_the_affected_node() {
        let problem = |text: &str| vec![(Severity::Problem, text.to_owned())];
        let warning = |text: &str| vec![(Severity::Warning, text.to_owned())];
        assert_eq!(found(|nodes| nodes[2].member.state = MemberState::Away.into()), problem("members: node 3 is unreachable"));
        assert_eq!(found(|nodes| nodes.truncate(2)), warning("members: 2 voters: writes stop if one fails"));
        assert_eq!(found(|nodes| nodes.push(node(4))), warning("members: 4 voters tolerate 1 failure, the same as 3"));
        assert_eq!(
            found(|nodes| nodes[1].member.wall_offset_ms = Some(-900)),
            warning("clocks: the clock of node 2 differs by -900 ms")
        );
        assert_eq!(
            found(|nodes| nodes[1].device_error = Some("refused".to_owned())),
            warning("node 2: device listener node-2:7400 is unreachable: refused")
        );
        assert_eq!(with_node_2(|status| status.is_disk_low = true), problem("disk of node 2: 51200 MiB free, 50 %"));
        assert_eq!(with_node_2(|status| status.disk_free_bytes = Some(5 << 30)), warning("disk of node 2: 5120 MiB free, 5 %"));
        assert_eq!(
            with_node_2(|status| status.fleet_state_unavailable = "fleet state is loading (7%)".to_owned()),
            problem("node 2: fleet state is loading (7%)")
        );
        assert_eq!(with_node_2(|status| status.build = "1.1".to_owned()), warning("versions: nodes run 1.0 and 1.1"));
        assert_eq!(with_node_2(|status| status.certificates[0].expires_at_ms = NOW - 1)[0].0, Severity::Problem);
        assert_eq!(
            with_node_2(|status| status.supported_version = 6),
            warning("versions: some nodes support only cluster version 5")
        );
        let just_stopped =
            found(|nodes| (nodes[1].status, nodes[1].device_error) = (Err("refused".to_owned()), Some("refused".to_owned())));
        assert_eq!(just_stopped[..1], problem("members: node 2 is unreachable"));
        let soon = with_node_2(|status| status.certificates[0].expires_at_ms = NOW + 3 * DAY_MS + 5);
        assert!(soon[0].1.starts_with("certificate of node 2, admin: expires in 3 days, at 2027-01-"), "{soon:?}");
    }

    #[test]
    fn old_backups_are_reported() {
        let of_all = |alter: fn(&mut GetStatusResponse)| {
            found(|nodes| nodes.iter_mut().flat_map(|node| node.status.as_mut()).for_each(alter))
        };
        assert!(of_all(|status| status.backup_sent_at_ms = None)[0].1.starts_with("backup: no running node has served one"));
        assert!(
            of_all(|status| status.backup_sent_at_ms = Some(NOW - 5 * DAY_MS))[0]
                .1
                .starts_with("backup: the last one was taken at")
        );
    }
}
