//! A hawkBit client, with the requests of RAUC's updater.

use std::time::Duration;

use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::NAME;
use crate::history::Completion;
use crate::workload::World;
use crate::workload::fleet_client::{FleetClient, unknown};

/// Feedback on an action.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Report {
    pub(super) device: String,
    pub(super) action: u64,
    /// The kind of install event that it becomes.
    pub(super) kind: &'static str,
}

pub(super) const INSTALLING: &str = "installing";
pub(super) const SUCCEEDED: &str = "succeeded";
pub(super) const FAILED: &str = "failed";
/// The confirmation of a cancellation.
pub(super) const DEFERRED: &str = "deferred";

/// The result of feedback that changed the action, or agrees with its state.
pub(super) const APPLIED: &str = "applied";
/// The result of feedback on a closed action. It acknowledges an outcome whose earlier response was lost.
pub(super) const CLOSED: &str = "closed";
/// The result of feedback on an action that the server does not know.
pub(super) const NOT_FOUND: &str = "not found";

/// The version that a device reports, also after its update.
pub(super) const VERSION: &str = "1.0.0";
/// Short, because one request in six goes to the host without a node.
pub(super) const FINAL_RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Updates a device, and returns its outcome once that has a response. `None` if the run ends first.
pub(super) async fn update(world: &World, client: &mut FleetClient, rng: &mut ChaCha8Rng, device: &str) -> Option<Report> {
    let action = loop {
        world.pause(rng, 50..400).await.then_some(())?;
        if let Some(action) = take_action(client, device).await {
            break action;
        }
    };
    let progress = Report { device: device.to_owned(), action, kind: INSTALLING };
    let outcome = Report { kind: if rng.random_ratio(1, 3) { FAILED } else { SUCCEEDED }, ..progress.clone() };
    for feedback in [&progress, &outcome] {
        loop {
            // Some installations outlast a fault.
            let lasting = if rng.random_ratio(1, 40) { 2_000..10_000 } else { 20..300 };
            world.pause(rng, lasting).await.then_some(())?;
            if report(client, feedback).await {
                break;
            }
            poll(client, device).await;
        }
    }
    Some(outcome)
}

/// Polls once and follows the links. Returns the id of the action, if the device could fetch one.
async fn take_action(client: &mut FleetClient, device: &str) -> Option<u64> {
    let links = poll(client, device).await?;
    if links["config"] == true {
        let attributes = json!({"mode": "merge", "data": {"version": VERSION}});
        client.send(("config", device, Value::Null), &path(device, "/configData"), Some(attributes), empty).await;
    }
    if let Some(action) = links["cancel"].as_u64() {
        report(client, &Report { device: device.to_owned(), action, kind: DEFERRED }).await;
    }
    let action = links["deployment"].as_u64()?;
    let deployment = path(device, &format!("/deploymentBase/{action}"));
    client.send(("fetch", device, json!(action)), &deployment, None, empty).await.map(|_| action)
}

/// Polls, and records the ids of the linked actions.
pub(super) async fn poll(client: &mut FleetClient, device: &str) -> Option<Value> {
    let classify = |status: u16, body: &Value| {
        let links = &body["_links"];
        let action = |link: &str| links[link]["href"].as_str()?.split('?').next()?.rsplit('/').next()?.parse::<u64>().ok();
        let (deployment, cancel, config) = (action("deploymentBase"), action("cancelAction"), links["configData"].is_object());
        match status {
            200 => Completion::Ok(json!({"deployment": deployment, "cancel": cancel, "config": config})),
            _ => unknown(status, body),
        }
    };
    client.send(("poll", device, Value::Null), &path(device, ""), None, classify).await
}

/// Sends feedback once; false if a client would retry it.
pub(super) async fn report(client: &mut FleetClient, Report { device, action, kind }: &Report) -> bool {
    let (resource, execution, finished) = match *kind {
        INSTALLING => ("deploymentBase", "proceeding", "none"),
        FAILED => ("deploymentBase", "closed", "failure"),
        DEFERRED => ("cancelAction", "closed", "success"),
        _ => ("deploymentBase", "closed", "success"),
    };
    let classify = |status: u16, body: &Value| match status {
        200 => Completion::Ok(json!(APPLIED)),
        410 => Completion::Ok(json!(CLOSED)),
        404 if body["message"] == "no such action" => Completion::Ok(json!(NOT_FOUND)),
        _ => unknown(status, body),
    };
    let body = json!({"status": {"execution": execution, "result": {"finished": finished}}});
    let path = path(device, &format!("/{resource}/{action}/feedback"));
    client.send(("report", device, json!([action, kind])), &path, Some(body), classify).await.is_some()
}

fn path(device: &str, resource: &str) -> String {
    format!("/{NAME}/controller/v1/{device}{resource}")
}

fn empty(status: u16, body: &Value) -> Completion {
    if status == 200 { Completion::Ok(Value::Null) } else { unknown(status, body) }
}
