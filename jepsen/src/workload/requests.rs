//! Requests are idempotent: a retry has one effect and one response, on any node and after any later change to the object.
//!
//! Each request creates an object that must not exist yet. It is sent concurrently through several nodes, and again after the
//! object is deleted, when executing it again would recreate the object.

use std::collections::BTreeMap;
use std::sync::Arc;

use rand::RngExt as _;
use serde_json::{Value, json};
use tidegate_client::{Client, Consistency, Run};
use tidegate_manifest::Source;
use tidegate_model::{DeviceKey, Document, ObjectRef, ProductId, RequestId};
use tokio::task::JoinSet;

use super::{Workload, World, outcome, outcome_of_read};
use crate::checker::Verdict;
use crate::history::{Call, Caller, Completion, Event, Outcome, operations};

/// The `requests` workload.
pub struct Requests;

const NAME: &str = "requests";
const CLIENTS: u64 = 3;
/// Concurrent copies of a request, each sent to a different node.
const CONCURRENCY: usize = 2;

fn reference(name: &str) -> ObjectRef {
    ObjectRef::Device(ProductId::new(NAME).expect("a plain id"), DeviceKey::new(name).expect("a plain key"))
}

async fn create(client: &Client, mut caller: Caller, name: &str, request: &RequestId) -> bool {
    let source = Source { name: NAME.to_owned(), text: format!("{{kind: device, id: {name}, product: {NAME}}}") };
    let mut documents: Vec<Document> =
        tidegate_manifest::parse(&[source]).expect("a manifest").into_iter().map(|located| located.value).collect();
    documents.iter_mut().for_each(|document| document.expected_version = Some(0));
    caller
        .call(Call { f: "create", key: Some(name), value: json!(request.to_string()), node: None }, async {
            match client.apply(&documents, request, Run::Commit).await {
                Ok(written) => (true, Completion::OkAt(json!(format!("{:?}", written.objects)), written.config_version)),
                Err(error) => (false, outcome(&error)),
            }
        })
        .await
}

async fn delete(client: &Client, caller: &mut Caller, name: &str) -> bool {
    caller
        .call(Call { f: "delete", key: Some(name), value: Value::Null, node: None }, async {
            match client.delete(&reference(name), None, &client.request_id()).await {
                Ok(written) => (true, Completion::OkAt(Value::Null, written.config_version)),
                Err(error) => (false, outcome(&error)),
            }
        })
        .await
}

async fn exists(client: &Client, caller: &mut Caller, name: &str) {
    caller
        .call(Call { f: "exists", key: Some(name), value: Value::Null, node: None }, async {
            match client.get(&reference(name), Consistency::Linearizable).await {
                Ok(_) => ((), Completion::Ok(json!(true))),
                Err(error) if error.code() == "NOT_FOUND" => ((), Completion::Ok(json!(false))),
                Err(error) => ((), outcome_of_read(&error)),
            }
        })
        .await;
}

async fn one(world: &Arc<World>, caller: &mut Caller, first: usize, name: &str) {
    let client = world.client(first);
    let request = client.request_id();
    let mut concurrent = JoinSet::new();
    for more in 0..CONCURRENCY {
        let (client, caller) = (world.client(first + more), world.recorder.caller(NAME));
        let (name, request) = (name.to_owned(), request.clone());
        concurrent.spawn(async move { create(&client, caller, &name, &request).await });
    }
    let is_created = concurrent.join_all().await.into_iter().any(|is_done| is_done);
    // Continue only if both the create and the delete were acknowledged.
    if is_created && delete(&client, caller, name).await {
        create(&world.client(first + CONCURRENCY), world.recorder.caller(NAME), name, &request).await;
        exists(&client, caller, name).await;
    }
}

impl Workload for Requests {
    fn name(&self) -> &'static str {
        NAME
    }

    fn guarantee(&self) -> &'static str {
        "a repeated request has one effect and one answer"
    }

    fn manifest(&self) -> String {
        super::product(NAME)
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        for number in 0..CLIENTS {
            let world = Arc::clone(world);
            clients.spawn(async move {
                let mut rng = world.rng(NAME, number);
                let mut caller = world.recorder.caller(NAME);
                let mut count = 0;
                while world.pause(&mut rng, 100..900).await {
                    count += 1;
                    one(&world, &mut caller, rng.random_range(0..8), &format!("q{number}-{count}")).await;
                }
            });
        }
    }

    fn check(&self, history: &[Event]) -> Verdict {
        let mut answers: BTreeMap<String, (u64, String)> = BTreeMap::new();
        let mut violations = Vec::new();
        let mut deleted: BTreeMap<String, u64> = BTreeMap::new();
        let operations = operations(history, NAME);
        for operation in &operations {
            let name = operation.key.clone().unwrap_or_default();
            match (operation.f.as_str(), &operation.outcome) {
                ("create", Outcome::Ok(answer)) => {
                    let reported = (operation.version.unwrap_or(0), answer.to_string());
                    let first = answers.entry(name.clone()).or_insert_with(|| reported.clone());
                    if *first != reported {
                        violations.push(format!(
                            "{name}: one request was answered {first:?} and {reported:?} (operation {})",
                            operation.index
                        ));
                    }
                }
                ("delete", Outcome::Ok(_)) => drop(deleted.insert(name, operation.completed)),
                ("exists", Outcome::Ok(Value::Bool(true))) if deleted.contains_key(&name) => {
                    violations
                        .push(format!("{name}: a repeated request recreated the deleted object (operation {})", operation.index));
                }
                _ => {}
            }
        }
        for operation in operations.iter().filter(|operation| operation.f == "create") {
            let Outcome::Fail(error) = &operation.outcome else { continue };
            let name = operation.key.as_deref().unwrap_or_default();
            if error.starts_with("CONFLICT") {
                violations
                    .push(format!("{name}: a repeated request was evaluated again: {error} (operation {})", operation.index));
            }
        }
        Verdict::of(violations)
    }
}
