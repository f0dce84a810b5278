//! Every acknowledged write has exactly one audit record and one version in its object's history on every node, even after a full
//! disk or power loss.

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
use crate::history::{Call, Caller, Completion, Event, operations};

/// The `audit` workload.
pub struct Audit;

const NAME: &str = "audit";
const OBJECTS: u32 = 12;
/// Maximum number of records read per node, newest first.
const RECORDS_MAX: usize = 30_000;
/// Versions read per object. Equals the cluster's retention.
const VERSIONS_MAX: usize = 100;

fn key(object: u32) -> String {
    format!("a{object}")
}

fn document(object: u32, request: &str) -> Vec<Document> {
    let text = format!("{{kind: device, id: {}, product: {NAME}, attributes: {{by: {request}}}}}", key(object));
    let source = Source { name: NAME.to_owned(), text };
    tidegate_manifest::parse(&[source]).expect("a manifest").into_iter().map(|located| located.value).collect()
}

/// Records a node's audit trail: sequence number, hash chain head, and the request id if it is from this workload.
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
                    ((), Completion::Ok(rows.iter().rev().map(record).collect()))
                }
                Err(error) => ((), outcome_of_read(&error)),
            }
        })
        .await;
}

/// Records the retained versions of an object on one node: version and request id.
async fn versions(client: &Client, caller: &mut Caller, node: &str, name: &str) {
    let call = Call { f: "versions", key: Some(name), value: Value::Null, node: Some(node) };
    let reference = ObjectRef::Device(ProductId::new(NAME).expect("a plain id"), DeviceKey::new(name).expect("a plain key"));
    caller
        .call(call, async {
            match client.history(&reference, VERSIONS_MAX).await {
                Ok(rows) => ((), Completion::Ok(rows.iter().rev().map(|row| json!([row.version, row.request_id])).collect())),
                Err(error) => ((), outcome_of_read(&error)),
            }
        })
        .await;
}

impl Workload for Audit {
    fn name(&self) -> &'static str {
        NAME
    }

    fn guarantee(&self) -> &'static str {
        "history and audit trail hold every acknowledged write once, on every node"
    }

    fn manifest(&self) -> String {
        super::product(NAME)
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        for number in 0..3 {
            let world = Arc::clone(world);
            clients.spawn(async move {
                let (mut rng, mut caller) = (world.rng(NAME, number), world.recorder.caller(NAME));
                let client = world.client(usize::try_from(number).expect("small"));
                for count in 0_u64.. {
                    if !world.pause(&mut rng, 50..400).await {
                        return;
                    }
                    let object = rng.random_range(0..OBJECTS);
                    let (name, request) = (key(object), format!("{NAME}-{number}-{count}"));
                    let id = RequestId::new(&request).expect("a plain id");
                    caller
                        .call(Call { f: "write", key: Some(&name), value: json!(request), node: None }, async {
                            match client.apply(&document(object, &request), &id, Run::Commit).await {
                                Ok(written) => {
                                    let version = written.objects.first().map_or(0, |object| object.version);
                                    ((), Completion::OkAt(json!(request), version))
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

    fn final_reads(&self) -> &'static [&'static str] {
        &["records", "versions"]
    }

    fn check(&self, history: &[Event]) -> Verdict {
        let operations = operations(history, NAME);
        let mut violations = Vec::new();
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
                violations.push(format!("{node}: record {} follows {}", pair[1].0, pair[0].0));
            }
            for (number, head, _) in &rows {
                let (first, by) = heads.entry(*number).or_insert((*head, node));
                if first != head {
                    violations.push(format!("record {number} differs on {node} and {by}"));
                }
            }
            let mut times: BTreeMap<&str, u32> = BTreeMap::new();
            rows.iter().filter_map(|(_, _, request)| *request).for_each(|request| *times.entry(request).or_default() += 1);
            violations.extend(
                times
                    .iter()
                    .filter(|(_, times)| **times > 1)
                    .map(|(request, times)| format!("{node}: {request} was applied {times} times")),
            );
            // Missing records prove a loss only if the read was not truncated.
            if rows.len() < RECORDS_MAX {
                let lost = written.keys().filter(|request| !times.contains_key(*request));
                violations.extend(lost.map(|request| format!("{node}: {request} was acknowledged and has no audit record")));
            }
        }
        for read in operations.iter().filter(|operation| operation.f == "versions") {
            let (Some(Value::Array(rows)), Some(node), Some(object)) = (read.output(), &read.node, &read.key) else { continue };
            let rows: BTreeMap<u64, &str> = rows.iter().filter_map(|row| Some((row[0].as_u64()?, row[1].as_str()?))).collect();
            // With no rows, every acknowledged write counts as missing.
            let (oldest, newest) = (rows.keys().next().unwrap_or(&1), rows.keys().last().unwrap_or(&0));
            if rows.len() as u64 != newest + 1 - oldest {
                violations.push(format!("{node}: versions of {object} are missing between {oldest} and {newest}"));
            }
            let mut made: BTreeMap<&str, u64> = BTreeMap::new();
            for (version, request) in &rows {
                if let Some(before) = made.insert(request, *version) {
                    violations.push(format!("{node}: {request} made versions {before} and {version} of {object}"));
                }
            }
            let own = written.iter().filter(|(_, (key, version))| key == object && version >= oldest);
            violations.extend(own.filter(|(request, (_, version))| rows.get(version) != Some(*request)).map(
                |(request, (_, version))| {
                    format!("{node}: {request} made version {version} of {object}, its history has {:?}", rows.get(version))
                },
            ));
        }
        Verdict::of(violations)
    }
}
