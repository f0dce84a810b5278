//! The journal is whole: every acknowledged write has one audit record and one version in the history of its object, on every
//! node, also on those whose disk was full or lost its power.

use std::collections::BTreeMap;
use std::sync::Arc;

use rand::RngExt as _;
use serde_json::{Value, json};
use tidegate_client::{Client, Run};
use tidegate_manifest::Source;
use tidegate_model::{DeviceKey, Document, ObjectRef, ProductId, RequestId};
use tokio::task::JoinSet;

use super::{Workload, World, outcome, outcome_of_read};
use crate::checker::Verdict;
use crate::cluster;
use crate::history::{Call, Caller, Done, Event, operations};

/// See the module.
pub struct Audit;

const NAME: &str = "audit";
const OBJECTS: u32 = 12;
/// Newest records that are read of each node.
const RECORDS_MAX: usize = 30_000;
/// Newest versions that are read of each object: as many as the cluster keeps.
const VERSIONS_MAX: usize = 100;

fn key(object: u32) -> String {
    format!("a{object}")
}

fn document(object: u32, request: &str) -> Vec<Document> {
    let text = format!("{{kind: device, id: {}, product: {NAME}, attributes: {{by: {request}}}}}", key(object));
    let source = Source { name: NAME.to_owned(), text };
    tidegate_manifest::parse(&[source]).expect("a manifest").into_iter().map(|located| located.value).collect()
}

/// The audit trail as a node has it: number, end of the chain of hashes, and the request if it is one of ours.
async fn records(client: &Client, caller: &mut Caller, node: &str) {
    let call = Call { f: "records", key: None, value: Value::Null, node: Some(node) };
    caller
        .call(call, async {
            match client.audit(None, RECORDS_MAX).await {
                Ok(rows) => {
                    let head = |bytes: &[u8]| bytes.iter().take(6).map(|byte| format!("{byte:02x}")).collect::<String>();
                    let record = |row: &tidegate_client::storage::v1::AuditRow| {
                        let request = Some(&row.request_id).filter(|id| id.starts_with(NAME) && !row.replayed);
                        json!([row.number, head(&row.head), request])
                    };
                    ((), Done::Ok(rows.iter().rev().map(record).collect()))
                }
                Err(error) => ((), outcome_of_read(&error)),
            }
        })
        .await;
}

/// The kept versions of an object as a node has them: number and request.
async fn versions(client: &Client, caller: &mut Caller, node: &str, name: &str) {
    let call = Call { f: "versions", key: Some(name), value: Value::Null, node: Some(node) };
    let reference = ObjectRef::Device(ProductId::new(NAME).expect("a plain id"), DeviceKey::new(name).expect("a plain key"));
    caller
        .call(call, async {
            match client.history(&reference, VERSIONS_MAX).await {
                Ok(rows) => ((), Done::Ok(rows.iter().rev().map(|row| json!([row.version, row.request_id])).collect())),
                Err(error) => ((), outcome_of_read(&error)),
            }
        })
        .await;
}

impl Workload for Audit {
    fn name(&self) -> &'static str {
        NAME
    }

    fn promise(&self) -> &'static str {
        "history and audit trail hold every acknowledged write once, on every node"
    }

    fn manifest(&self) -> String {
        super::product(NAME)
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        for number in 0..3 {
            let world = Arc::clone(world);
            clients.spawn(async move {
                let (mut dice, mut caller) = (world.dice(NAME, number), world.recorder.caller(NAME));
                let client = world.client(usize::try_from(number).expect("small"));
                for count in 0_u64.. {
                    if !world.pause(&mut dice, 50..400).await {
                        return;
                    }
                    let object = dice.random_range(0..OBJECTS);
                    let (name, request) = (key(object), format!("{NAME}-{number}-{count}"));
                    let id = RequestId::new(&request).expect("a plain id");
                    caller
                        .call(Call { f: "write", key: Some(&name), value: json!(request), node: None }, async {
                            match client.apply(&document(object, &request), &id, Run::Commit).await {
                                Ok(written) => {
                                    let version = written.objects.first().map_or(0, |object| object.version);
                                    ((), Done::OkAt(json!(request), version))
                                }
                                Err(error) => ((), outcome(&error)),
                            }
                        })
                        .await;
                }
            });
        }
    }

    fn finish<'a>(&'a self, world: &'a Arc<World>) -> super::Work<'a> {
        Box::pin(async move {
            let mut caller = world.recorder.caller(NAME);
            for place in world.running_nodes().await {
                let client = cluster::client_at(place, super::CALL_TIMEOUT);
                records(&client, &mut caller, &place.name).await;
                for object in 0..OBJECTS {
                    versions(&client, &mut caller, &place.name, &key(object)).await;
                }
            }
            Ok(())
        })
    }

    fn check(&self, history: &[Event]) -> Verdict {
        let operations = operations(history, NAME);
        let mut wrong = Vec::new();
        // Acknowledged writes: request, object and version.
        let written: BTreeMap<&str, (&str, u64)> = operations
            .iter()
            .filter(|operation| operation.f == "write")
            .filter_map(|write| Some((write.output()?.as_str()?, (write.key.as_deref()?, write.version?))))
            .collect();
        let mut heads: BTreeMap<u64, (&str, &str)> = BTreeMap::new();
        for read in operations.iter().filter(|operation| operation.f == "records") {
            let (Some(Value::Array(rows)), Some(node)) = (read.output(), &read.node) else { continue };
            let rows: Vec<(u64, &str, Option<&str>)> =
                rows.iter().filter_map(|row| Some((row[0].as_u64()?, row[1].as_str()?, row[2].as_str()))).collect();
            for pair in rows.windows(2).filter(|pair| pair[1].0 != pair[0].0 + 1) {
                wrong.push(format!("{node}: record {} follows {}", pair[1].0, pair[0].0));
            }
            for (number, head, _) in &rows {
                let (first, by) = heads.entry(*number).or_insert((*head, node));
                if first != head {
                    wrong.push(format!("record {number} differs on {node} and {by}"));
                }
            }
            let mut times: BTreeMap<&str, u32> = BTreeMap::new();
            rows.iter().filter_map(|(_, _, request)| *request).for_each(|request| *times.entry(request).or_default() += 1);
            wrong.extend(
                times
                    .iter()
                    .filter(|(_, times)| **times > 1)
                    .map(|(request, times)| format!("{node}: {request} was applied {times} times")),
            );
            // All of them, or the newest ones only.
            if rows.len() < RECORDS_MAX {
                let lost = written.keys().filter(|request| !times.contains_key(*request));
                wrong.extend(lost.map(|request| format!("{node}: {request} was acknowledged and has no audit record")));
            }
        }
        for read in operations.iter().filter(|operation| operation.f == "versions") {
            let (Some(Value::Array(rows)), Some(node), Some(object)) = (read.output(), &read.node, &read.key) else { continue };
            let rows: BTreeMap<u64, &str> = rows.iter().filter_map(|row| Some((row[0].as_u64()?, row[1].as_str()?))).collect();
            // Without any, all that were acknowledged are missing.
            let (oldest, newest) = (rows.keys().next().unwrap_or(&1), rows.keys().last().unwrap_or(&0));
            if rows.len() as u64 != newest + 1 - oldest {
                wrong.push(format!("{node}: versions of {object} are missing between {oldest} and {newest}"));
            }
            let mut made: BTreeMap<&str, u64> = BTreeMap::new();
            for (version, request) in &rows {
                if let Some(before) = made.insert(request, *version) {
                    wrong.push(format!("{node}: {request} made versions {before} and {version} of {object}"));
                }
            }
            let own = written.iter().filter(|(_, (key, version))| key == object && version >= oldest);
            wrong.extend(own.filter(|(request, (_, version))| rows.get(version) != Some(*request)).map(
                |(request, (_, version))| {
                    format!("{node}: {request} made version {version} of {object}, its history has {:?}", rows.get(version))
                },
            ));
        }
        Verdict::of(wrong)
    }
}
