//! Nodes, edges and health checks.

use std::cmp::Reverse;

use askama::Template;
use tidegate_admin::Action;
use tidegate_model::Timestamp;
use tidegate_planning::Size;
use tidegate_planning::diagnosis::{self, NodeProbe, Severity};
use tidegate_proto::admin::v1::{Consistency, GetKnownDeviceRequest, KnownDevice, MemberKind, NodeRole};
use tidegate_proto::storage::v1::DiscardedReports;
use tidegate_replica::Result;

use crate::context::Context;
use crate::params::link;
use crate::response::Page;
use crate::text;
use crate::widgets::{Badge, Bar, Button, Cell, Table, Tone};

#[derive(Template)]
#[template(path = "cluster.html")]
struct Cluster {
    nodes: Table,
    checks: Table,
    edges: Table,
}

/// The device whose request was discarded last, if this node knows it.
pub async fn latest_device(cx: &Context<'_>, total: &DiscardedReports) -> Option<KnownDevice> {
    let (product, key) = (total.product.clone(), total.last_device.clone());
    let request = GetKnownDeviceRequest { product, key, consistency: Consistency::Local.into() };
    cx.admin.get_known_device(cx.caller, request).await.ok()?.device
}

pub async fn page(cx: &Context<'_>) -> Result<Page> {
    let probes = cx.admin.probe_nodes(cx.caller).await?;
    let columns = ["Node", "State", "Lag", "Disk", "Version", "Last backup", "Actions"];
    let mut nodes = Table::new("Nodes", &columns, "This node is in no cluster yet.");
    probes.iter().for_each(|probe| nodes.row(probe.member.id, node(cx, probe)));
    let mut findings = diagnosis::of_members(&probes, cx.view.now);
    let discards = probes.iter().flat_map(|probe| &probe.status).take(1).flat_map(|status| &status.discarded_reports);
    for total in Vec::from_iter(discards) {
        findings.push(diagnosis::of_discards(total, latest_device(cx, total).await.as_ref()));
    }
    findings.extend(cx.admin.expiries(cx.caller).await.unwrap_or_default());
    findings.extend(cx.admin.list_clones(cx.caller, Default::default()).await?.devices.iter().map(diagnosis::of_clone));
    findings.sort_by_key(|finding| Reverse(finding.severity));
    let mut checks = Table::new("Health checks", &["Check", "Result", "Finding"], "");
    for (index, finding) in findings.iter().enumerate() {
        let badge = match finding.severity {
            Severity::Ok => Badge::new(Tone::Good, "OK"),
            Severity::Warning => Badge::new(Tone::Warn, "Warning"),
            Severity::Problem => Badge::new(Tone::Bad, "Problem"),
        };
        let found = Cell::text(cx.clock.message(&finding.found)).note(&finding.advice);
        checks.row(index, [Cell::text(text::capitalized(&finding.about)), Cell::badge(&badge), found]);
    }
    Ok(Page::new(
        "Cluster",
        "/cluster",
        &Cluster { nodes, checks, edges: edges(cx, &probes) },
        "tidegate cluster status\ntidegate doctor",
    ))
}

fn node(cx: &Context<'_>, NodeProbe { member, status, .. }: &NodeProbe) -> Vec<Cell> {
    let is_leader = status.as_ref().is_ok_and(|status| status.role() == NodeRole::Leader);
    let (name, is_voter) = (format!("Node {}", member.id), member.kind() == MemberKind::Voter);
    let role = if is_leader {
        " (leader)"
    } else if is_voter {
        ""
    } else {
        " (learner)"
    };
    let title = Cell::text(format!("{name}{role}")).note(&member.admin_addr);
    let status = match status {
        Ok(status) => status,
        Err(error) => {
            let since = member.away_since_ms.map(|at| format!("Last seen {}", cx.ago(Timestamp::from_millis(at))));
            let state = Cell::state(Tone::Bad, "Unreachable").note(since.unwrap_or_else(|| format!("It {error}")));
            return [title, state].into_iter().chain(std::iter::repeat_with(Cell::default)).take(7).collect();
        }
    };
    let state = match (status.ready, status.is_drained) {
        (false, _) => Cell::state(Tone::Bad, "Not ready").note(&status.unready),
        (true, true) => Cell::state(Tone::Warn, "Drained"),
        (true, false) => Cell::state(Tone::Good, "Ready"),
    };
    let disk = status.disk_free_bytes.zip(status.disk_bytes).map(|(free, total)| {
        let tone = if status.is_disk_low { Tone::Bad } else { Tone::Info };
        Cell::bar(&Bar::new(&[(tone, total.saturating_sub(free))], total)).note(format!("{} free of {}", Size(free), Size(total)))
    });
    let actions = [
        ("Make leader", "transfer", is_voter && !is_leader && !status.is_drained),
        ("Drain", "drain", !status.is_drained),
        ("End drain", "undrain", status.is_drained),
    ];
    let button =
        |(label, action, _)| Button::link(label, &name, link(&format!("/actions/{action}"), &[("node", &member.id.to_string())]));
    let behind = member.lag.map(|lag| format!("{} behind", text::count(lag, "write")));
    vec![
        title,
        state,
        Cell::short(status.staleness_ms.map_or_else(|| "Unknown".to_owned(), |ms| format!("{} ms", text::number(ms))))
            .note(behind.unwrap_or_default()),
        disk.unwrap_or_default(),
        Cell::short(&status.build).note(format!("Cluster version {}", status.cluster_version)),
        Cell::text(
            status.backup_sent_at_ms.map_or_else(|| "None since start".to_owned(), |at| cx.ago(Timestamp::from_millis(at))),
        ),
        Cell::buttons(actions.into_iter().filter(|action| action.2 && cx.may(Action::ManageCluster)).map(button)),
    ]
}

fn edges(cx: &Context<'_>, probes: &[NodeProbe]) -> Table {
    let mut table = Table::new("Edges", &["Edge", "Upstream", "Lag", "Last contact"], "No edge is connected to a node.");
    let statuses = probes.iter().flat_map(|probe| &probe.status);
    let mut edges: Vec<_> = statuses.flat_map(|status| status.edges.iter().map(move |edge| (edge, status))).collect();
    edges.sort_by_key(|(edge, _)| &edge.name);
    for index in table.page(cx, edges.len()) {
        let (edge, upstream) = edges[index];
        let cells = [
            Cell::text(if edge.name.is_empty() { "Unnamed" } else { &edge.name }),
            Cell::text(format!("Node {}", upstream.node)),
            Cell::text(format!("{} behind", text::count(upstream.config_version.saturating_sub(edge.config_version), "change"))),
            Cell::short(format!("{} s ago", edge.idle_ms.div_ceil(1_000))),
        ];
        table.row(index, cells);
    }
    table
}
