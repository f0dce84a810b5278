//! Nodes and edges have the same catalog at the same config version, and a term has one leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tidegate_harness::http::Device;
use tidegate_harness::wait;
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use super::{CHECK_TIMEOUT, Workload, World, outcome_of_read};
use crate::checker::Verdict;
use crate::cluster;
use crate::history::{Call, Completion, Event, operations};

/// The `agreement` workload.
pub struct Agreement;

const NAME: &str = "agreement";
/// Timeout for `cluster verify` to succeed after the faults.
const TIMEOUT: Duration = Duration::from_secs(60);
/// `NodeRole::Leader`.
const LEADS: i32 = 1;

impl Workload for Agreement {
    fn name(&self) -> &'static str {
        NAME
    }

    fn guarantee(&self) -> &'static str {
        "one config version is one catalog everywhere, and a term has one leader"
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        for (number, place) in (0..).zip(world.places.clone()) {
            let world = Arc::clone(world);
            clients.spawn(async move {
                let (mut rng, mut caller) = (world.rng(NAME, number), world.recorder.caller(NAME));
                let mut device = Device::new(&place.device);
                let client = cluster::client_at(&place, CHECK_TIMEOUT);
                while world.pause(&mut rng, 50..400).await {
                    let call = Call { f: "catalog", key: None, value: Value::Null, node: Some(&place.name) };
                    caller
                        .call(call, async {
                            match device.get("/v1/snapshot", CHECK_TIMEOUT).await {
                                Ok(answer) if answer.status == 200 => {
                                    let version = answer.body["config_version"].as_u64().unwrap_or(0);
                                    ((), Completion::OkAt(answer.body["digest"].clone(), version))
                                }
                                Ok(answer) => ((), Completion::Fail(answer.status.to_string())),
                                Err(error) => ((), Completion::Fail(format!("{error:#}"))),
                            }
                        })
                        .await;
                    if place.is_edge {
                        continue;
                    }
                    let call = Call { f: "leads", key: None, value: Value::Null, node: Some(&place.name) };
                    caller
                        .call(call, async {
                            match client.cluster_status().await {
                                Ok(status) if status.role == LEADS => ((), Completion::OkAt(json!(status.node), status.term)),
                                Ok(_) => ((), Completion::Ok(Value::Null)),
                                Err(error) => ((), outcome_of_read(&error)),
                            }
                        })
                        .await;
                }
            });
        }
    }

    fn finish<'a>(&'a self, world: &'a Arc<World>) -> super::Work<'a> {
        Box::pin(async move {
            let client = world.client(0);
            let caller = Mutex::new(world.recorder.caller(NAME));
            wait::within(TIMEOUT, || async {
                let call = Call { f: "verify", key: None, value: Value::Null, node: None };
                let work = async {
                    match client.cluster_verify().await {
                        Ok(compared) => {
                            let missing: Vec<&str> =
                                compared.nodes.iter().map(|node| node.error.as_str()).filter(|e| !e.is_empty()).collect();
                            let is_complete = compared.agree && missing.is_empty();
                            (is_complete.then_some(()), Completion::Ok(json!({"agree": compared.agree, "missing": missing})))
                        }
                        Err(error) => (None, outcome_of_read(&error)),
                    }
                };
                caller.lock().await.call(call, work).await
            })
            .await;
            Ok(())
        })
    }

    fn check(&self, history: &[Event]) -> Verdict {
        let operations = operations(history, NAME);
        let mut violations = Vec::new();
        let (mut catalogs, mut leaders) = (BTreeMap::new(), BTreeMap::new());
        for operation in &operations {
            let (Some(reported), Some(number)) = (operation.output(), operation.version) else { continue };
            let node = operation.node.as_deref().unwrap_or_default();
            let (known, what) = match operation.f.as_str() {
                "catalog" => (&mut catalogs, "config version"),
                _ => (&mut leaders, "term"),
            };
            let (first, by) = known.entry(number).or_insert((reported, node));
            if *first != reported {
                violations
                    .push(format!("{what} {number} is {reported} on {node}, {first} on {by} (operation {})", operation.index));
            }
        }
        let last = operations.iter().rev().find(|operation| operation.f == "verify");
        if let Some(last) =
            last.filter(|last| last.output().is_none_or(|reported| reported["agree"] != true || reported["missing"] != json!([])))
        {
            violations.push(format!("after all faults the nodes do not agree: {:?}", last.outcome));
        }
        Verdict::of(violations)
    }
}
