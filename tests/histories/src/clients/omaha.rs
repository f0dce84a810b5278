//! update_engine. Its events name no release, it does not check while it waits for a reboot, and its first check after one carries the
//! outcome.

use super::machine::{Build, Machine, Turn, offered_in};

pub async fn wake(machine: &mut Machine, turn: &Turn<'_>) {
    if machine.staged.is_some() {
        return;
    }
    let outcome = match machine.boot_outcome.take() {
        Some(true) => r#"<event eventtype="3" eventresult="2" previousversion="0.1.0"/>"#.to_owned(),
        Some(false) => event(3, 0, 1),
        None => String::new(),
    };
    let Some(version) = offered_in(&send(machine, turn, &format!("{outcome}<updatecheck/>")).await) else { return };
    machine.downloads = Some(version);
    send(machine, turn, &event(13, 1, 0)).await;
    if turn.loses_download {
        return drop(send(machine, turn, &event(3, 0, 9)).await);
    }
    send(machine, turn, &event(14, 1, 0)).await;
    if turn.build(version) == Build::FailsToInstall {
        return drop(send(machine, turn, &event(3, 0, 5)).await);
    }
    send(machine, turn, &event(3, 1, 0)).await;
    machine.stage(turn, version);
}

fn event(kind: u32, result: u32, code: u32) -> String {
    format!(r#"<event eventtype="{kind}" eventresult="{result}" errorcode="{code}"/>"#)
}

async fn send(machine: &Machine, turn: &Turn<'_>, content: &str) -> String {
    let (key, version, boot) = (&machine.key, machine.version(), machine.boots);
    let app = format!(r#"<app version="{version}" appid="app" machineid="{key}" bootid="{boot}">{content}</app>"#);
    turn.node.send(key, "POST /v1/update", &[], format!("<request>{app}</request>")).await.1
}
