//! `doctor`: probes every node and optionally the local machine, and prints the findings.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidegate_client::admin::v1::Member;
use tidegate_client::admin::v1::RolloutSummary;
use tidegate_client::{Client, Consistency, Endpoint, Options};
use tidegate_controller::status::Cause;
use tidegate_manifest::print::Value;
use tidegate_model::ReleaseId;
use tidegate_model::{Hold, ObjectKind, ProductId, StoredBody as _, Timestamp, TokenTerms};
use tidegate_planning::diagnosis::{
    Finding, NodeProbe, START_NODES, Severity, of_clone, of_cluster, of_context, of_discards, of_expiries, of_freeze, of_held,
    of_quota, of_reboot_groups, of_storage, of_task, of_trust,
};
use tidegate_planning::plural;
use tidegate_planning::rollback::boards::is_idle;
use tidegate_planning::status::has_cause;
use tidegate_platform::{Platform, access};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::cli::{Global, Output};
use crate::commands::rollback::progress::Progress;
use crate::commands::rollback::review::awaiting_review;
use crate::contexts::Context;
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, print_documents, text};
use crate::settings::NodeSettings;
use crate::time;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long to wait for the count of a rollback's devices.
const COUNT_TIMEOUT: Duration = Duration::from_secs(20);
const COUNT_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Warn if the data directory has less free space.
const FREE_BYTES_MIN: u64 = 1 << 30;

/// Prints all findings, and fails if any is a problem.
pub async fn doctor(global: &Global, client: &Client, config: Option<&PathBuf>) -> Outcome {
    let mut findings = config.map_or_else(Vec::new, |path| of_this_machine(path));
    let is_reachable = match client.cluster_status().await {
        Ok(status) => {
            let mut nodes = Vec::new();
            for member in status.members {
                nodes.push(probe(client, member).await);
            }
            let tokens = client.tokens().await.ok().map(|response| response.tokens);
            findings.extend(of_cluster(&nodes, tokens.as_ref().map(Vec::len), time::now()));
            findings.extend(context(global, client, &nodes));
            findings.extend(recovery_key(global));
            findings.extend(storage(client, &nodes).await);
            for total in &status.discarded_reports {
                findings.push(of_discards(total, crate::lookup::latest_device(client, total).await.as_ref()));
            }
            findings
                .extend(failing_tasks(client, nodes.iter().filter(|node| node.status.is_ok()).map(|node| &node.member)).await);
            findings.extend(client.clones().await.unwrap_or_default().iter().map(of_clone));
            findings.extend(freezes(client).await);
            findings.extend(held_rollouts(client).await);
            findings.extend(quotas(client).await);
            // Without a quorum, this read would wait for its timeout.
            let reachable = nodes.iter().filter(|node| node.status.is_ok()).count();
            if reachable * 2 > nodes.len() && status.leader.is_some() {
                if status.fleet_state_unavailable.is_empty() {
                    findings.extend(client.reboots().await.ok().and_then(|groups| of_reboot_groups(groups.len())));
                }
                findings.extend(awaiting_review(client, None).await.iter().map(|awaited| awaited.finding()));
                findings.extend(guards(client, &tokens.unwrap_or_default()).await.unwrap_or_default());
            }
            true
        }
        Err(error) if matches!(error.code(), "UNAUTHENTICATED" | "FORBIDDEN") => {
            let advice = "set --token-file or TIDEGATE_TOKEN_FILE to a valid token of role read, operate or admin";
            findings.push(Finding::problem("credentials", error.to_string(), advice));
            true
        }
        Err(error) => {
            findings.extend(unreachable(global, &Failure::from(error)).await);
            false
        }
    };
    findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    let problems = findings.iter().filter(|finding| finding.severity == Severity::Problem).count();
    report(global.output, findings);
    match (problems, is_reachable) {
        (0, _) => Ok(()),
        (_, false) => Err(Failure::Unreachable("UNREACHABLE: no node returned its status".to_owned())),
        (count, true) => Err(Failure::Refused(plural(count, "problem"))),
    }
}

fn report(output: Output, findings: Vec<Finding>) {
    let row = |finding: Finding| {
        map([
            ("severity", text(finding.severity.as_str())),
            ("about", text(finding.about)),
            ("found", text(finding.found)),
            ("advice", text(finding.advice)),
        ])
    };
    let rows: Vec<Value> = findings.into_iter().map(row).collect();
    print_documents(output, rows, &columns("=severity, about, found, what to do=advice"));
}

/// A client for one member, at its advertised address. It reuses the credentials, whose file may be a pipe.
fn client_of(client: &Client, member: &Member) -> Outcome<Client> {
    let scheme = if client.options().is_tls() { "https" } else { "http" };
    let endpoint = Endpoint::parse(&format!("{scheme}://{}", member.admin_addr)).map_err(Failure::usage)?;
    Ok(client.with_options(Options { endpoints: vec![endpoint], ..client.options().clone() }))
}

/// Checks the context, unless flags have replaced its endpoints.
fn context(global: &Global, client: &Client, nodes: &[NodeProbe]) -> Option<Finding> {
    let context = Context::find(global.context.as_ref()?).ok().filter(|context| context.endpoints() == global.endpoint)?;
    let endpoints = Vec::from_iter(client.options().endpoints.iter().map(Endpoint::authority));
    let members = Vec::from_iter(nodes.iter().map(|node| node.member.admin_addr.as_str()));
    of_context(&context.name, if client.options().is_tls() { "https" } else { "http" }, &endpoints, &members)
}

/// Warns while the recovery key is where `init` has written it, on the first node.
fn recovery_key(global: &Global) -> Option<Finding> {
    let is_of_cluster = |context: &Context| global.endpoint.chunks(1).any(|endpoint| context.has_endpoints(endpoint));
    let path = Context::all().into_iter().filter(is_of_cluster).map(|it| it.file("recovery.key")).find(|path| path.exists())?;
    let found = "it is still on this machine; if the machine is lost, a restore cannot decrypt the cluster's keys";
    Some(Finding::warning("recovery key", found, format!("move {} to a safe place", path.display())))
}

/// Checks the file storage through every reachable node: each has its own bucket credentials.
async fn storage(client: &Client, nodes: &[NodeProbe]) -> Vec<Finding> {
    let members = nodes.iter().filter(|node| node.status.is_ok()).map(|node| &node.member);
    let probe = async |member: &Member| -> Outcome<_> {
        match client_of(client, member)?.for_files().storage_status().await {
            // The token is limited to products.
            Err(error) if error.code() == "FORBIDDEN" => Ok(None),
            status => Ok(Some(status?)),
        }
    };
    let (mut statuses, mut findings) = (Vec::new(), Vec::new());
    for (member, response) in members.clone().zip(futures_util::future::join_all(members.map(&probe)).await) {
        match response {
            Ok(Some(status)) => statuses.push((member.id, status)),
            Ok(None) => return Vec::new(),
            Err(error) => {
                let found = format!("cannot check the storage of node {}: {error}", member.id);
                findings.push(Finding::warning("files", found, "read the log of that node"));
            }
        }
    }
    findings.extend(of_storage(&statuses));
    findings
}

/// Fails on nodes that are too old to have guards.
async fn guards(client: &Client, tokens: &[tidegate_client::admin::v1::TokenInfo]) -> Outcome<Vec<Finding>> {
    let (response, products) = (client.trust(None, true).await?, crate::lookup::list(client, ObjectKind::Product, None).await?);
    let (table, authority) = (crate::lookup::trust_table(&response)?, client.authority().await.unwrap_or_default());
    let mut findings = of_trust(&response, &table, (&products, tokens), time::now());
    // A caller that may not list the tokens still learns about its own.
    let own = response.caller.clone().filter(|_| tokens.is_empty()).map(|grant| (grant.name, grant.terms));
    let terms = tokens.iter().map(|token| (token.name.clone(), token.terms.clone())).chain(own);
    let terms = Vec::from_iter(terms.filter_map(|(name, terms)| Some((name, TokenTerms::try_from(terms?).ok()?))));
    let ca = (!authority.certificate.is_empty()).then(|| Timestamp::from_millis(authority.expires_at_ms));
    findings.extend(of_expiries(ca, &terms, &table, time::now()));
    findings.extend(super::join_token::open_node_tokens(client).await);
    if authority.is_rotating {
        findings.push(Finding::warning(
            "CA",
            "a node lacks the rotated keys, so the others still accept the old CA",
            "start or remove it",
        ));
    }
    Ok(findings)
}

/// Reads from one node, so that it works without a quorum. If that fails, the node checks report why.
async fn freezes(client: &Client) -> Vec<Finding> {
    let holds = client.list(ObjectKind::Hold, None, Consistency::Local).await.map(|read| read.value).unwrap_or_default();
    holds.iter().filter_map(Hold::of).filter_map(|hold| of_freeze(&hold.body, time::now())).collect()
}

/// Reads from one node, like [`freezes`].
async fn held_rollouts(client: &Client) -> Vec<Finding> {
    let rollouts = super::rollout::fetch::many(client, None, false, Consistency::Local).await.unwrap_or_default();
    let stuck = futures_util::future::join_all(rollouts.iter().map(|rollout| stuck_rollback(client, rollout))).await;
    let idle = timeout(CONNECT_TIMEOUT, idle_boards(client, &rollouts)).await.unwrap_or_default();
    let relevant = rollouts.iter().filter(|rollout| !idle.contains(&rollout.release));
    relevant.filter_map(of_held).chain(stuck.into_iter().flatten()).collect()
}

/// The releases that need no attention although their board has no devices.
async fn idle_boards(client: &Client, rollouts: &[RolloutSummary]) -> BTreeSet<String> {
    let held = rollouts.iter().filter(|rollout| has_cause(rollout, Cause::NoDevices));
    let mut idle = BTreeSet::new();
    for product in BTreeSet::from_iter(held.filter_map(|rollout| ProductId::new(&rollout.product).ok())) {
        let Ok(catalog) = super::which::catalog(client, &product).await else { continue };
        let releases = catalog.releases().values().map(|stored| &stored.body);
        idle.extend(releases.filter(|release| is_idle(&catalog, release)).map(|release| release.id.to_string()));
    }
    idle
}

/// Warns about a rollback with devices that are not expected to go back by themselves.
async fn stuck_rollback(client: &Client, rollout: &RolloutSummary) -> Option<Finding> {
    (has_cause(rollout, Cause::RollbackIncomplete) && !has_cause(rollout, Cause::RollbackFailed)).then_some(())?;
    let release = ReleaseId::new(&rollout.release).ok()?;
    let counted = async {
        loop {
            match client.rollback_progress(&release).await.map(Progress) {
                Ok(progress) if progress.0.is_partial => tokio::time::sleep(COUNT_POLL_INTERVAL).await,
                result => return result.ok(),
            }
        }
    };
    let found = match timeout(COUNT_TIMEOUT, counted).await.ok().flatten() {
        Some(progress) if progress.is_on_track() => return None,
        Some(progress) => format!("the rollback of {release} is stuck: {progress}"),
        None => format!("it is unknown whether the rollback of {release} is stuck: its devices are not counted yet"),
    };
    Some(Finding::warning("rollout", found, format!("tidegate rollout status {release}")))
}

/// Reads from one node, like [`freezes`].
async fn quotas(client: &Client) -> Vec<Finding> {
    let products = client.fleet_usage(Consistency::Local).await.map(|response| response.products).unwrap_or_default();
    products.iter().filter_map(of_quota).collect()
}

/// Asks each of these members.
pub async fn failing_tasks(client: &Client, members: impl Iterator<Item = &Member>) -> Vec<Finding> {
    let ask = async |member: &Member| {
        let failures = timeout(CONNECT_TIMEOUT, client_of(client, member).ok()?.task_failures()).await.ok()?.ok()?;
        Some(failures.iter().map(|failure| of_task(member.id, failure)).collect::<Vec<_>>())
    };
    futures_util::future::join_all(members.map(ask)).await.into_iter().flatten().flatten().collect()
}

/// Probes a member at its advertised addresses.
async fn probe(client: &Client, member: Member) -> NodeProbe {
    let status = match client_of(client, &member) {
        Ok(client) => client.cluster_status().await.map_err(|error| error.to_string()),
        Err(failure) => Err(failure.to_string()),
    };
    let device_error = connects(&member.device_addr).await.err();
    NodeProbe { member, status, device_error }
}

async fn connects(address: &str) -> Result<(), String> {
    match timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("timed out after {} s", CONNECT_TIMEOUT.as_secs())),
    }
}

/// Distinguishes closed ports from endpoints that accept connections but fail the request.
async fn unreachable(global: &Global, failure: &Failure) -> Vec<Finding> {
    let mut findings = Vec::new();
    for endpoint in &global.endpoint {
        let address = endpoint.split_once("://").map_or(endpoint.as_str(), |(_, rest)| rest).trim_end_matches('/');
        match connects(address).await {
            Ok(()) => findings.push(Finding::warning(
                endpoint,
                "the port is open",
                "check the scheme (http or https) and that this is the admin port",
            )),
            Err(error) => {
                let advice = format!("{START_NODES}; if they run, check the address and the firewall");
                findings.push(Finding::problem(endpoint, error, advice));
            }
        }
    }
    findings.push(Finding::problem(
        "cluster",
        failure.to_string(),
        "point --endpoint or TIDEGATE_ENDPOINT at the admin listeners",
    ));
    findings
}

/// Checks the local node, running or not.
fn of_this_machine(path: &Path) -> Vec<Finding> {
    let about = path.display().to_string();
    let invalid = |error: Failure| Finding::problem(&about, error.to_string(), "run `tidegate config check` for details");
    let (config, merged) = match NodeSettings::of_file(path).load() {
        Ok(loaded) => loaded,
        Err(error) => return vec![invalid(error)],
    };
    let problems = tidegate_server::check_files(&config, &merged, &Platform::system());
    let mut findings = if problems.is_empty() { vec![Finding::ok(&about, "valid")] } else { vec![invalid(problems.into())] };
    findings.extend(access::disk_space(&config.data_dir).ok().map(|space| {
        let found = format!("{} MiB free for {}", space.free >> 20, config.data_dir.display());
        if space.free < FREE_BYTES_MIN {
            Finding::warning("disk", found, "tidegate explain disk-full")
        } else {
            Finding::ok("disk", found)
        }
    }));
    findings.push(ports(&[config.listen.device, config.listen.admin, config.listen.peer]));
    findings
}

/// A node binds all of its ports or none, so a mix indicates another process.
fn ports(addresses: &[SocketAddr]) -> Finding {
    let tried: Vec<(SocketAddr, Option<ErrorKind>)> =
        addresses.iter().map(|address| (*address, TcpListener::bind(address).err().map(|error| error.kind()))).collect();
    let addresses_with = |is_match: fn(Option<ErrorKind>) -> bool| -> Vec<String> {
        tried.iter().filter(|(_, error)| is_match(*error)).map(|(address, _)| address.to_string()).collect()
    };
    let (free, taken) = (addresses_with(|error| error.is_none()), addresses_with(|error| error == Some(ErrorKind::AddrInUse)));
    if taken.len() == tried.len() {
        Finding::ok("ports", "all in use, as expected of a running node")
    } else if free.len() == tried.len() {
        Finding::ok("ports", "all free: no node is running here")
    } else if taken.is_empty() {
        let others = addresses_with(|error| error.is_some());
        Finding::problem("ports", format!("cannot bind {}", others.join(", ")), "use an address of this machine, or 0.0.0.0")
    } else {
        Finding::problem(
            "ports",
            format!("{} in use, {} free", taken.join(", "), free.join(", ")),
            "tidegate explain PORT_IN_USE",
        )
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn partly_used_ports_are_a_problem() {
        let held: Vec<TcpListener> = (0..2).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
        let taken: Vec<SocketAddr> = held.iter().map(|listener| listener.local_addr().unwrap()).collect();
        let any_free = "127.0.0.1:0".parse().unwrap();
        assert_eq!(ports(&taken).severity, Severity::Ok);
        assert_eq!(ports(&[any_free]).severity, Severity::Ok);
        let mixed = ports(&[taken[0], any_free]);
        assert_eq!((mixed.severity, mixed.found), (Severity::Problem, format!("{} in use, {any_free} free", taken[0])));
    }

    #[test]
    fn a_configuration_that_cannot_be_used_is_a_problem() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("node.toml");
        std::fs::write(&path, "node.id = 1\nnode.dir = \"data\"\n").unwrap();
        let findings = of_this_machine(&path);
        assert_eq!(findings.len(), 1);
        assert!(findings[0].severity == Severity::Problem && findings[0].found.contains("node.dir"), "{findings:?}");
    }
}
