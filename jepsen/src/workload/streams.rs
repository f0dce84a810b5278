//! Who watches the catalog hears every change, in order, once, and the same as everybody else.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use serde_json::{Value, json};
use tidegate_client::{Filter, Place, WatchError};
use tokio::task::JoinSet;

use super::{Workload, World};
use crate::checker::Verdict;
use crate::history::{Call, Done, Event, operations};

/// See the module.
pub struct Streams;

const NAME: &str = "streams";
const WATCHERS: usize = 3;

/// Watches through a node of its own choice first; where changes are no longer kept, it begins anew under another name.
async fn watch(world: Arc<World>, number: usize) {
    let (client, mut caller) = (world.client(number), world.recorder.caller(NAME));
    for life in 0.. {
        let name = format!("w{number}-{life}");
        let mut watch = client.watch(Place::default(), Filter::default());
        loop {
            let call = Call { f: "changes", key: Some(&name), value: Value::Null, node: None };
            let is_over = async {
                match watch.next().await {
                    Ok(changes) => {
                        let mut hash = DefaultHasher::new();
                        format!("{:?}", changes.changes).hash(&mut hash);
                        let value = json!([changes.changes.len(), format!("{:016x}", hash.finish())]);
                        (None, Done::OkAt(value, changes.place.config_version))
                    }
                    Err(error @ WatchError::Compacted { .. }) => (Some(true), Done::Fail(error.to_string())),
                    Err(error) => (Some(false), Done::Fail(error.to_string())),
                }
            };
            let mut ended = world.is_over.clone();
            tokio::select! {
                is_over = caller.call(call, is_over) => match is_over {
                    None => {}
                    Some(true) => break,
                    // Out of reach for long: it goes on from where it stands.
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

    fn promise(&self) -> &'static str {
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
        let mut wrong = Vec::new();
        let mut heard: BTreeMap<String, BTreeMap<u64, String>> = BTreeMap::new();
        for operation in operations(history, NAME) {
            let (Some(said), Some(version), Some(watch)) = (operation.output(), operation.version, &operation.key) else {
                continue;
            };
            let versions = heard.entry(watch.clone()).or_default();
            if let Some((last, _)) = versions.last_key_value().filter(|(last, _)| **last >= version) {
                wrong.push(format!("{watch} heard {version} after {last} (operation {})", operation.index));
            }
            versions.insert(version, said.to_string());
        }
        // What one has heard, and what was acknowledged, every watch that was there has heard.
        let mut known: BTreeMap<u64, Option<String>> = BTreeMap::new();
        for (watch, versions) in &heard {
            // The first message of a watch only says where it begins.
            for (version, said) in versions.iter().skip(1) {
                let first = known.entry(*version).or_insert_with(|| Some(said.clone()));
                if first.as_ref() != Some(said) {
                    wrong.push(format!("{watch} heard {said} at {version}, another watch {first:?}"));
                }
            }
        }
        let acknowledged = operations(history, "requests").into_iter().filter(|operation| operation.f != "exists");
        known.extend(acknowledged.filter_map(|operation| Some((operation.version?, None))).collect::<BTreeMap<_, _>>());
        for (watch, versions) in &heard {
            let (Some((first, _)), Some((last, _))) = (versions.first_key_value(), versions.last_key_value()) else { continue };
            let missing = known.range(first..=last).filter(|(version, _)| !versions.contains_key(version));
            wrong.extend(missing.map(|(version, _)| format!("{watch} missed the change at {version}")));
        }
        Verdict::of(wrong)
    }
}
