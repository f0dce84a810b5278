//! One run: builds the simulated cluster, runs clients and faults, waits for convergence, and reports.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;

use crate::arguments::{Arguments, Defect};
use crate::audit::{self, Durability};
use crate::client::Client;
use crate::connection::Connection;
use crate::faults::Faults;
use crate::node::Node;
use crate::script::Script;
use crate::seams::SimRng;
use crate::trace::Trace;
use crate::world::{NODES, RunCounts, World};
use crate::{event_clients, file_clients};

const CLIENTS: u64 = 3;

/// Fault injection ends at this time.
const FAULTS_END: Duration = Duration::from_secs(32);
/// Deadline for all nodes to converge.
const CONVERGENCE_DEADLINE: Duration = Duration::from_secs(70);

/// A run below these minimums is inconclusive.
const SIMULATED_MIN: Duration = Duration::from_secs(30);
const ACKNOWLEDGED_MIN: u64 = 100;

/// The result of a run.
pub struct Report {
    seed: u64,
    simulated: Duration,
    counts: RunCounts,
    trace_lines: u64,
    trace_hash: String,
    failure: Option<String>,
    /// Why the run is inconclusive.
    inconclusive: Option<String>,
}

impl Report {
    fn is_ok(&self) -> bool {
        self.failure.is_none() && self.inconclusive.is_none()
    }

    /// 0 on success, 1 after a violation, 2 if the run is inconclusive.
    pub fn exit_code(&self) -> u8 {
        match (&self.failure, &self.inconclusive) {
            (Some(_), _) => 1,
            (None, Some(_)) => 2,
            (None, None) => 0,
        }
    }

    pub fn to_json(&self) -> String {
        let t = &self.counts;
        json!({
            "seed": self.seed,
            "simulated_s": self.simulated.as_secs_f64(),
            "crashes": t.crashes,
            "power_losses": t.power_losses,
            "partitions": t.partitions,
            "clock_steps": t.clock_steps,
            "transfers": t.transfers,
            "writes": t.acknowledged,
            "rejected": t.rejected,
            "unknown": t.unknown,
            "repeated": t.repeated,
            "steered": t.steered,
            "reads": t.reads,
            "checks": t.checks,
            "offers": t.offers,
            "stale_checks": t.stale_checks,
            "snapshots_built": t.snapshots_built,
            "snapshots_installed": t.snapshots_installed,
            "events": t.events,
            "duplicate_events": t.duplicate_events,
            "event_snapshots_received": t.event_snapshots_received,
            "event_entries_purged": t.event_entries_purged,
            "files": t.files,
            "trace_lines": self.trace_lines,
            "trace_hash": self.trace_hash,
            "ok": self.is_ok(),
            "error": self.failure,
            "inconclusive": self.inconclusive,
        })
        .to_string()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let t = &self.counts;
        let (seed, simulated) = (self.seed, self.simulated.as_secs_f64());
        writeln!(
            f,
            "seed {seed}: {simulated:.1} s simulated, {} crashes ({} power losses), {} partitions",
            t.crashes, t.power_losses, t.partitions
        )?;
        writeln!(
            f,
            "  {} writes acknowledged, {} rejected, {} unknown, {} repeated, {} steered, {} reads, {} checks, {} offers, {} stale",
            t.acknowledged, t.rejected, t.unknown, t.repeated, t.steered, t.reads, t.checks, t.offers, t.stale_checks
        )?;
        writeln!(
            f,
            "  {} events, {} duplicates, {} event log entries purged, {} of its snapshots received, {} hosted files",
            t.events, t.duplicate_events, t.event_entries_purged, t.event_snapshots_received, t.files
        )?;
        writeln!(
            f,
            "  {} snapshots built, {} installed, {} trace lines, {}",
            t.snapshots_built, t.snapshots_installed, self.trace_lines, self.trace_hash
        )?;
        match (&self.failure, &self.inconclusive) {
            (Some(failure), _) => write!(f, "  FAILED: {failure}"),
            (None, Some(reason)) => write!(f, "  inconclusive: {reason}"),
            (None, None) => write!(f, "  ok"),
        }
    }
}

/// Runs one seed.
pub fn seed(arguments: &Arguments) -> Report {
    let dump = arguments.dump.as_ref().map(|path| std::fs::File::create(path).expect("the dump can be created"));
    let world = Arc::new(World::new(Trace::new(dump)));
    let rng = SimRng::new(arguments.seed, 1);
    let mut sim = turmoil::Builder::new()
        .rng_seed(rng.u64())
        .tick_duration(Duration::from_millis(1))
        .simulation_duration(CONVERGENCE_DEADLINE * 2)
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(Duration::from_millis(1 + rng.below(12)))
        .tcp_capacity(1 << 16)
        .build();
    let leaky = |id| arguments.leak && id == 2;
    let node = |id| {
        let world = Arc::clone(&world);
        Arc::new(Node::new(id, NODES, arguments.seed, world, leaky(id), arguments.broken))
    };
    let nodes: Vec<Arc<Node>> = (1..=NODES).map(node).collect();
    for node in &nodes {
        let node = Arc::clone(node);
        sim.host(node.name(), move || {
            let node = Arc::clone(&node);
            async move {
                node.live().await;
                Ok(())
            }
        });
    }
    for number in 1..=CLIENTS {
        let rng = SimRng::new(arguments.seed, 100 + number);
        let script = Script::new(number, SimRng::new(arguments.seed, 200 + number));
        let client = Client { number, world: Arc::clone(&world), rng, script };
        sim.client(format!("client-{number}"), async move {
            client.run().await;
            Ok(())
        });
    }
    sim.client("fleet", fleet(arguments.clone(), nodes.clone(), Arc::clone(&world)));
    let faults = Faults::new(arguments.seed, nodes.clone(), Arc::clone(&world));
    let stepped = steps(&mut sim, faults, &nodes, &world);
    world.check_responses();
    let simulated = sim.elapsed();
    let counts = world.counts();
    let failure = stepped.err().or_else(|| world.violation()).or_else(|| unexercised(&counts));
    let inconclusive = insufficient(simulated, &counts);
    // Finish the trace now, so that it excludes the teardown of the hosts.
    let (trace_lines, trace_hash) = world.finish();
    Report { seed: arguments.seed, simulated, counts, trace_lines, trace_hash, failure, inconclusive }
}

/// Runs the workloads of events and files, then the final audit. They share a host, because each host costs time at every tick.
async fn fleet(arguments: Arguments, nodes: Vec<Arc<Node>>, world: Arc<World>) -> turmoil::Result {
    // Shorter than the nodes' own timeouts, so that a retry can race with the original request.
    let timeout = Duration::from_millis(1_200);
    let connect =
        |number: u64| Connection::new(format!("fleet-{number}"), &world, SimRng::new(arguments.seed, 300 + number), timeout);
    if arguments.broken.defect != Some(Defect::Idle) {
        tokio::join!(
            event_clients::report(connect(1)),
            event_clients::report(connect(2)),
            event_clients::export(connect(3)),
            file_clients::publish(connect(4))
        );
        audit::converge(connect(5), &nodes).await;
    }
    Ok(())
}

fn steps(sim: &mut turmoil::Sim<'_>, mut faults: Faults, nodes: &[Arc<Node>], world: &World) -> Result<(), String> {
    let mut durability = Durability::default();
    let mut step = |sim: &mut turmoil::Sim<'_>| {
        durability.check(nodes, world);
        sim.step().map_err(|error| format!("the simulation failed: {error}"))
    };
    while sim.elapsed() < FAULTS_END && world.violation().is_none() {
        step(sim)?;
        faults.due(sim);
    }
    faults.end(sim);
    while world.violation().is_none() {
        let have_clients_ended = step(sim)?;
        if have_clients_ended && agree(nodes, world) {
            return Ok(());
        }
        if sim.elapsed() > CONVERGENCE_DEADLINE {
            return Err(format!("the nodes do not agree after all faults ended: {}", positions(nodes)));
        }
    }
    Ok(())
}

/// Whether all nodes agree on the leader and have applied every entry that any node applied.
fn agree(nodes: &[Arc<Node>], world: &World) -> bool {
    let last = world.last_applied();
    let statuses: Vec<_> = nodes.iter().filter_map(|node| node.handle()).map(|handle| handle.status()).collect();
    let leader = statuses.first().and_then(|status| status.leader);
    if let Some(node) = nodes.iter().find(|node| node.is_unsound()) {
        world.violated(format!("node {} has stopped serving: its digest differs, or an entry could not be applied", node.id));
    }
    statuses.len() == nodes.len()
        && leader.is_some()
        && statuses.iter().all(|status| status.leader == leader && status.applied_index >= last)
        && statuses.iter().all(|status| status.applied_index == statuses[0].applied_index)
}

fn positions(nodes: &[Arc<Node>]) -> String {
    let position = |node: &Arc<Node>| match node.handle().map(|handle| handle.status()) {
        None => format!("node {} down", node.id),
        Some(s) => format!("node {} {:?} term {} leader {:?} applied {}", s.node, s.role, s.term, s.leader, s.applied_index),
    };
    nodes.iter().map(position).collect::<Vec<_>>().join(", ")
}

/// The workloads outlast the faults, so a run without any of these has a broken product or a broken workload.
fn unexercised(counts: &RunCounts) -> Option<String> {
    let required = [
        (counts.events, "acknowledged event"),
        (counts.duplicate_events, "duplicate event"),
        (counts.event_entries_purged, "purge of the event log"),
        (counts.files, "ready bundle with a hosted file"),
    ];
    required.iter().find(|(count, _)| *count == 0).map(|(_, what)| format!("the run had no {what}"))
}

fn insufficient(simulated: Duration, counts: &RunCounts) -> Option<String> {
    let is_enough =
        simulated >= SIMULATED_MIN && counts.crashes >= 1 && counts.partitions >= 1 && counts.acknowledged >= ACKNOWLEDGED_MIN;
    (!is_enough).then(|| format!("too little happened: {simulated:?}, {counts:?}"))
}
