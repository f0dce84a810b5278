//! A stage with an exact count never admits more devices than that count, and never drops an admitted device.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rand::RngExt as _;
use serde_json::json;
use tidegate_harness::http::Device;
use tidegate_model::Verb;
use tokio::task::JoinSet;

use super::pauses::transition;
use super::{Workload, World, outcome};
use crate::checker::Verdict;
use crate::cluster;
use crate::history::{Call, Completion, Event, Outcome, operations};

/// The `rosters` workload.
pub struct Rosters;

const NAME: &str = "rosters";
const RELEASE: &str = "rosters-1";
const DEVICES: u32 = 300;
const CLIENTS: u64 = 4;
const FIRST: u32 = 5;
const STEP: u32 = 5;

fn policy(count: u32) -> String {
    format!("{{kind: policy, release: {RELEASE}, stages: [{{name: some, exposure: {{count: {count}}}}}]}}")
}

impl Workload for Rosters {
    fn name(&self) -> &'static str {
        NAME
    }

    fn guarantee(&self) -> &'static str {
        "an exact count is never exceeded, and admitted devices stay admitted"
    }

    fn manifest(&self) -> String {
        super::product(NAME) + &super::release(NAME, 1) + &policy(FIRST)
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        let operator = Arc::clone(world);
        clients.spawn(async move {
            let world = operator;
            let (mut rng, mut caller) = (world.rng(NAME, 0), world.recorder.caller(NAME));
            let publish = Verb::Publish { supersede: false, insert_unphased: false };
            while !transition(&world.client(0), &mut caller, RELEASE, "publish", publish.clone()).await {
                if !world.pause(&mut rng, 500..1_000).await {
                    return;
                }
            }
            let mut count = FIRST;
            while world.pause(&mut rng, 4_000..12_000).await && count + STEP < DEVICES {
                count += STEP;
                let client = world.client(rng.random_range(0..8));
                caller
                    .call(Call { f: "raise", key: Some(RELEASE), value: json!(count), node: None }, async {
                        match cluster::apply(&client, policy(count)).await {
                            Ok(_) => ((), Completion::Ok(json!(count))),
                            Err(error) => match error.downcast::<tidegate_client::Error>() {
                                Ok(error) => ((), outcome(&error)),
                                Err(error) => ((), Completion::Info(error.to_string())),
                            },
                        }
                    })
                    .await;
            }
        });
        for client_number in 1..=CLIENTS {
            let world = Arc::clone(world);
            clients.spawn(async move {
                let (mut rng, mut caller) = (world.rng(NAME, client_number), world.recorder.caller(NAME));
                let mut devices: Vec<Device> = world.places.iter().map(|place| Device::new(&place.device)).collect();
                while world.pause(&mut rng, 20..120).await {
                    let at = rng.random_range(0..devices.len());
                    let name = format!("d{}", rng.random_range(0..DEVICES));
                    let request = json!({"product": NAME, "device": name, "release": format!("{NAME}-0")});
                    super::check(&mut caller, &mut devices[at], &world.places[at], &request).await;
                }
            });
        }
    }

    fn check(&self, history: &[Event]) -> Verdict {
        let operations = operations(history, NAME);
        let raises: Vec<(u64, u64)> = operations
            .iter()
            .filter(|operation| operation.f == "raise" && !matches!(operation.outcome, Outcome::Fail(_)))
            .filter_map(|operation| Some((operation.invoked, operation.input.as_u64()?)))
            .collect();
        let mut answers: Vec<_> =
            operations.iter().filter(|operation| operation.f == "check" && operation.output().is_some()).collect();
        answers.sort_by_key(|answer| answer.completed);
        // Per device, the lowest config version at which it was offered the release.
        let mut since: BTreeMap<&str, u64> = BTreeMap::new();
        for offer in answers.iter().filter(|answer| answer.output().is_some_and(|response| response["release"] == RELEASE)) {
            let (device, version) = (offer.key.as_deref().unwrap_or_default(), offer.version.unwrap_or(0));
            since.entry(device).and_modify(|first| *first = version.min(*first)).or_insert(version);
        }
        let mut admitted: BTreeSet<&str> = BTreeSet::new();
        let mut violations = Vec::new();
        for answer in answers {
            let (device, version) = (answer.key.as_deref().unwrap_or_default(), answer.version.unwrap_or(0));
            let response = answer.output().expect("only answers are here");
            if response["release"] == RELEASE {
                admitted.insert(device);
                let asked = raises.iter().filter(|(at, _)| *at <= answer.completed).map(|(_, count)| *count);
                let most = asked.max().unwrap_or(0).max(u64::from(FIRST));
                if admitted.len() as u64 > most {
                    violations.push(format!(
                        "{device} is the {}th device, {most} were allowed (operation {})",
                        admitted.len(),
                        answer.index
                    ));
                }
            } else if response["reason"] == "NOT_IN_PHASE" && since.get(device).is_some_and(|first| *first <= version) {
                violations.push(format!("{device} was admitted and is not any more (operation {})", answer.index));
            }
        }
        Verdict::of(violations)
    }
}
