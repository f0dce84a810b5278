//! What is wrong with a cluster, or soon will be, and what to do about it: judged by what its nodes say of themselves. Pure.

use tidegate_client::admin::v1::{GetStatusResponse, Member, MemberKind, MemberState};
use tidegate_model::Timestamp;

const DAY_MS: i64 = 86_400_000;
/// A certificate that ends sooner should have been renewed.
const CERTIFICATE_DAYS: i64 = 21;
/// The first advice for any outage: replacing or recovering nodes can lose data, starting them cannot.
pub const START_NODES: &str = "start the stopped nodes first: tidegate explain nodes-down";
/// A backup that is older is a loss that nobody decided on.
const BACKUP_DAYS: i64 = 2;
/// Clocks that differ more make ramps and schedules come at other times than written.
const CLOCK_MS: i64 = 500;
/// Less free room is little, in percent of the disk.
const FREE_PERCENT: u64 = 10;

/// How bad it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    Fine,
    Warning,
    Problem,
}

impl Severity {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Fine => "ok",
            Self::Warning => "warning",
            Self::Problem => "PROBLEM",
        }
    }
}

/// One thing that was looked at.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub severity: Severity,
    pub about: String,
    pub found: String,
    /// Empty if there is nothing to do.
    pub advice: String,
}

impl Finding {
    pub fn fine(about: &str, found: impl Into<String>) -> Self {
        Self { severity: Severity::Fine, about: about.to_owned(), found: found.into(), advice: String::new() }
    }

    pub fn warning(about: &str, found: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { severity: Severity::Warning, about: about.to_owned(), found: found.into(), advice: advice.into() }
    }

    pub fn problem(about: &str, found: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { severity: Severity::Problem, ..Self::warning(about, found, advice) }
    }
}

/// A node as it was asked at its own address.
pub struct Asked {
    pub member: Member,
    /// Its own words, or why there are none.
    pub status: Result<GetStatusResponse, String>,
    /// Why nothing can be reached where devices ask; nothing if something answers.
    pub device: Option<String>,
}

/// Everything that can be said of a cluster whose nodes were asked.
pub fn of_cluster(nodes: &[Asked], tokens: Option<usize>, now: Timestamp) -> Vec<Finding> {
    let mut findings = vec![members(nodes), clocks(nodes)];
    findings.extend(nodes.iter().flat_map(reached));
    findings.extend(answered(nodes).flat_map(own));
    findings.extend([disks(nodes), certificates(nodes, now), versions(nodes), backups(nodes, now)].into_iter().flatten());
    findings.extend(tokens.map(|count| tokens_of(count, nodes)));
    findings
}

fn answered(nodes: &[Asked]) -> impl Iterator<Item = &GetStatusResponse> {
    nodes.iter().filter_map(|node| node.status.as_ref().ok())
}

fn members(nodes: &[Asked]) -> Finding {
    let voters: Vec<&Member> =
        nodes.iter().map(|node| &node.member).filter(|member| member.kind() == MemberKind::Voter).collect();
    // The cluster takes seconds to notice a stopped node, and does not notice at all without a leader.
    let is_away = |node: &&Asked| node.member.state() == MemberState::Away || (node.status.is_err() && node.device.is_some());
    let away: Vec<String> = nodes.iter().filter(is_away).map(|node| node.member.id.to_string()).collect();
    let (count, spare) = (voters.len(), voters.len().saturating_sub(1) / 2);
    if !away.is_empty() {
        return Finding::problem(
            "members",
            match away.as_slice() {
                [node] => format!("node {node} is unreachable"),
                nodes => format!("nodes {} are unreachable", nodes.join(" and ")),
            },
            START_NODES,
        );
    }
    match count {
        0..=2 => Finding::warning(
            "members",
            format!("{count} voters: if one fails, no write goes on"),
            "add nodes: tidegate cluster join HOST:PORT",
        ),
        _ if count.is_multiple_of(2) => {
            let found = format!("{count} voters bear the loss of {spare}, as {} would", count - 1);
            Finding::warning("members", found, "have an odd number of voters")
        }
        _ => Finding::fine("members", format!("{count} voters, all up; {spare} may fail")),
    }
}

fn clocks(nodes: &[Asked]) -> Finding {
    let offsets = nodes.iter().filter_map(|node| Some((node.member.id, node.member.wall_offset_ms?)));
    let worst = offsets.max_by_key(|(_, offset)| offset.abs());
    let alarm = answered(nodes).find_map(|status| Some((status.node, status.clock_ahead_ms?)));
    let told = |(id, ms): (u64, i64)| format!("the clock of node {id} differs by {ms} ms");
    match (alarm, worst) {
        (Some(alarm), _) => Finding::problem("clocks", told(alarm), "tidegate explain clock-wrong"),
        (None, Some(worst)) if worst.1.abs() > CLOCK_MS => {
            Finding::warning("clocks", told(worst), "keep clocks by NTP: tidegate explain clock-wrong")
        }
        _ => Finding::fine("clocks", format!("within {} ms of each other", worst.map_or(0, |(_, offset)| offset.abs()))),
    }
}

/// Whether the listeners of a node can be reached from here.
fn reached(node: &Asked) -> Vec<Finding> {
    let Member { id, admin_addr, device_addr, .. } = &node.member;
    let about = format!("node {id}");
    let admin = node.status.as_ref().err().map(|error| {
        let advice = format!("{START_NODES}; if it runs, check the firewall for {admin_addr}");
        Finding::problem(&about, format!("cannot be asked at {admin_addr}: {error}"), advice)
    });
    let device = node.device.as_ref().map(|error| {
        let advice = "devices and load balancers have to reach it: listen.device, advertise.device, the firewall";
        Finding::warning(&about, format!("nothing answers devices at {device_addr}: {error}"), advice)
    });
    admin.into_iter().chain(device).collect()
}

/// What a node says is wrong with itself.
fn own(status: &GetStatusResponse) -> Vec<Finding> {
    let about = format!("node {}", status.node);
    let diverged = status
        .has_diverged
        .then(|| Finding::problem(&about, "has diverged and serves nothing", "tidegate explain divergence-alarm"));
    let poison = Some(&status.poison).filter(|reason| !reason.is_empty());
    let poison = poison.map(|reason| Finding::problem(&about, format!("has stopped: {reason}"), "tidegate explain upgrade"));
    let unready = Some(&status.unready).filter(|reason| !reason.is_empty() && diverged.is_none() && poison.is_none());
    let unready = unready.map(|reason| Finding::problem(&about, format!("answers no checks: {reason}"), START_NODES));
    [diverged, poison, unready].into_iter().flatten().collect()
}

fn disks(nodes: &[Asked]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut least: Option<u64> = None;
    for status in answered(nodes) {
        let about = format!("disk of node {}", status.node);
        let free = status
            .disk_free_bytes
            .zip(status.disk_bytes.filter(|whole| *whole > 0))
            .map(|(free, whole)| (free, free * 100 / whole));
        let found = free.map_or("nearly full".to_owned(), |(free, percent)| format!("{} MiB free, {percent} %", free >> 20));
        match free {
            _ if status.is_disk_low => findings.push(Finding::problem(&about, found, "tidegate explain disk-full")),
            Some((_, percent)) if percent < FREE_PERCENT => {
                findings.push(Finding::warning(&about, found, "tidegate explain disk-full"))
            }
            Some((_, percent)) => least = Some(least.map_or(percent, |least| least.min(percent))),
            None => {} // A node of an older build does not say.
        }
    }
    findings.extend(
        least.filter(|_| findings.is_empty()).map(|percent| Finding::fine("disks", format!("at least {percent} % free"))),
    );
    findings
}

fn certificates(nodes: &[Asked], now: Timestamp) -> Vec<Finding> {
    let advice = "put new files in the place of the old ones: they are read within a second";
    let mut soonest: Option<i64> = None;
    let mut findings = Vec::new();
    for status in answered(nodes) {
        for certificate in &status.certificates {
            let about = format!("certificate of node {}, {}", status.node, certificate.listener);
            let left = certificate.expires_at_ms.saturating_sub(now.as_millis());
            let days = left.div_euclid(DAY_MS);
            let at = Timestamp::from_secs(certificate.expires_at_ms.div_euclid(1_000));
            if left <= 0 {
                findings.push(Finding::problem(&about, format!("expired at {at}"), advice));
            } else if days < CERTIFICATE_DAYS {
                findings.push(Finding::warning(&about, format!("expires in {days} days, at {at}"), advice));
            }
            soonest = Some(soonest.map_or(days, |soonest| soonest.min(days)));
        }
    }
    let fine = soonest.filter(|_| findings.is_empty());
    findings.extend(fine.map(|days| Finding::fine("certificates", format!("hold for {days} days or longer"))));
    findings
}

fn versions(nodes: &[Asked]) -> Vec<Finding> {
    let mut builds: Vec<&str> = answered(nodes).map(|status| status.build.as_str()).collect();
    builds.sort_unstable();
    builds.dedup();
    let supported = answered(nodes).map(|status| status.supported_version).min().unwrap_or_default();
    let current = answered(nodes).map(|status| status.cluster_version).max().unwrap_or_default();
    let builds = if builds.len() > 1 {
        Finding::warning(
            "versions",
            format!("nodes run {}", builds.join(" and ")),
            "finish the upgrade: tidegate explain upgrade",
        )
    } else if answered(nodes).any(|status| status.supported_version != supported) {
        let found = format!("some nodes support only cluster version {supported}");
        Finding::warning("versions", found, "finish the upgrade: tidegate explain upgrade")
    } else {
        Finding::fine("versions", format!("all nodes run {}", builds.first().unwrap_or(&"the same")))
    };
    let raise = (0 < current && current < supported && answered(nodes).count() == nodes.len()).then(|| {
        let found = format!("the cluster has version {current}, and all nodes support {supported}");
        Finding::warning("versions", found, format!("tidegate cluster settings cluster_version={supported}"))
    });
    std::iter::once(builds).chain(raise).collect()
}

fn backups(nodes: &[Asked], now: Timestamp) -> Vec<Finding> {
    let advice = "tidegate cluster backup DIR --files, by a timer: tidegate explain restore";
    let newest = answered(nodes).filter_map(|status| status.backup_sent_at_ms).max();
    let finding = match newest {
        None => Finding::warning("backup", "none was taken since the nodes started", advice),
        Some(at) if now.as_millis() - at > BACKUP_DAYS * DAY_MS => Finding::warning(
            "backup",
            format!("the last one was taken at {}", Timestamp::from_secs(at.div_euclid(1_000))),
            advice,
        ),
        Some(at) => Finding::fine("backup", format!("taken at {}", Timestamp::from_secs(at.div_euclid(1_000)))),
    };
    vec![finding]
}

fn tokens_of(count: usize, nodes: &[Asked]) -> Finding {
    let is_local = |node: &Asked| ["127.", "localhost", "[::1]"].iter().any(|start| node.member.admin_addr.starts_with(start));
    if count > 0 {
        return Finding::fine("tokens", format!("{count}"));
    }
    let found = "there is none: whoever reaches an admin listener may do everything";
    let advice = "tidegate cluster token create ops --role admin > ops.token";
    if nodes.iter().all(is_local) { Finding::warning("tokens", found, advice) } else { Finding::problem("tokens", found, advice) }
}

#[cfg(test)]
mod tests {
    use tidegate_client::admin::v1::CertificateExpiry;

    use super::*;

    const NOW: i64 = 1_800_000_000_000;

    fn node(id: u64) -> Asked {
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
        Asked { member, status: Ok(status), device: None }
    }

    /// What is not fine, as `about: advice`.
    fn found(alter: impl FnOnce(&mut Vec<Asked>)) -> Vec<(Severity, String)> {
        let mut nodes: Vec<Asked> = (1..=3).map(node).collect();
        alter(&mut nodes);
        let findings = of_cluster(&nodes, Some(1), Timestamp::from_millis(NOW));
        let bad = findings.into_iter().filter(|finding| finding.severity > Severity::Fine);
        bad.map(|finding| (finding.severity, format!("{}: {}", finding.about, finding.found))).collect()
    }

    fn of_second(alter: impl FnOnce(&mut GetStatusResponse)) -> Vec<(Severity, String)> {
        found(|nodes| alter(nodes[1].status.as_mut().expect("it answers")))
    }

    #[test]
    fn a_healthy_cluster_has_no_findings() {
        assert_eq!(found(|_| ()), []);
    }

    #[test]
    fn each_trouble_is_named_with_its_node() {
        let problem = |text: &str| vec![(Severity::Problem, text.to_owned())];
        let warning = |text: &str| vec![(Severity::Warning, text.to_owned())];
        assert_eq!(found(|nodes| nodes[2].member.state = MemberState::Away.into()), problem("members: node 3 is unreachable"));
        assert_eq!(found(|nodes| nodes.truncate(2)), warning("members: 2 voters: if one fails, no write goes on"));
        assert_eq!(found(|nodes| nodes.push(node(4))), warning("members: 4 voters bear the loss of 1, as 3 would"));
        assert_eq!(
            found(|nodes| nodes[1].member.wall_offset_ms = Some(-900)),
            warning("clocks: the clock of node 2 differs by -900 ms")
        );
        assert_eq!(
            found(|nodes| nodes[1].device = Some("refused".to_owned())),
            warning("node 2: nothing answers devices at node-2:7400: refused")
        );
        assert_eq!(of_second(|status| status.is_disk_low = true), problem("disk of node 2: 51200 MiB free, 50 %"));
        assert_eq!(of_second(|status| status.disk_free_bytes = Some(5 << 30)), warning("disk of node 2: 5120 MiB free, 5 %"));
        assert_eq!(of_second(|status| status.build = "1.1".to_owned()), warning("versions: nodes run 1.0 and 1.1"));
        assert_eq!(of_second(|status| status.certificates[0].expires_at_ms = NOW - 1)[0].0, Severity::Problem);
        assert_eq!(
            of_second(|status| status.supported_version = 6),
            warning("versions: some nodes support only cluster version 5")
        );
        let just_stopped =
            found(|nodes| (nodes[1].status, nodes[1].device) = (Err("refused".to_owned()), Some("refused".to_owned())));
        assert_eq!(just_stopped[..1], problem("members: node 2 is unreachable"));
        let soon = of_second(|status| status.certificates[0].expires_at_ms = NOW + 3 * DAY_MS + 5);
        assert!(soon[0].1.starts_with("certificate of node 2, admin: expires in 3 days, at 2027-01-"), "{soon:?}");
    }

    #[test]
    fn an_old_backup_and_an_old_cluster_version_are_told() {
        let of_all = |alter: fn(&mut GetStatusResponse)| {
            found(|nodes| nodes.iter_mut().flat_map(|node| node.status.as_mut()).for_each(alter))
        };
        assert!(of_all(|status| status.backup_sent_at_ms = None)[0].1.starts_with("backup: none was taken"));
        assert!(
            of_all(|status| status.backup_sent_at_ms = Some(NOW - 5 * DAY_MS))[0]
                .1
                .starts_with("backup: the last one was taken at")
        );
        assert_eq!(
            of_all(|status| status.cluster_version = 4)[0].1,
            "versions: the cluster has version 4, and all nodes support 5"
        );
    }
}
