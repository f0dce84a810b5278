//! Leadership transfers and drains.

use tidegate_proto::admin::v1::{DrainRequest, GetStatusRequest, TransferLeaderRequest};
use tidegate_replica::{RequestError, Result};

use super::plan::{Dialog, Plan};
use crate::context::Context;

pub fn plan(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    dialog.form.hidden("node");
    let node = node(cx)?;
    let (verb, title, arguments, effect) = match dialog.name {
        "transfer" => (
            "Transfer",
            "Transfer leadership to",
            format!("transfer-leader --to {node}"),
            "Writes wait for a moment. Update checks continue.",
        ),
        "drain" => (
            "Drain",
            "Drain",
            format!("drain {node}"),
            "The node fails its readiness probe, so load balancers stop sending it devices, and it gives up leadership. It still votes. \
             A restart ends the drain.",
        ),
        _ => ("End drain", "End the drain of", format!("drain {node} --undo"), "The node passes its readiness probe again."),
    };
    dialog.title = format!("{title} node {node}");
    let effects = vec![effect.to_owned(), "No device's offer changes.".to_owned()];
    Ok(Some(Plan { verb, effects, command_line: format!("tidegate cluster {arguments}"), ..Plan::default() }))
}

/// Fails if `leader`, which the user saw, has been replaced by a third node.
pub async fn execute(cx: &Context<'_>, action: &str, leader: Option<u64>) -> Result<()> {
    let (node, current) = (node(cx)?, cx.admin.get_status(cx.caller, GetStatusRequest {}).await?.leader);
    match action {
        "transfer" if current == Some(node) => Ok(()),
        _ if current != leader => {
            Err(RequestError::Membership { code: "CONFLICT", message: "the cluster has another leader".to_owned() })
        }
        "transfer" => cx.admin.transfer_leader(cx.caller, TransferLeaderRequest { to: Some(node) }).await.map(drop),
        _ => cx.admin.drain(cx.caller, DrainRequest { node, undo: action != "drain" }).await.map(drop),
    }
}

pub fn node(cx: &Context<'_>) -> Result<u64> {
    cx.params.get("node").parse().map_err(|_| RequestError::field("node", cx.params.get("node"), "must be the id of a node"))
}
