//! `tidegate dev`: a cluster of real processes on loopback, with sample data and commands to try.

mod agents;
mod nodes;
mod ports;
mod sample;
mod updaters;

use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::Context as _;
use tidegate_client::{Client, Consistency, Options};
use tidegate_model::ObjectKind;
use tidegate_planning::plural;
use tidegate_platform::{Platform, TcpNetwork};

use crate::cli::Dev;
use crate::exit::Outcome;
use crate::stdio;
use agents::Agents;
use nodes::Node;
use ports::Ports;

/// Time for the nodes to elect a leader and become ready. Disks with slow fsync need most of it.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts the cluster, prints example commands, and stops on Ctrl-C.
pub async fn dev(arguments: &Dev) -> Outcome {
    let ports = Ports::new(arguments.port_offset);
    ports.ensure_free(arguments.nodes)?;
    if let Some(name) = crate::contexts::current() {
        crate::output::note(format!(
            "warning: commands go to the context {name}, not to this cluster; switch with `tidegate context use dev`"
        ));
    }
    let mut nodes = Vec::new();
    println!("starting {}, data in {}", plural(arguments.nodes, "node"), arguments.data_dir.display());
    for id in 1..=arguments.nodes {
        nodes.push(Node::start(&arguments.data_dir, id, arguments.nodes, ports)?);
    }
    let mut agents = None;
    let outcome = supervise(arguments, ports, &mut nodes, &mut agents).await;
    println!("stopping");
    if let Some(agents) = agents {
        agents.stop().await;
    }
    for node in nodes {
        node.stop().await;
    }
    outcome
}

async fn supervise(arguments: &Dev, ports: Ports, nodes: &mut [Node], agents: &mut Option<Agents>) -> Outcome {
    let mut terminate = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate()).map_err(anyhow::Error::new)?;
    let run = async {
        ready(arguments, ports, nodes, agents).await?;
        let mut rounds = tokio::time::interval(Duration::from_millis(500));
        while stdio::is_open() {
            rounds.tick().await;
            report_exits(nodes);
        }
        Ok(())
    };
    tokio::select! {
        outcome = run => outcome,
        _ = tokio::signal::ctrl_c() => Ok(()),
        _ = terminate.recv() => Ok(()),
    }
}

async fn ready(arguments: &Dev, ports: Ports, nodes: &mut [Node], agents: &mut Option<Agents>) -> Outcome {
    nodes::wait_for(nodes, ports, READY_TIMEOUT).await?;
    for node in nodes.iter() {
        println!(
            "node {}  pid {:<7} devices http://{}  admin http://{}  peers {}",
            node.id,
            node.pid,
            ports.device(node.id),
            ports.admin(node.id),
            ports.peer(node.id)
        );
    }
    let has_sample = if arguments.no_sample { false } else { sample::load(&client(ports, 1..=arguments.nodes)?).await? };
    // A linearizable read on each node ensures that all of them have applied the sample.
    for node in nodes.iter().filter(|_| has_sample) {
        client(ports, node.id..=node.id)?.list(ObjectKind::Product, None, Consistency::Linearizable).await?;
    }
    if arguments.agents > 0 {
        let client = client(ports, 1..=arguments.nodes)?;
        *agents = Some(agents::start(&client, arguments.agents, &arguments.data_dir, ports, arguments.nodes).await?);
        agents::until_known(&client, arguments.agents).await?;
    }
    println!("metrics    http://{}/metrics", ports.status(1));
    println!("console    http://{}/", ports.console(1));
    println!("ready");
    let endpoint = if arguments.port_offset > 0 { format!(" --endpoint http://{}", ports.admin(1)) } else { String::new() };
    let binary = binary() + &endpoint;
    sample::suggest(&binary, has_sample, &ports.device(1));
    if arguments.agents > 0 {
        agents::suggest(&binary, &arguments.data_dir, arguments.agents);
    }
    println!("\nCtrl-C stops the cluster and keeps its data.");
    Ok(())
}

/// A client for only these nodes.
fn client(ports: Ports, ids: RangeInclusive<u16>) -> Outcome<Client> {
    let endpoints: Vec<String> = ids.map(|id| format!("http://{}", ports.admin(id))).collect();
    let options = Options::new(&endpoints).context("invalid admin addresses")?;
    Ok(Client::new(options, &Platform::system(), std::sync::Arc::new(TcpNetwork)))
}

/// Prints a restart command once for each node that has exited.
fn report_exits(nodes: &mut [Node]) {
    for node in nodes {
        if let Some(status) = node.take_exit_status() {
            println!("node {} (pid {}) stopped with {status}; restart it with", node.id, node.pid);
            println!("  {} serve --config {}", binary(), node.config.display());
        }
    }
}

/// The path of this binary, relative to the working directory if possible.
fn binary() -> String {
    let path = std::env::current_exe().unwrap_or_else(|_| "tidegate".into());
    let here = std::env::current_dir().unwrap_or_default();
    path.strip_prefix(&here).map_or_else(|_| path.display().to_string(), |relative| relative.display().to_string())
}
