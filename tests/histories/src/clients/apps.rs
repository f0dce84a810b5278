//! The clients that only ask: LineageOS, Electron, Tauri and Sparkle. They report nothing, and all but Tauri keep a downloaded update
//! until their user restarts, whatever a later reply says. Sparkle does not even name its device.

use super::machine::{Build, Client, Machine, Turn, offered_in};

pub async fn wake(machine: &mut Machine, turn: &Turn<'_>) {
    let (key, version) = (machine.key.clone(), machine.version());
    let (path, headers) = match machine.client {
        Client::Lineageos => (format!("lineageos/app/v2/pi4/stable/{version}?key={key}"), vec![]),
        Client::Electron => {
            ("electron/app/stable/latest-linux.yml".to_owned(), vec![("x-user-staging-id", &*key), ("x-app-version", &*version)])
        }
        Client::Tauri => (format!("tauri/app/linux/x86_64/{version}"), vec![("x-device-id", &*key)]),
        _ => ("appcast/app/stable.xml".to_owned(), vec![]), // Sparkle.
    };
    let offered = offered_in(&turn.node.send(&key, &format!("GET /v1/{path}"), &headers, String::new()).await.1);
    machine.is_staged_outdated = machine.staged.is_some() && offered != machine.staged;
    let is_wanted = |it: &_| Some(*it) > machine.runs || machine.client.can_go_back() && Some(*it) != machine.runs;
    let Some(offered) = offered.filter(|it| is_wanted(it) && machine.staged.is_none()) else { return };
    machine.downloads = Some(offered);
    match machine.client {
        _ if turn.loses_download || turn.build(offered) == Build::FailsToInstall => {}
        Client::Tauri => machine.run(turn, offered),
        _ => machine.stage(turn, offered), // The others wait for their user.
    }
}
