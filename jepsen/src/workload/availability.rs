//! Every running, reachable node and edge answers update checks, and its answers are fresh if a healthy majority has had time to
//! elect a leader.
//!
//! The nemesis records which hosts are unaffected by faults. The update checks of other workloads are checked too.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::json;
use tidegate_harness::http::Device;
use tidegate_model::Verb;
use tidegate_platform::limits::CLOCK_STEP_MAX;
use tokio::task::JoinSet;

use super::pauses::{BOUND, transition};
use super::{Workload, World};
use crate::checker::Verdict;
use crate::fault::DRIFT_PPM;
use crate::history::{Event, Operation, Outcome, Process, operations};

/// The `availability` workload.
pub struct Availability;

const NAME: &str = "availability";

const SECOND: u64 = 1_000_000_000;
/// Maximum delay between injecting a fault and recording it.
const MARGIN: u64 = SECOND;
/// Time allowed for an election.
const ELECTION: u64 = 4 * SECOND;
/// Time allowed for an edge to reconnect to an upstream. Its backoff is up to five seconds.
const ATTACHED: u64 = 10 * SECOND;

/// The hosts that are unaffected by faults, starting at `since`.
struct State {
    since: u64,
    /// Guaranteed a leader.
    healthy: BTreeSet<String>,
    /// Running and reachable by clients.
    answering: BTreeSet<String>,
    /// Nodes whose wall clock drifts.
    drifting: BTreeSet<String>,
}

impl Workload for Availability {
    fn name(&self) -> &'static str {
        NAME
    }

    fn guarantee(&self) -> &'static str {
        "checks are always answered, and on every healthy side from a fresh snapshot"
    }

    fn manifest(&self) -> String {
        super::product(NAME) + &super::release(NAME, 1)
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        let operator = Arc::clone(world);
        clients.spawn(async move {
            let (mut rng, mut caller) = (operator.rng(NAME, 0), operator.recorder.caller(NAME));
            let publish = Verb::Publish { supersede: false, insert_unphased: false };
            let release = format!("{NAME}-1");
            while !transition(&operator.client(0), &mut caller, &release, "publish", publish.clone()).await
                && operator.pause(&mut rng, 100..500).await
            {}
        });
        for (number, place) in (1..).zip(world.places.clone()) {
            let world = Arc::clone(world);
            clients.spawn(async move {
                let (mut rng, mut caller) = (world.rng(NAME, number), world.recorder.caller(NAME));
                let mut device = Device::new(&place.device);
                while world.pause(&mut rng, 30..100).await {
                    let request = json!({"product": NAME, "device": "d1", "release": format!("{NAME}-0")});
                    super::check(&mut caller, &mut device, &place, &request).await;
                }
            });
        }
    }

    fn check(&self, history: &[Event]) -> Verdict {
        let states = states(history);
        let stalls = stalls(history);
        let mut violations = Vec::new();
        for workload in [NAME, "pauses", "rosters", "sessions"] {
            for check in operations(history, workload).iter().filter(|operation| operation.f == "check") {
                let is_stalled = |(from, to): &(u64, u64)| *from <= check.completed && *to + BOUND_NS >= check.invoked;
                if stalls.iter().any(is_stalled) {
                    continue;
                }
                let node = check.node.as_deref().unwrap_or_default();
                if let Some(response) = unexcused_failure(&states, node, check) {
                    let at = check.invoked / 1_000_000;
                    violations.push(format!(
                        "{node} was unaffected by faults but answered {response} after {at} ms (operation {})",
                        check.index
                    ));
                }
            }
        }
        Verdict::of(violations)
    }
}

const BOUND_NS: u64 = BOUND.as_secs() * SECOND;

/// The error or stale response of a check, if no fault excuses it.
fn unexcused_failure(states: &[State], node: &str, check: &Operation) -> Option<String> {
    let answers = |from: u64| during(states, from, check.completed + MARGIN).all(|state| state.answering.contains(node));
    let response = match &check.outcome {
        Outcome::Ok(response) if response["reason"] == "SNAPSHOT_STALE" => {
            // A clock step invalidates the node's freshness proof before the nemesis records it.
            return (answers(check.invoked) && was_settled(states, node, check)).then(|| "SNAPSHOT_STALE".to_owned());
        }
        Outcome::Ok(_) => return None,
        // The run ended first.
        Outcome::Unknown => return None,
        Outcome::Fail(error) => error.clone(),
    };
    answers(check.invoked.saturating_sub(MARGIN)).then_some(response)
}

/// How long the node can answer the check from one freshness proof. A node drops its proof once its wall clock has drifted by
/// [`CLOCK_STEP_MAX`] since the probe, because it cannot tell that from a suspend.
fn proof_lifetime(states: &[State], node: &str, check: &Operation) -> u64 {
    let mut recent = during(states, check.invoked.saturating_sub(BOUND_NS), check.completed + MARGIN);
    if !recent.any(|state| state.drifting.contains(node)) {
        return BOUND_NS;
    }
    let lifetime = CLOCK_STEP_MAX * 1_000_000 / DRIFT_PPM;
    u64::try_from(lifetime.as_nanos()).expect("seconds fit")
}

/// Whether the node could have obtained a freshness proof that was still valid at the response, and has been up since.
fn was_settled(states: &[State], node: &str, check: &Operation) -> bool {
    let (at, is_edge) = (check.invoked, node.starts_with('e'));
    let lifetime = proof_lifetime(states, node, check);
    let (mut well_since, mut was_settled) = (None, false);
    for (place, state) in states.iter().enumerate().take_while(|(_, state)| state.since < at) {
        let until = states.get(place + 1).map_or(at, |next| next.since.min(at));
        let is_up = state.answering.contains(node);
        // The first edge follows any node that clients can reach. The second edge follows the first.
        let is_fed = !state.healthy.is_disjoint(&state.answering) && state.answering.contains("e1");
        let is_well = is_up && if is_edge { is_fed } else { state.healthy.contains(node) };
        // Any change in the healthy set can cause an election, or cost an edge its upstream.
        let is_same = place > 0 && {
            let before = &states[place - 1];
            before.healthy == state.healthy && (!is_edge || before.answering == state.answering)
        };
        well_since = if is_well { well_since.filter(|_| is_same).or(Some(state.since)) } else { None };
        // The next fault may have started before it was recorded.
        let needed = MARGIN + if is_edge { ATTACHED } else { ELECTION };
        let settles = well_since.map_or(u64::MAX, |since| since + needed);
        let is_recent = until + lifetime > check.completed + MARGIN;
        was_settled = is_up && (was_settled || (settles < until && is_recent));
    }
    was_settled
}

fn during(states: &[State], from: u64, to: u64) -> impl Iterator<Item = &State> {
    let first = states.partition_point(|state| state.since <= from).saturating_sub(1);
    states[first..].iter().take_while(move |state| state.since <= to)
}

/// The nemesis's records of unaffected hosts.
fn states(history: &[Event]) -> Vec<State> {
    let names = |value: &serde_json::Value| -> BTreeSet<String> {
        value.as_array().into_iter().flatten().filter_map(|name| name.as_str().map(str::to_owned)).collect()
    };
    let records = history.iter().filter(|event| event.f == "left-alone" && matches!(event.process, Process::Other(_)));
    let state = |event: &Event| State {
        since: event.time,
        healthy: names(&event.value["healthy"]),
        answering: names(&event.value["answering"]),
        drifting: names(&event.value["drifting"]),
    };
    // No host counts as healthy before the first record.
    let initial = State { since: 0, healthy: BTreeSet::new(), answering: BTreeSet::new(), drifting: BTreeSet::new() };
    [initial].into_iter().chain(records.map(state)).collect()
}

/// Intervals in which the test machine stalled, so that the clients did not run.
fn stalls(history: &[Event]) -> Vec<(u64, u64)> {
    let records = history.iter().filter(|event| event.f == "held-up");
    records.filter_map(|event| Some((event.time.saturating_sub(event.value["ms"].as_u64()? * 1_000_000), event.time))).collect()
}
