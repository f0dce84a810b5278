//! An acknowledged install event counts exactly once, and all nodes converge on the same count.
//!
//! Devices report through nodes and edges, retry unacknowledged batches elsewhere, and sometimes resend acknowledged ones. Event
//! ids are unique, so each node's final count must lie between the number acknowledged and the number sent.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt as _;
use serde_json::{Value, json};
use tidegate_harness::http::Device;
use tidegate_harness::wait;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{CHECK_TIMEOUT, Work, Workload, World};
use crate::checker::Verdict;
use crate::cluster::Place;
use crate::history::{Call, Caller, Completion, Event, Outcome, operations};

/// The `events` workload.
pub struct Events;

const NAME: &str = "events";
const DEVICES: u64 = 4;
/// Timeout for a report. An edge retries its upstreams for eight seconds.
const TIMEOUT: Duration = Duration::from_secs(12);
/// Maximum attempts per batch.
const ATTEMPTS: usize = 5;
/// Timeout for the edges' queues to shrink, and for the nodes' counts to converge.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(90);
/// How long the count must be stable to count as converged.
const STABLE_FOR: Duration = Duration::from_secs(4);
/// The metric with a node's count of ingested events.
const METRIC: &str = "tidegate_event_log_events ";
/// The metric with the size of an edge's queue.
const QUEUED: &str = "tidegate_edge_events_queued_bytes ";
/// The metric of a node whose count is still incomplete.
const LOADING: &str = "tidegate_fleet_state_loaded 0";

fn batch(name: &str, count: u64) -> Value {
    let event = |number| {
        json!({"event_id": format!("{name}-{number}"), "product": NAME, "device": format!("{name}-{number}"),
            "release": format!("{NAME}-0"), "kind": if number % 3 == 0 { "failed" } else { "succeeded" }})
    };
    (0..count).map(event).collect()
}

/// Sends a batch; true if it is acknowledged.
async fn report(caller: &mut Caller, device: &mut Device, place: &Place, name: &str, count: u64) -> bool {
    let call = Call { f: "report", key: Some(name), value: json!(count), node: Some(&place.name) };
    caller
        .call(call, async {
            match device.report(&batch(name, count), TIMEOUT).await {
                Ok(answer) if answer.status == 202 => (true, Completion::Ok(answer.body)),
                // The batch may have been ingested despite the error.
                Ok(answer) => (false, Completion::Info(format!("{} {}", answer.status.as_u16(), answer.body["code"]))),
                Err(error) => (false, Completion::Info(format!("{error:#}"))),
            }
        })
        .await
}

/// The value of a metric, unless the fleet state is still loading.
async fn metric(place: &Place, name: &str) -> Option<u64> {
    let answer = Device::new(&place.status).get("/metrics", CHECK_TIMEOUT).await.ok()?;
    let text = answer.body.as_str().filter(|text| text.lines().all(|line| line != LOADING))?;
    text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
}

/// Waits until the edges have delivered their queues, for as long as these shrink. A long run can leave minutes of work in them.
async fn wait_for_edges(world: &World) {
    let queued = async || {
        let mut total = 0;
        for edge in world.places.iter().filter(|place| place.is_edge) {
            total += metric(edge, QUEUED).await?;
        }
        Some(total)
    };
    let mut least = u64::MAX;
    while least > 0 {
        let shrunk = wait::within(CONVERGENCE_TIMEOUT, || async { queued().await.filter(|bytes| *bytes < least) }).await;
        let Some(bytes) = shrunk else { return };
        least = bytes;
    }
}

impl Workload for Events {
    fn name(&self) -> &'static str {
        NAME
    }

    fn guarantee(&self) -> &'static str {
        "an acknowledged install event counts exactly once, on every node"
    }

    fn manifest(&self) -> String {
        super::product(NAME)
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        for number in 0..DEVICES {
            let world = Arc::clone(world);
            clients.spawn(async move {
                let (mut rng, mut caller) = (world.rng(NAME, number), world.recorder.caller(NAME));
                let mut devices: Vec<Device> = world.places.iter().map(|place| Device::new(&place.device)).collect();
                let mut batches = 0;
                while world.pause(&mut rng, 50..500).await {
                    batches += 1;
                    let (name, count) = (format!("b{number}-{batches}"), rng.random_range(1..20));
                    for _ in 0..ATTEMPTS {
                        let at = rng.random_range(0..devices.len());
                        let is_acked = report(&mut caller, &mut devices[at], &world.places[at], &name, count).await;
                        if is_acked && !rng.random_ratio(1, 3) {
                            break;
                        }
                    }
                }
            });
        }
    }

    fn finish<'a>(&'a self, world: &'a Arc<World>) -> Work<'a> {
        Box::pin(async move {
            wait_for_edges(world).await;
            let nodes = world.running_nodes().await;
            let seen = Mutex::new((None, Instant::now()));
            wait::within(CONVERGENCE_TIMEOUT, || async {
                let mut counts = BTreeSet::new();
                for place in &nodes {
                    counts.insert(metric(place, METRIC).await);
                }
                let mut seen = seen.lock().await;
                let agreed = if counts.len() == 1 { counts.pop_first().flatten() } else { None };
                if agreed.is_none() || agreed != seen.0 {
                    *seen = (agreed, Instant::now());
                }
                (agreed.is_some() && seen.1.elapsed() >= STABLE_FOR).then_some(())
            })
            .await;
            let mut caller = world.recorder.caller(NAME);
            // Device agents and hawkBit actions are the only other sources of events.
            let (agents, actions) = (super::agents::reported(world), super::actions::reported(&world.recorder.events()?));
            let (least, most) = (agents.0 + actions.0, agents.1 + actions.1);
            let call = Call { f: "others", key: None, value: Value::Null, node: None };
            caller.call(call, async { ((), Completion::Ok(json!([least, most]))) }).await;
            for place in nodes {
                let call = Call { f: "counted", key: None, value: Value::Null, node: Some(&place.name) };
                caller
                    .call(call, async {
                        match metric(place, METRIC).await {
                            Some(count) => ((), Completion::Ok(json!(count))),
                            None => ((), Completion::Fail("the node reports no count".to_owned())),
                        }
                    })
                    .await;
            }
            Ok(())
        })
    }

    fn check(&self, history: &[Event]) -> Verdict {
        let operations = operations(history, NAME);
        let (mut sent, mut acked) = (BTreeSet::new(), BTreeSet::new());
        for operation in operations.iter().filter(|operation| operation.f == "report") {
            let batch = (operation.key.clone().unwrap_or_default(), operation.input.as_u64().unwrap_or(0));
            if matches!(operation.outcome, Outcome::Ok(_)) {
                acked.insert(batch.clone());
            }
            sent.insert(batch);
        }
        let events = |batches: &BTreeSet<(String, u64)>| batches.iter().map(|(_, count)| count).sum::<u64>();
        let others = operations.iter().find(|operation| operation.f == "others").and_then(|operation| operation.output());
        let others = |at: usize| others.and_then(|others| others[at].as_u64()).unwrap_or(0);
        let (sent, acked) = (events(&sent) + others(1), events(&acked) + others(0));
        let counts: Vec<(&str, u64)> = operations
            .iter()
            .filter(|operation| operation.f == "counted")
            .filter_map(|operation| Some((operation.node.as_deref()?, operation.output()?.as_u64()?)))
            .collect();
        if counts.is_empty() && acked > 0 {
            return Verdict::Unknown("no node reports its count of ingested events".to_owned());
        }
        let mut violations = Vec::new();
        for (node, count) in &counts {
            if *count < acked {
                violations.push(format!("{node} has {count} events, {acked} were acknowledged"));
            }
            if *count > sent {
                violations.push(format!("{node} has counted {count} events, {sent} were sent"));
            }
        }
        if let Some(((first, most), (other, count))) =
            counts.iter().max_by_key(|(_, count)| *count).zip(counts.iter().min_by_key(|(_, count)| *count))
            && most != count
        {
            violations.push(format!("{first} has {most} events, {other} has {count}"));
        }
        Verdict::of(violations)
    }
}
