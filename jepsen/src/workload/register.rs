//! Each object is a linearizable register with compare-and-set.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use rand::RngExt as _;
use serde_json::{Value, json};
use tidegate_client::{Client, Consistency, Run};
use tidegate_model::{Attributes, Device, DeviceKey, DeviceState, Document, Object, ObjectRef, ProductId, Spec};
use tokio::task::JoinSet;

use super::{Workload, World, outcome, outcome_of_read};
use crate::checker::{Verdict, linearizable, versions};
use crate::cluster;
use crate::history::{Call, Caller, Completion, Event, operations};

/// The `register` workload.
pub struct Register;

const NAME: &str = "register";
const OBJECTS: usize = 5;
const CLIENTS: u64 = 8;
const ATTRIBUTE: &str = "value";

struct Registers {
    client: Client,
    caller: Caller,
    /// The last version and value that this client saw, per object.
    seen: [Option<(u64, i64)>; OBJECTS],
}

fn key(object: usize) -> String {
    format!("r{object}")
}

fn product() -> ProductId {
    ProductId::new(NAME).expect("a plain id")
}

fn document(object: usize, value: i64, expected_version: Option<u64>) -> Document {
    let device = Device {
        key: DeviceKey::new(&key(object)).expect("a plain key"),
        product: product(),
        cohort: None,
        attributes: Attributes::from([(ATTRIBUTE.to_owned(), value.to_string())]),
        tags: Default::default(),
        state: DeviceState::Active,
        security_epoch: 0,
        token_sha256: None,
    };
    Document { spec: Spec::Device(device), expected_version }
}

impl Registers {
    async fn read(&mut self, object: usize) {
        let name = key(object);
        let reference = ObjectRef::Device(product(), DeviceKey::new(&name).expect("a plain key"));
        let client = &self.client;
        let seen = self
            .caller
            .call(Call { f: "read", key: Some(&name), value: Value::Null, node: None }, async {
                match client.get(&reference, Consistency::Linearizable).await {
                    Ok(read) => {
                        let Object::Device(device) = &read.value else {
                            return (None, Completion::Fail("another kind".to_owned()));
                        };
                        let text = device.body.attributes.get(ATTRIBUTE).unwrap_or_default();
                        // No client writes this value, so the checkers reject a corrupt read.
                        let value = text.parse::<i64>().unwrap_or(i64::MIN);
                        (Some((device.version, value)), Completion::OkAt(json!(value), device.version))
                    }
                    Err(error) if error.code() == "NOT_FOUND" => (None, Completion::Ok(Value::Null)),
                    Err(error) => (None, outcome_of_read(&error)),
                }
            })
            .await;
        self.seen[object] = seen.or(self.seen[object]);
    }

    async fn write(&mut self, object: usize, value: i64, expected: Option<(u64, i64)>) {
        let name = key(object);
        let (f, asked) = match expected {
            Some((_, old)) => ("cas", json!([old, value])),
            None => ("write", json!(value)),
        };
        let client = &self.client;
        let written = self
            .caller
            .call(Call { f, key: Some(&name), value: asked.clone(), node: None }, async {
                let document = document(object, value, expected.map(|(version, _)| version));
                match client.apply(&[document], &client.request_id(), Run::Commit).await {
                    Ok(written) => match written.objects.first() {
                        Some(object) => (Some((object.version, value)), Completion::OkAt(asked.clone(), object.version)),
                        None => (None, Completion::Info("an answer without the object".to_owned())),
                    },
                    Err(error) => (None, outcome(&error)),
                }
            })
            .await;
        self.seen[object] = written.or(self.seen[object]);
    }
}

impl Workload for Register {
    fn name(&self) -> &'static str {
        NAME
    }

    fn guarantee(&self) -> &'static str {
        "every object is a linearizable register with compare-and-set"
    }

    fn manifest(&self) -> String {
        super::product(NAME)
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        let next = Arc::new(AtomicI64::new(1));
        for number in 0..CLIENTS {
            let (world, next) = (Arc::clone(world), Arc::clone(&next));
            clients.spawn(async move {
                let mut rng = world.rng(NAME, number);
                let mut registers = Registers {
                    client: world.client(usize::try_from(number).expect("small")),
                    caller: world.recorder.caller(NAME),
                    seen: [None; OBJECTS],
                };
                while world.pause(&mut rng, 20..250).await {
                    let object = rng.random_range(0..OBJECTS);
                    match rng.random_range(0..10) {
                        0..4 => registers.read(object).await,
                        // Usually read first, or nearly every compare-and-set would conflict.
                        step @ 4..9 => {
                            if step < 8 {
                                registers.read(object).await;
                            }
                            let expected = registers.seen[object];
                            registers.write(object, next.fetch_add(1, Ordering::Relaxed), expected).await;
                        }
                        _ => registers.write(object, next.fetch_add(1, Ordering::Relaxed), None).await,
                    }
                }
            });
        }
        // Readers pinned to one node, to catch stale reads from a deposed leader.
        for (number, place) in (CLIENTS..).zip(world.places.iter().filter(|place| !place.is_edge).cloned()) {
            let world = Arc::clone(world);
            clients.spawn(async move {
                let mut rng = world.rng(NAME, number);
                let client = cluster::client_at(&place, super::CHECK_TIMEOUT);
                let mut registers = Registers { client, caller: world.recorder.caller(NAME), seen: [None; OBJECTS] };
                while world.pause(&mut rng, 20..150).await {
                    registers.read(rng.random_range(0..OBJECTS)).await;
                }
            });
        }
    }

    fn finish<'a>(&'a self, world: &'a Arc<World>) -> super::Work<'a> {
        Box::pin(async move {
            for node in 0..3 {
                let caller = world.recorder.caller(NAME);
                let mut registers = Registers { client: world.client(node), caller, seen: [None; OBJECTS] };
                for object in 0..OBJECTS {
                    registers.read(object).await;
                }
            }
            Ok(())
        })
    }

    /// Both checkers must accept the history.
    fn check(&self, history: &[Event]) -> Verdict {
        let operations = operations(history, NAME);
        versions::check(&operations).and(linearizable::check(&operations))
    }
}
