//! Monotonic reads: config versions never decrease, either for a device that changes nodes and sends `min_config_version`, or on
//! one node across restarts.

use std::collections::BTreeMap;
use std::sync::Arc;

use rand::RngExt as _;
use serde_json::json;
use tidegate_harness::http::Device;
use tokio::task::JoinSet;

use super::{Workload, World};
use crate::checker::Verdict;
use crate::history::{Event, operations};

/// The `sessions` workload.
pub struct Sessions;

const NAME: &str = "sessions";
const DEVICES: u64 = 4;

impl Workload for Sessions {
    fn name(&self) -> &'static str {
        NAME
    }

    fn guarantee(&self) -> &'static str {
        "config versions never go back, neither for a device that moves nor at a node that restarts"
    }

    fn manifest(&self) -> String {
        super::product(NAME)
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        for number in 0..DEVICES {
            let world = Arc::clone(world);
            clients.spawn(async move {
                let (mut rng, mut caller) = (world.rng(NAME, number), world.recorder.caller(NAME));
                let mut listeners: Vec<Device> = world.places.iter().map(|place| Device::new(&place.device)).collect();
                let (device, mut known) = (format!("d{number}"), 0);
                while world.pause(&mut rng, 30..200).await {
                    let at = rng.random_range(0..listeners.len());
                    let request =
                        json!({"product": NAME, "device": device, "release": format!("{NAME}-0"), "min_config_version": known});
                    let answer = super::check(&mut caller, &mut listeners[at], &world.places[at], &request).await;
                    let version = answer.and_then(|answer| answer["config_version"].as_u64());
                    known = known.max(version.unwrap_or(0));
                }
            });
        }
    }

    fn check(&self, history: &[Event]) -> Verdict {
        let mut checks: Vec<_> = operations(history, NAME).into_iter().filter(|operation| operation.output().is_some()).collect();
        let mut violations = Vec::new();
        for check in &checks {
            let (known, version) = (check.input.as_u64().unwrap_or(0), check.version.unwrap_or(0));
            let reason = check.output().and_then(|response| response["reason"].as_str()).unwrap_or_default();
            // These two reasons tell the device that the response is out of date.
            if version < known && !matches!(reason, "REPLICA_BEHIND" | "SNAPSHOT_STALE") {
                let (node, device) = (check.node.as_deref().unwrap_or_default(), check.key.as_deref().unwrap_or_default());
                violations.push(format!(
                    "{node} answered {device}, which had seen version {known}, from version {version} (operation {})",
                    check.index
                ));
            }
        }
        // Per node, a response is no older than any response that completed before the request.
        checks.sort_by_key(|check| check.completed);
        let mut shown: BTreeMap<&str, Vec<(u64, u64)>> = BTreeMap::new();
        for check in &checks {
            let (node, version) = (check.node.as_deref().unwrap_or_default(), check.version.unwrap_or(0));
            let by = check.output().and_then(|response| response["by"].as_str()).unwrap_or(node);
            let before = shown.entry(by).or_default();
            // Entries hold the running maximum, so the last one before the request is enough.
            let highest =
                before[..before.partition_point(|(at, _)| *at < check.invoked)].last().map_or(0, |(_, highest)| *highest);
            if version < highest && node.starts_with('n') {
                violations.push(format!("{node} went back from {highest} to {version} (operation {})", check.index));
            }
            let highest = before.last().map_or(0, |(_, highest)| *highest).max(version);
            before.push((check.completed, highest));
        }
        Verdict::of(violations)
    }
}
