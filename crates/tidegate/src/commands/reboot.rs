//! `reboot`: manages FleetLock reboot slots.

use tidegate_client::Client;
use tidegate_manifest::print::Value;
use tidegate_planning::plural;

use crate::cli::Output;
use crate::cli::reboot::Reboot;
use crate::exit::Outcome;
use crate::output::{columns, map, note, number, print_documents, text};
use crate::time::instant;

/// Runs a reboot command.
pub async fn reboot(client: &Client, output: Output, command: &Reboot) -> Outcome {
    match command {
        Reboot::List => list(client, output).await,
        Reboot::Slots { group, slots } => {
            client.set_reboot_slots(group, *slots).await?;
            note(format!("group {group} now has {}; machines keep the slots that they hold", plural(slots, "reboot slot")));
            Ok(())
        }
        Reboot::Release { group, id } => {
            client.release_reboot(group, id).await?;
            note(format!("released the slot of {id} in group {group}"));
            Ok(())
        }
    }
}

async fn list(client: &Client, output: Output) -> Outcome {
    let groups = client.reboots().await?;
    let columns = columns("group, slots, rebooting=id, since");
    let rows = groups.into_iter().flat_map(|group| {
        let row = |id: Value, since: Value| {
            map([("group", text(group.name.clone())), ("slots", number(u64::from(group.slots))), ("id", id), ("since", since)])
        };
        if group.reboots.is_empty() {
            return vec![row(Value::Null, Value::Null)];
        }
        group.reboots.iter().map(|reboot| row(text(reboot.id.clone()), instant(reboot.since_ms))).collect()
    });
    let rows: Vec<Value> = rows.collect();
    if rows.is_empty() {
        note("no machine has requested a reboot slot yet");
    }
    print_documents(output, rows, &columns);
    Ok(())
}
