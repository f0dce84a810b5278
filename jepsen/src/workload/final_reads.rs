//! Final reads of the fleet state. They retry, because a ready node refuses them until it has loaded that state.

use std::time::Duration;

use serde_json::Value;
use tidegate_client::{Client, Error};
use tidegate_harness::wait;

use super::{CALL_TIMEOUT, World, outcome_of_read};
use crate::checker::Verdict;
use crate::cluster;
use crate::history::{Call, Completion, Operation, Outcome};

/// How long a final read is retried.
pub(super) const TIMEOUT: Duration = Duration::from_secs(90);

/// Reads from each running node until it responds, and records one operation `f` per node.
pub(super) async fn on_every_node<F: Future<Output = Result<Value, Error>>>(
    world: &World,
    workload: &'static str,
    f: &str,
    read: fn(Client) -> F,
) {
    let mut caller = world.recorder.caller(workload);
    for place in world.running_nodes().await {
        let attempt = || read(cluster::client_at(place, CALL_TIMEOUT));
        let retried = async {
            let result = match wait::within(TIMEOUT, || async { attempt().await.ok() }).await {
                Some(value) => Ok(value),
                // One more attempt, for its error.
                None => attempt().await,
            };
            ((), result.map_or_else(|error| outcome_of_read(&error), Completion::Ok))
        };
        caller.call(Call { f, key: None, value: Value::Null, node: Some(&place.name) }, retried).await;
    }
}

/// Inconclusive unless the final read `f` succeeded on every node that was asked, and at least one was.
pub(super) fn verdict(operations: &[Operation], f: &str) -> Verdict {
    let verdicts = operations.iter().filter(|operation| operation.f == f).map(|read| {
        let node = read.node.as_deref().unwrap_or_default();
        match &read.outcome {
            Outcome::Ok(_) => Verdict::Valid,
            Outcome::Fail(error) => Verdict::Unknown(format!("the final read of {f} failed on {node}: {error}")),
            Outcome::Unknown => Verdict::Unknown(format!("the final read of {f} did not end on {node}")),
        }
    });
    verdicts.reduce(Verdict::and).unwrap_or_else(|| Verdict::Unknown(format!("there is no final read of {f}")))
}
