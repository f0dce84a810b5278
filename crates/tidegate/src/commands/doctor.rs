//! `doctor`: asks every node at its own address, looks at this machine if it is one, and says what to do.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidegate_client::Client;
use tidegate_client::admin::v1::Member;
use tidegate_manifest::print::Value;
use tidegate_model::Timestamp;
use tidegate_platform::{Platform, access};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::cli::{Global, Output};
use crate::connect;
use crate::diagnosis::{Asked, Finding, Severity, of_cluster};
use crate::exit::{Failure, Outcome};
use crate::output::{map, print_documents, text};
use crate::settings::{NodeSettings, SettingsError};
use crate::storage_diagnosis::of_storage;

/// Longest wait for a connection.
const CONNECT_MAX: Duration = Duration::from_secs(3);
/// A data folder with less room is nearly full.
const FREE_BYTES_MIN: u64 = 1 << 30;

/// Prints everything that was looked at.
///
/// # Errors
/// There is a problem, or nobody could be asked.
pub async fn doctor(global: &Global, client: &Client, config: Option<&PathBuf>) -> Outcome {
    let mut findings = config.map_or_else(Vec::new, |path| of_this_machine(path));
    let is_answered = match client.cluster_status().await {
        Ok(status) => {
            let mut nodes = Vec::new();
            for member in status.members {
                nodes.push(ask(global, member).await);
            }
            let tokens = client.tokens().await.ok().map(|answer| answer.tokens.len());
            findings.extend(of_cluster(&nodes, tokens, Timestamp::from_millis(Platform::system().clock.wall_ms())));
            findings.extend(storage(global, &nodes).await);
            findings.extend(status.discarded_reports.iter().map(super::discards::finding));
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
    match (problems, is_answered) {
        (0, _) => Ok(()),
        (_, false) => Err(Failure::Unreachable("UNREACHABLE: no node could be asked".to_owned())),
        (count, true) => Err(Failure::Refused(format!("{count} problems"))),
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
    print_documents(output, rows, &[("", "severity"), ("about", "about"), ("found", "found"), ("what to do", "advice")]);
}

/// A client for one member, at its advertised address.
fn client_of(global: &Global, member: &Member) -> Outcome<Client> {
    connect::client(&Global { endpoint: vec![connect::endpoint_of(global, &member.admin_addr)], ..global.clone() })
}

/// Checks the file storage through every reachable node: each has its own bucket credentials.
async fn storage(global: &Global, nodes: &[Asked]) -> Vec<Finding> {
    let members = nodes.iter().filter(|node| node.status.is_ok()).map(|node| &node.member);
    let ask = async |member: &Member| -> Outcome<_> { Ok(client_of(global, member)?.for_files().storage_status().await?) };
    let (mut statuses, mut findings) = (Vec::new(), Vec::new());
    for (member, answer) in members.clone().zip(futures_util::future::join_all(members.map(&ask)).await) {
        match answer {
            Ok(status) => statuses.push((member.id, status)),
            Err(error) => {
                let found = format!("cannot check the storage of node {}: {error}", member.id);
                findings.push(Finding::warning("files", found, "older builds lack this check: tidegate explain upgrade"));
            }
        }
    }
    findings.extend(of_storage(&statuses));
    findings
}

/// Asks a member at the addresses that it tells others.
async fn ask(global: &Global, member: Member) -> Asked {
    let status = match client_of(global, &member) {
        Ok(client) => client.cluster_status().await.map_err(|error| error.to_string()),
        Err(failure) => Err(failure.to_string()),
    };
    let device = connects(&member.device_addr).await.err();
    Asked { member, status, device }
}

async fn connects(address: &str) -> Result<(), String> {
    match timeout(CONNECT_MAX, TcpStream::connect(address)).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("no answer within {} s", CONNECT_MAX.as_secs())),
    }
}

/// Why no endpoint answers: nobody there, or somebody who does not want to.
async fn unreachable(global: &Global, failure: &Failure) -> Vec<Finding> {
    let mut findings = Vec::new();
    for endpoint in &global.endpoint {
        let address = endpoint.split_once("://").map_or(endpoint.as_str(), |(_, rest)| rest).trim_end_matches('/');
        match connects(address).await {
            Ok(()) => {
                findings.push(Finding::warning(endpoint, "something listens there", "http:// or https://? is it the admin port?"))
            }
            Err(error) => {
                let advice = format!("{}; if they run, check the address and the firewall", crate::diagnosis::START_NODES);
                findings.push(Finding::problem(endpoint, error, advice));
            }
        }
    }
    findings.push(Finding::problem("cluster", failure.to_string(), "--endpoint and TIDEGATE_ENDPOINT name the admin listeners"));
    findings
}

/// The node of a configuration, whether or not it runs.
fn of_this_machine(path: &Path) -> Vec<Finding> {
    let about = path.display().to_string();
    let told =
        |error: SettingsError| Finding::problem(&about, Failure::from(error).to_string(), "tidegate config check says more");
    let (config, merged) = match NodeSettings::of_file(path).load() {
        Ok(loaded) => loaded,
        Err(error) => return vec![told(error)],
    };
    let problems = tidegate_server::problems(&config, &merged, &Platform::system());
    let mut findings =
        if problems.is_empty() { vec![Finding::fine(&about, "valid")] } else { vec![told(SettingsError::Problems(problems))] };
    findings.extend(access::room(&config.data_dir).ok().map(|room| {
        let found = format!("{} MiB free for {}", room.free >> 20, config.data_dir.display());
        if room.free < FREE_BYTES_MIN {
            Finding::warning("disk", found, "tidegate explain disk-full")
        } else {
            Finding::fine("disk", found)
        }
    }));
    findings.push(ports(&[config.listen.device, config.listen.admin, config.listen.peer]));
    findings
}

/// A node has all of its ports, or none: some mean another program.
fn ports(addresses: &[SocketAddr]) -> Finding {
    let tried: Vec<(SocketAddr, Option<ErrorKind>)> =
        addresses.iter().map(|address| (*address, TcpListener::bind(address).err().map(|error| error.kind()))).collect();
    let those = |kind: Option<ErrorKind>| {
        let found: Vec<String> =
            tried.iter().filter(|(_, error)| *error == kind).map(|(address, _)| address.to_string()).collect();
        found
    };
    let (free, taken) = (those(None), those(Some(ErrorKind::AddrInUse)));
    if taken.len() == tried.len() {
        Finding::fine("ports", "all are taken, as by a node that runs")
    } else if free.len() == tried.len() {
        Finding::fine("ports", "all are free: no node runs here")
    } else if taken.is_empty() {
        let others: Vec<String> =
            tried.iter().filter(|(_, error)| error.is_some()).map(|(address, _)| address.to_string()).collect();
        Finding::problem(
            "ports",
            format!("{} cannot be listened at", others.join(", ")),
            "does this machine have the address? use 0.0.0.0",
        )
    } else {
        Finding::problem("ports", format!("{} taken, {} free", taken.join(", "), free.join(", ")), "tidegate explain PORT_IN_USE")
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn some_ports_that_are_taken_mean_another_program() {
        let held: Vec<TcpListener> = (0..2).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
        let taken: Vec<SocketAddr> = held.iter().map(|listener| listener.local_addr().unwrap()).collect();
        let any_free = "127.0.0.1:0".parse().unwrap();
        assert_eq!(ports(&taken).severity, Severity::Fine);
        assert_eq!(ports(&[any_free]).severity, Severity::Fine);
        let mixed = ports(&[taken[0], any_free]);
        assert_eq!((mixed.severity, mixed.found), (Severity::Problem, format!("{} taken, {any_free} free", taken[0])));
    }

    #[test]
    fn a_configuration_that_cannot_be_used_is_a_problem() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("node.toml");
        std::fs::write(&path, "node.id = 1\nnode.dir = \"data\"\n").unwrap();
        let findings = of_this_machine(&path);
        assert_eq!(findings.len(), 1);
        assert!(findings[0].severity == Severity::Problem && findings[0].found.contains("node.dir"), "{findings:?}");
    }
}
