//! The three hawkBit clients. Their attributes have `version` and `boot_id`, as the guide advises.

use serde_json::{Value, json};

use super::machine::{Build, Machine, Turn, offered_in};
use crate::device::Version;

/// What a poll asks the device to do.
enum Order {
    Nothing,
    Cancel(String),
    Install(String),
}

/// Installs while it downloads, and reports the outcome only after its reboot, to whichever action it then finds. If it finds none, it
/// keeps that outcome for its next start.
pub async fn swupdate(machine: &mut Machine, turn: &Turn<'_>) {
    let id = match poll(machine, turn).await {
        Order::Nothing => return,
        Order::Cancel(id) => {
            cancel(machine, turn, &id, &["cancellation acknowledged."]).await;
            return;
        }
        Order::Install(id) => id,
    };
    let offered = fetch(machine, turn, &id).await;
    if let Some(came_up) = machine.boot_outcome {
        let (finished, detail) = if came_up { ("success", "Update Installed.") } else { ("failure", "Update Failed.") };
        if report(machine, turn, &id, ("closed", finished), &[detail]).await {
            machine.boot_outcome = None;
        }
        if id != machine.action {
            machine.note(turn, "confirms another server's update");
        }
        return;
    }
    let Some(version) = offered else { return };
    let start = json!({"execution": "proceeding", "result": {"finished": "none", "progress": {"cnt": 0, "of": 1}},
        "details": ["Installing Update Chunk Artifacts."]});
    if machine.staged.is_some() || !feedback(machine, turn, &format!("deploymentBase/{id}"), start).await {
        return;
    }
    (machine.downloads, machine.action) = (Some(version), id.clone());
    if turn.loses_download {
        report(machine, turn, &id, ("proceeding", "none"), &["ERROR : Channel get operation failed (18)"]).await;
    }
    if turn.loses_download || turn.build(version) == Build::FailsToInstall {
        report(machine, turn, &id, ("closed", "failure"), &["Installing Update Chunk Artifacts failed."]).await;
    } else {
        report(machine, turn, &id, ("proceeding", "none"), &["All Chunks Installed."]).await;
        machine.stage(turn, version);
    }
}

/// Reports success before it reboots, and nothing about a fallback. With `post_update_reboot`, it does not poll in between.
pub async fn rauc(machine: &mut Machine, turn: &Turn<'_>) {
    if machine.staged.is_some() {
        return;
    }
    let id = match poll(machine, turn).await {
        Order::Nothing => return,
        Order::Cancel(id) => {
            cancel(machine, turn, &id, &["Action canceled."]).await;
            return;
        }
        Order::Install(id) => id,
    };
    let Some(version) = fetch(machine, turn, &id).await else { return };
    machine.downloads = Some(version);
    if turn.loses_download {
        report(machine, turn, &id, ("closed", "failure"), &["Download failed: Transferred a partial file"]).await;
        return;
    }
    report(machine, turn, &id, ("proceeding", "none"), &["File checksum OK."]).await;
    if turn.build(version) == Build::FailsToInstall {
        report(machine, turn, &id, ("closed", "failure"), &["Failed to install software bundle."]).await;
    } else {
        report(machine, turn, &id, ("closed", "success"), &["Software bundle installed successfully."]).await;
        machine.stage(turn, version);
        machine.has_misled = true;
    }
}

/// Reports no progress and no failure. It remembers the ID of the action that it has installed last, and reports success whenever it
/// finds that ID again, also after a fallback. It confirms every cancellation.
pub async fn zephyr(machine: &mut Machine, turn: &Turn<'_>) {
    if machine.staged.is_some() {
        return;
    }
    let id = match poll(machine, turn).await {
        Order::Nothing => return,
        Order::Cancel(id) => {
            if cancel(machine, turn, &id, &[]).await && id == machine.action {
                machine.note(turn, "confirms a cancellation too late");
            }
            return;
        }
        Order::Install(id) => id,
    };
    let Some(version) = fetch(machine, turn, &id).await else { return };
    if id == machine.action {
        report(machine, turn, &id, ("closed", "success"), &[]).await;
        if machine.boot_outcome.take() == Some(false) {
            (machine.has_misled, machine.contacts) = (true, 0);
        }
        return;
    }
    machine.downloads = Some(version);
    if !turn.loses_download && turn.build(version) != Build::FailsToInstall {
        machine.action = id;
        machine.stage(turn, version);
    }
}

async fn poll(machine: &Machine, turn: &Turn<'_>) -> Order {
    let body: Value = serde_json::from_str(&send(machine, turn, "GET", "", String::new()).await.1).expect("a poll is JSON");
    let link = |name: &str| body["_links"][name]["href"].as_str();
    if link("configData").is_some() {
        let data = json!({"mode": "merge", "data": {"version": machine.version(), "boot_id": machine.boots.to_string()}});
        send(machine, turn, "PUT", "/configData", data.to_string()).await;
    }
    let id = |name| Some(link(name)?.split('?').next()?.rsplit('/').next()?.to_owned());
    id("cancelAction").map(Order::Cancel).or(id("deploymentBase").map(Order::Install)).unwrap_or(Order::Nothing)
}

async fn fetch(machine: &Machine, turn: &Turn<'_>, id: &str) -> Option<Version> {
    offered_in(&send(machine, turn, "GET", &format!("/deploymentBase/{id}"), String::new()).await.1)
}

async fn report(machine: &Machine, turn: &Turn<'_>, id: &str, (execution, finished): (&str, &str), details: &[&str]) -> bool {
    let status = json!({"execution": execution, "result": {"finished": finished}, "details": details});
    feedback(machine, turn, &format!("deploymentBase/{id}"), status).await
}

async fn cancel(machine: &Machine, turn: &Turn<'_>, id: &str, details: &[&str]) -> bool {
    let status = json!({"execution": "closed", "result": {"finished": "success"}, "details": details});
    feedback(machine, turn, &format!("cancelAction/{id}"), status).await
}

/// Returns whether the server has accepted it.
async fn feedback(machine: &Machine, turn: &Turn<'_>, resource: &str, status: Value) -> bool {
    send(machine, turn, "POST", &format!("/{resource}/feedback"), json!({"status": status}).to_string()).await.0 == 200
}

async fn send(machine: &Machine, turn: &Turn<'_>, method: &str, path: &str, body: String) -> (u16, String) {
    turn.node.send(&machine.key, &format!("{method} /app/controller/v1/{}{path}", machine.key), &[], body).await
}
