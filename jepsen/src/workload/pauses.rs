//! No node or edge offers a release later than the staleness bound after its pause or withdrawal was acknowledged, in any
//! protocol and under any fault. Times are measured on the clients' clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use tidegate_client::Client;
use tidegate_harness::http::Device;
use tidegate_harness::updaters::{self, Subject, Updater};
use tidegate_model::{ReleaseId, Transition, Verb};
use tokio::task::JoinSet;

use super::{CHECK_TIMEOUT, Workload, World, outcome};
use crate::checker::Verdict;
use crate::cluster::{self, Place};
use crate::history::{Call, Caller, Completion, Event, Outcome, operations};

/// Pauses and withdraws releases while devices check for updates.
#[derive(Clone, Copy)]
pub struct Pauses;

const NAME: &str = "pauses";

/// Number of products, each with one operator. With several, some release is paused most of the time.
const PRODUCTS: u64 = 3;

fn product(number: u64) -> String {
    format!("{NAME}-{number}")
}

/// A product with its release 0, which the devices run.
fn product_manifest(id: &str) -> String {
    updaters::unstaged_product(id) + &updaters::release(id, &format!("{id}-0"), "1.0.0", "adopt: completed")
}

/// A draft with the version `1.number.0`.
fn release_manifest(product: &str, number: u64) -> String {
    updaters::release(product, &format!("{product}-{number}"), &format!("1.{number}.0"), "")
}

/// The default `freshness.max_staleness` of nodes and edges.
pub const BOUND: Duration = Duration::from_secs(5);

/// Requests and records a rollout transition. True only if it was acknowledged.
pub(super) async fn transition(client: &Client, caller: &mut Caller, release: &str, f: &str, verb: Verb) -> bool {
    let transition = Transition {
        release: ReleaseId::new(release).expect("a plain id"),
        expected_version: None,
        reason: Some("under faults".to_owned()),
        verb,
    };
    caller
        .call(Call { f, key: Some(release), value: Value::Null, node: None }, async {
            match client.transition(&transition, &client.request_id()).await {
                Ok(moved) => {
                    let state = moved.state.map(tidegate_model::RolloutState::as_str);
                    (true, Completion::OkAt(json!(state), moved.version))
                }
                Err(error) => (false, outcome(&error)),
            }
        })
        .await
}

/// Pauses the newest release and resumes it, and now and then withdraws it and publishes the next one.
async fn operate(world: Arc<World>, product: String, newest: Arc<AtomicU64>, mut rng: ChaCha8Rng) {
    let mut caller = world.recorder.caller(NAME);
    publish(&world.client(0), &mut caller, &format!("{product}-1")).await;
    let mut number = 1;
    while world.pause(&mut rng, 500..6_000).await {
        let client = world.client(rng.random_range(0..8));
        let release = format!("{product}-{number}");
        if rng.random_range(0..5) == 0 {
            let withdraw = Verb::Withdraw { revert_to: None, revert_share: tidegate_model::Ppm::EVERYBODY, open_barrier: false };
            // Retry until acknowledged: a withdrawn release cannot be paused.
            while !transition(&client, &mut caller, &release, "withdraw", withdraw.clone()).await {
                if !world.pause(&mut rng, 200..1_000).await {
                    return;
                }
            }
            number += 1;
            while cluster::apply(&client, release_manifest(&product, number)).await.is_err() && !*world.is_over.borrow() {}
            newest.store(number, Ordering::Relaxed);
            publish(&client, &mut caller, &format!("{product}-{number}")).await;
            continue;
        }
        transition(&client, &mut caller, &release, "pause", Verb::Pause).await;
        // Usually pause for longer than the bound.
        let lasting = if rng.random_range(0..5) == 0 { 200..5_000 } else { 5_500..9_000 };
        world.pause(&mut rng, lasting).await;
        // Retry until acknowledged, or the release would stay paused for the rest of the run.
        while !transition(&client, &mut caller, &release, "resume", Verb::Resume { acknowledge: true }).await {
            if !world.pause(&mut rng, 200..1_000).await {
                return;
            }
            transition(&client, &mut caller, &release, "pause", Verb::Pause).await;
        }
    }
}

async fn publish(client: &Client, caller: &mut Caller, release: &str) {
    transition(client, caller, release, "publish", Verb::Publish { supersede: true, insert_unphased: false }).await;
}

/// Checks for an update in one protocol, and records the release that the client would install.
async fn check(caller: &mut Caller, device: &mut Device, place: &Place, updater: Updater, (number, flag): (u64, u64), key: &str) {
    let product = product(number);
    if updater == Updater::Native {
        // Other workloads also check the age and config version in these responses.
        super::check(caller, device, place, &json!({"product": product, "device": key, "release": format!("{product}-0")})).await;
        return;
    }
    let flag = (format!("{product}-{flag}"), format!("1.{flag}.0"));
    let subject = Subject { product: &product, key, version: "1.0.0", flag: (&flag.0, &flag.1) };
    let call = Call { f: "poll", key: Some(key), value: json!(format!("{updater:?}")), node: Some(&place.name) };
    let poll = async {
        let release = |version: String| format!("{product}-{}", version.split('.').nth(1).unwrap_or_default());
        match updater.check(device, subject, CHECK_TIMEOUT).await {
            Ok(version) => ((), Completion::Ok(json!({"release": version.map(release)}))),
            Err(error) => ((), Completion::Fail(format!("{error:#}"))),
        }
    };
    caller.call(call, poll).await;
}

impl Workload for Pauses {
    fn name(&self) -> &'static str {
        NAME
    }

    fn guarantee(&self) -> &'static str {
        "no protocol offers a paused or withdrawn release later than 5 s after the acknowledgement"
    }

    fn manifest(&self) -> String {
        (0..PRODUCTS).map(product).map(|id| product_manifest(&id) + &release_manifest(&id, 1)).collect()
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        let newest: Vec<_> = (0..PRODUCTS).map(|_| Arc::new(AtomicU64::new(1))).collect();
        for (number, newest) in (0..).zip(&newest) {
            clients.spawn(operate(Arc::clone(world), product(number), Arc::clone(newest), world.rng(NAME, number)));
        }
        // One client per protocol and host, so that a request that waits for a quorum delays no other protocol.
        let pairs = world.places.iter().flat_map(|place| Updater::all().into_iter().map(|updater| (place.clone(), updater)));
        for (number, (place, updater)) in (PRODUCTS..).zip(pairs) {
            let (world, newest) = (Arc::clone(world), newest.clone());
            let interval_ms = if updater == Updater::Native { 40..120 } else { 300..900 };
            clients.spawn(async move {
                let mut rng = world.rng(NAME, number);
                let (mut caller, mut device) = (world.recorder.caller(NAME), Device::new(&place.device));
                while world.pause(&mut rng, interval_ms.clone()).await {
                    let product = rng.random_range(0..PRODUCTS);
                    let newest = newest[usize::try_from(product).expect("a small number")].load(Ordering::Relaxed);
                    // The release before the newest one was withdrawn.
                    let flag = rng.random_range(newest.max(2) - 1..=newest);
                    // A returning hawkBit device would report a cancellation, and the `events` workload counts every event.
                    let devices = if updater.is_stateful() { u64::MAX } else { 100 };
                    let key = format!("{updater:?}-{}", rng.random_range(0..devices));
                    check(&mut caller, &mut device, &place, updater, (product, flag), &key).await;
                }
            });
        }
    }

    fn check(&self, history: &[Event]) -> Verdict {
        let operations = operations(history, NAME);
        let bound = u64::try_from(BOUND.as_nanos()).expect("seconds fit");
        let mut stopped: Vec<(&str, u64, u64)> = Vec::new();
        for (place, stop) in operations.iter().enumerate() {
            if !matches!(stop.f.as_str(), "pause" | "withdraw") || stop.output().is_none() {
                continue;
            }
            // A resume with an unknown outcome may take effect at any later time.
            let is_lost = |earlier: &&crate::history::Operation| {
                earlier.f == "resume" && earlier.key == stop.key && earlier.outcome == Outcome::Unknown
            };
            if stop.f == "pause" && operations[..place].iter().any(|earlier| is_lost(&earlier)) {
                continue;
            }
            let is_resume = |later: &&crate::history::Operation| {
                later.f == "resume" && later.key == stop.key && !matches!(later.outcome, Outcome::Fail(_))
            };
            let resumed = operations[place..].iter().find(is_resume);
            let until = resumed.filter(|_| stop.f == "pause").map_or(u64::MAX, |resume| resume.invoked);
            stopped.push((stop.key.as_deref().unwrap_or_default(), stop.completed, until));
        }
        let mut violations = Vec::new();
        for check in operations.iter().filter(|operation| matches!(operation.f.as_str(), "check" | "poll")) {
            let Some(release) = check.output().and_then(|response| response["release"].as_str()) else { continue };
            // A resume invoked before the check completed explains the offer.
            let stop = stopped
                .iter()
                .find(|(stopped, since, until)| *stopped == release && check.invoked > since + bound && check.completed < *until);
            if let Some((_, since, _)) = stop {
                let late = (check.invoked - since) / 1_000_000;
                let node = check.node.as_deref().unwrap_or_default();
                violations.push(format!(
                    "{node} offered {release} to a check sent {late} ms after it was stopped (operation {})",
                    check.index
                ));
            }
        }
        Verdict::of(violations)
    }
}
