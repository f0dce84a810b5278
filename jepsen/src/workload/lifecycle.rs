//! Several operators change one rollout concurrently. Every successful transition must be legal, and only one of competing
//! transitions may succeed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rand::RngExt as _;
use serde_json::{Value, json};
use tidegate_client::Client;
use tidegate_model::{CatalogChange, Object, ObjectRef, Ppm, ReleaseId, Verb};
use tokio::task::JoinSet;

use super::pauses::transition;
use super::{Workload, World, outcome_of_read};
use crate::checker::Verdict;
use crate::cluster;
use crate::history::{Call, Caller, Completion, Event, Outcome, operations};

/// The `lifecycle` workload.
pub struct Lifecycle;

const NAME: &str = "lifecycle";
const OPERATORS: u64 = 4;
/// Versions read per release at the end. Equals the cluster's retention.
const VERSIONS_MAX: usize = 100;

/// Legal state transitions, from `docs/reference/lifecycle.md`, including those caused by a superseding release.
const LEGAL: [(&str, &str); 10] = [
    ("DRAFT", "ACTIVE"),
    ("ACTIVE", "PAUSED"),
    ("PAUSED", "ACTIVE"),
    ("ACTIVE", "COMPLETED"),
    ("COMPLETED", "PAUSED"),
    ("PAUSED", "COMPLETED"),
    ("ACTIVE", "ROLLED_BACK"),
    ("PAUSED", "ROLLED_BACK"),
    ("COMPLETED", "ROLLED_BACK"),
    ("ROLLED_BACK", "ROLLED_BACK"),
];

async fn operate(world: Arc<World>, operator: u64, newest: Arc<AtomicU64>) {
    let mut rng = world.rng(NAME, operator);
    let mut caller = world.recorder.caller(NAME);
    while world.pause(&mut rng, 100..900).await {
        let client = world.client(rng.random_range(0..8));
        let release = format!("{NAME}-{}", newest.load(Ordering::Relaxed));
        let (f, verb) = match rng.random_range(0..40) {
            0..8 => ("publish", Verb::Publish { supersede: true, insert_unphased: false }),
            8..22 => ("pause", Verb::Pause),
            22..36 => ("resume", Verb::Resume { acknowledge: true }),
            36..38 => ("complete", Verb::Complete),
            _ => ("withdraw", Verb::Withdraw { revert_to: None, revert_share: Ppm::EVERYBODY, open_barrier: false }),
        };
        transition(&client, &mut caller, &release, f, verb).await;
    }
}

/// Records a release's versions and states, oldest first.
async fn read(client: &Client, caller: &mut Caller, release: &str) {
    let reference = ObjectRef::Release(ReleaseId::new(release).expect("a plain id"));
    caller
        .call(Call { f: "history", key: Some(release), value: Value::Null, node: None }, async {
            let rows = match client.history(&reference, VERSIONS_MAX).await {
                Ok(rows) => rows,
                Err(error) => return ((), outcome_of_read(&error)),
            };
            let state = |change: Option<tidegate_client::storage::v1::HistoryRow>| {
                let row = change?;
                match CatalogChange::try_from(row.change?).ok()? {
                    CatalogChange::Put(Object::Release(release)) => {
                        Some(json!([row.version, release.body.rollout.state.as_str()]))
                    }
                    _ => None,
                }
            };
            ((), Completion::Ok(rows.into_iter().rev().map(|row| state(Some(row))).collect()))
        })
        .await;
}

impl Workload for Lifecycle {
    fn name(&self) -> &'static str {
        NAME
    }

    fn guarantee(&self) -> &'static str {
        "every rollout transition is legal, and only one of competing transitions succeeds"
    }

    fn manifest(&self) -> String {
        super::product(NAME) + &super::release(NAME, 1)
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        let newest = Arc::new(AtomicU64::new(1));
        for operator in 1..=OPERATORS {
            clients.spawn(operate(Arc::clone(world), operator, Arc::clone(&newest)));
        }
        let world = Arc::clone(world);
        clients.spawn(async move {
            let mut rng = world.rng(NAME, 0);
            while world.pause(&mut rng, 8_000..20_000).await {
                let next = newest.load(Ordering::Relaxed) + 1;
                if cluster::apply(&world.client(0), super::release(NAME, next)).await.is_ok() {
                    newest.store(next, Ordering::Relaxed);
                }
            }
        });
    }

    fn finish<'a>(&'a self, world: &'a Arc<World>) -> super::Work<'a> {
        Box::pin(async move {
            let releases: std::collections::BTreeSet<String> =
                operations(&world.recorder.events()?, NAME).into_iter().filter_map(|operation| operation.key).collect();
            let (client, mut caller) = (world.client(0), world.recorder.caller(NAME));
            for release in releases {
                read(&client, &mut caller, &release).await;
            }
            Ok(())
        })
    }

    fn final_reads(&self) -> &'static [&'static str] {
        &["history"]
    }

    fn check(&self, history: &[Event]) -> Verdict {
        let operations = operations(history, NAME);
        // The released binary returns the current state, not the transition's result. Before the upgrade, trust only versions.
        let upgraded =
            history.iter().find(|event| event.f == "end" && event.value["fault"] == "upgrade").map_or(0, |event| event.time);
        let mut violations = Vec::new();
        // Acknowledged transitions: (release, version) to (state, operation index).
        let mut moves: BTreeMap<(&str, u64), (&str, u64)> = BTreeMap::new();
        for operation in operations.iter().filter(|operation| operation.f != "history") {
            let (Outcome::Ok(state), Some(version)) = (&operation.outcome, operation.version) else { continue };
            let release = operation.key.as_deref().unwrap_or_default();
            let state =
                if operation.completed < upgraded && operation.f != "withdraw" { "" } else { state.as_str().unwrap_or_default() };
            let moved = (state, operation.index);
            // Withdrawal is idempotent.
            let earlier = moves.insert((release, version), moved);
            if let Some((_, other)) = earlier.filter(|(state, _)| [*state, moved.0] != ["ROLLED_BACK"; 2]) {
                violations.push(format!("{release}: operations {other} and {} both made version {version}", operation.index));
            }
        }
        for operation in operations.iter().filter(|operation| operation.f == "history") {
            let release = operation.key.as_deref().unwrap_or_default();
            let Some(Value::Array(rows)) = operation.output() else { continue };
            let rows: Vec<(u64, &str)> = rows.iter().filter_map(|row| Some((row[0].as_u64()?, row[1].as_str()?))).collect();
            for pair in rows.windows(2) {
                let ((before, from), (after, to)) = (pair[0], pair[1]);
                // Changes caused by a neighbouring release do not bump the version.
                if after != before && after != before + 1 {
                    violations.push(format!("{release}: version {after} follows {before} in its history"));
                }
                if from != to && after == before {
                    violations.push(format!("{release}: went from {from} to {to} without a new version after {before}"));
                }
                if from != to && !LEGAL.contains(&(from, to)) {
                    violations.push(format!("{release}: went from {from} to {to} at version {after}"));
                }
            }
            let kept: BTreeMap<u64, &str> = rows.iter().copied().collect();
            let oldest = kept.keys().next().copied().unwrap_or(0);
            for ((_, version), (state, index)) in moves.range((release, oldest)..=(release, u64::MAX)) {
                if kept.get(version).is_none_or(|found| found != state && !state.is_empty()) {
                    let found = kept.get(version);
                    violations.push(format!(
                        "{release}: operation {index} made it {state} at version {version}, its history has {found:?}"
                    ));
                }
            }
        }
        Verdict::of(violations)
    }
}
