//! Domains of one exclusion group are never open at the same time, across all rollouts and operators.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rand::RngExt as _;
use serde_json::{Value, json};
use tidegate_client::{Consistency, Filter, WatchError, WatchPosition};
use tidegate_model::{CatalogChange, Object, ObjectKind, ObjectRef, Ppm, Release, RolloutState, Stored, Verb};
use tokio::task::JoinSet;

use super::pauses::transition;
use super::{Workload, World, outcome_of_read};
use crate::checker::Verdict;
use crate::cluster;
use crate::history::{Call, Caller, Completion, Event, operations};

/// The `exclusions` workload.
pub struct Exclusions;

const NAME: &str = "exclusions";
const PRODUCTS: [&str; 2] = ["exclusions-a", "exclusions-b"];
/// At most one of these domains may be open across all products.
const GROUP: [&str; 2] = ["east", "west"];

fn next_release(product: &str, number: u64) -> String {
    super::release(product, number)
        + &format!(
            "{{kind: policy, release: {product}-{number}, stages: [{{name: all, domains: {{key: region, values: [east, west, \
             north], parallel: 3}}, gate: {{bake: 2s, allow_empty: true}}}}]}}\n---\n"
        )
}

/// Publishes releases in sequence, and randomly pauses, advances or withdraws them.
async fn operate(world: Arc<World>, number: u64, product: &'static str) {
    let (mut rng, mut caller) = (world.rng(NAME, number), world.recorder.caller(NAME));
    for release in 1.. {
        let (client, id) = (world.client(rng.random_range(0..8)), format!("{product}-{release}"));
        while cluster::apply(&client, next_release(product, release)).await.is_err() {
            if !world.pause(&mut rng, 200..1_000).await {
                return;
            }
        }
        transition(&client, &mut caller, &id, "publish", Verb::Publish { supersede: true, insert_unphased: false }).await;
        for _ in 0..rng.random_range(1..6) {
            if !world.pause(&mut rng, 500..3_000).await {
                return;
            }
            match rng.random_range(0..4) {
                0 => drop(transition(&client, &mut caller, &id, "pause", Verb::Pause).await),
                1 => drop(transition(&client, &mut caller, &id, "resume", Verb::Resume { acknowledge: true }).await),
                2 => {
                    let domain = Some(GROUP[rng.random_range(0..2)].to_owned());
                    transition(&client, &mut caller, &id, "advance", Verb::Advance { domain }).await;
                }
                _ => {}
            }
        }
        if rng.random_range(0..3) == 0 {
            let withdraw = Verb::Withdraw { revert_to: None, revert_share: Ppm::EVERYBODY, open_barrier: false };
            transition(&client, &mut caller, &id, "withdraw", withdraw).await;
        }
    }
}

/// Domains that a rollout holds open.
fn open(release: &Stored<Release>) -> Value {
    let rollout = &release.body.rollout;
    let is_in_progress = matches!(rollout.state, RolloutState::Active | RolloutState::Paused);
    let cells = rollout.cells.iter().filter(|(_, cell)| is_in_progress && cell.holds_token());
    cells.map(|(domain, _)| json!(domain)).collect()
}

/// Records which domains are open: lists all releases, then watches for changes.
async fn observe(world: Arc<World>) {
    let (client, mut caller) = (world.client(1), world.recorder.caller(NAME));
    let mut rng = world.rng(NAME, 9);
    while !*world.is_over.borrow() {
        let Some(from) = all(&client, &mut caller).await else {
            world.pause(&mut rng, 100..500).await;
            continue;
        };
        let filter = Filter { kinds: vec![ObjectKind::Release], product: None };
        let mut watch = client.watch(from, filter);
        let mut ended = world.is_over.clone();
        loop {
            let changes = tokio::select! {
                changes = watch.next() => changes,
                _ = ended.wait_for(|is_over| *is_over) => return,
            };
            match changes {
                Ok(changes) => follow(&mut caller, changes).await,
                Err(WatchError::Compacted { .. } | WatchError::Call(_)) => break,
            }
        }
    }
}

async fn all(client: &tidegate_client::Client, caller: &mut Caller) -> Option<WatchPosition> {
    let call = Call { f: "all", key: None, value: Value::Null, node: None };
    caller
        .call(call, async {
            match client.list(ObjectKind::Release, None, Consistency::Linearizable).await {
                Ok(read) => {
                    let open_of = |object: &Object| match object {
                        Object::Release(release) => Some((release.body.id.to_string(), open(release))),
                        _ => None,
                    };
                    let value: serde_json::Map<String, Value> = read.value.iter().filter_map(open_of).collect();
                    let from = WatchPosition { epoch: 0, config_version: read.config_version };
                    (Some(from), Completion::OkAt(value.into(), read.config_version))
                }
                Err(error) => (None, outcome_of_read(&error)),
            }
        })
        .await
}

async fn follow(caller: &mut Caller, changes: tidegate_client::Changes) {
    let mut value = serde_json::Map::new();
    for change in &changes.changes {
        match change {
            CatalogChange::Put(Object::Release(release)) => drop(value.insert(release.body.id.to_string(), open(release))),
            CatalogChange::Remove(ObjectRef::Release(release)) => drop(value.insert(release.to_string(), json!([]))),
            _ => {}
        }
    }
    if !value.is_empty() {
        let call = Call { f: "changed", key: None, value: Value::Null, node: None };
        caller.call(call, async { ((), Completion::OkAt(value.into(), changes.place.config_version)) }).await;
    }
}

impl Workload for Exclusions {
    fn name(&self) -> &'static str {
        NAME
    }

    fn guarantee(&self) -> &'static str {
        "domains that exclude each other are never open together"
    }

    fn manifest(&self) -> String {
        let group = GROUP.join(", ");
        PRODUCTS.map(super::product).concat()
            + &format!("{{kind: exclusion, id: {NAME}, key: region, groups: [[{group}]], scope: global}}\n---\n")
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        for (number, product) in (0..).zip(PRODUCTS) {
            clients.spawn(operate(Arc::clone(world), number, product));
        }
        clients.spawn(observe(Arc::clone(world)));
    }

    fn check(&self, history: &[Event]) -> Verdict {
        let (mut violations, mut was_any_open) = (Vec::new(), false);
        let mut open: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for operation in operations(history, NAME) {
            let Some(Value::Object(reported)) = operation.output() else { continue };
            if operation.f == "all" {
                open.clear();
            }
            for (release, domains) in reported {
                let domains = domains.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect();
                open.insert(release.clone(), domains);
            }
            let holders = |domain: &str| -> Vec<&String> {
                open.iter().filter(|(_, domains)| domains.contains(domain)).map(|(release, _)| release).collect()
            };
            let [east, west] = GROUP.map(holders);
            was_any_open |= !east.is_empty() || !west.is_empty();
            if !east.is_empty() && !west.is_empty() {
                let version = operation.version.unwrap_or(0);
                violations.push(format!("at config version {version} east is open for {east:?}, west for {west:?}"));
            }
        }
        if was_any_open { Verdict::of(violations) } else { Verdict::Unknown("no domain of the group was seen open".to_owned()) }
    }
}
