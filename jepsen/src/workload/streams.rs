//! Every watch receives the same changes, in order and exactly once.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use serde_json::{Value, json};
use tidegate_client::{Filter, WatchError, WatchPosition};
use tokio::task::JoinSet;

use super::{Workload, World};
use crate::checker::Verdict;
use crate::history::{Call, Completion, Event, operations};

/// The `streams` workload.
pub struct Streams;

const NAME: &str = "streams";
const WATCHERS: usize = 3;

/// Watches the catalog, trying node `number` first. After compaction, starts a new watch under a new key.
async fn watch(world: Arc<World>, number: usize) {
    let (client, mut caller) = (world.client(number), world.recorder.caller(NAME));
    for life in 0.. {
        let name = format!("w{number}-{life}");
        let mut watch = client.watch(WatchPosition::default(), Filter::default());
        loop {
            let call = Call { f: "changes", key: Some(&name), value: Value::Null, node: None };
            let is_over = async {
                match watch.next().await {
                    Ok(changes) => {
                        let mut hash = DefaultHasher::new();
                        format!("{:?}", changes.changes).hash(&mut hash);
                        let value = json!([changes.changes.len(), format!("{:016x}", hash.finish())]);
                        (None, Completion::OkAt(value, changes.place.config_version))
                    }
                    Err(error @ WatchError::Compacted { .. }) => (Some(true), Completion::Fail(error.to_string())),
                    Err(error) => (Some(false), Completion::Fail(error.to_string())),
                }
            };
            let mut ended = world.is_over.clone();
            tokio::select! {
                is_over = caller.call(call, is_over) => match is_over {
                    None => {}
                    Some(true) => break,
                    // After a long outage, resume from the current position.
                    Some(false) => watch = client.watch(watch.place(), Filter::default()),
                },
                _ = ended.wait_for(|is_over| *is_over) => return,
            }
        }
    }
}

impl Workload for Streams {
    fn name(&self) -> &'static str {
        NAME
    }

    fn guarantee(&self) -> &'static str {
        "all watches receive the same changes, exactly once and in order"
    }

    fn manifest(&self) -> String {
        super::product(NAME)
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        for number in 0..WATCHERS {
            clients.spawn(watch(Arc::clone(world), number));
        }
    }

    fn check(&self, history: &[Event]) -> Verdict {
        let mut violations = Vec::new();
        let mut received: BTreeMap<String, BTreeMap<u64, String>> = BTreeMap::new();
        for operation in operations(history, NAME) {
            let (Some(reported), Some(version), Some(watch)) = (operation.output(), operation.version, &operation.key) else {
                continue;
            };
            let versions = received.entry(watch.clone()).or_default();
            if let Some((last, _)) = versions.last_key_value().filter(|(last, _)| **last >= version) {
                violations.push(format!("{watch} received {version} after {last} (operation {})", operation.index));
            }
            versions.insert(version, reported.to_string());
        }
        // Each watch must have every change in its range that another watch received or that was acknowledged.
        let mut known: BTreeMap<u64, Option<String>> = BTreeMap::new();
        for (watch, versions) in &received {
            // The first message of a watch only gives its starting position.
            for (version, reported) in versions.iter().skip(1) {
                let first = known.entry(*version).or_insert_with(|| Some(reported.clone()));
                if first.as_ref() != Some(reported) {
                    violations.push(format!("{watch} received {reported} at {version}, another watch {first:?}"));
                }
            }
        }
        let acknowledged = operations(history, "requests").into_iter().filter(|operation| operation.f != "exists");
        known.extend(acknowledged.filter_map(|operation| Some((operation.version?, None))).collect::<BTreeMap<_, _>>());
        for (watch, versions) in &received {
            let (Some((first, _)), Some((last, _))) = (versions.first_key_value(), versions.last_key_value()) else { continue };
            let missing = known.range(first..=last).filter(|(version, _)| !versions.contains_key(version));
            violations.extend(missing.map(|(version, _)| format!("{watch} missed the change at {version}")));
        }
        Verdict::of(violations)
    }
}
