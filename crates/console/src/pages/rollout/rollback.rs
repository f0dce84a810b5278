//! How far the rollback of a release has come.

use std::collections::BTreeMap;

use tidegate_controller::scans::Return;
use tidegate_model::Release;
use tidegate_proto::admin::v1::RollbackDevices;

use crate::context::Context;
use crate::limits::SUMMARY_ROWS;
use crate::widgets::{Cell, Table};

/// The devices by state. Empty unless they are sent back from the release.
pub async fn table(cx: &Context<'_>, release: &Release) -> Table {
    let mut table = Table::new("Rollback", &["State", "Devices", "For example"], "");
    if release.rollout.revert_to.is_none() {
        return table;
    }
    // The layout says why device data is missing.
    let progress = cx.admin.rollback_progress(cx.caller, &release.id, cx.demand).await.unwrap_or_default();
    for devices in &progress.devices {
        let keys: Vec<_> = devices.reasons.keys().take(SUMMARY_ROWS).map(String::as_str).collect();
        let state = Cell::text(&devices.state).note(obstacles(devices).join(" "));
        table.row(&devices.state, [state, Cell::number(devices.count), Cell::text(keys.join(", "))]);
    }
    table
}

/// Why these devices are not expected to go back: a sentence about the first device with each obstacle.
pub fn obstacles(devices: &RollbackDevices) -> Vec<String> {
    let (state, mut first) = (Return::parse(&devices.state), BTreeMap::new());
    for (key, reason) in &devices.reasons {
        state.and_then(|state| state.obstacle_for(reason)).into_iter().for_each(|why| _ = first.entry(why).or_insert(key));
    }
    let is_alike = devices.count > 1 && first.len() == 1;
    first.iter().map(|(why, key)| if is_alike { format!("Each {why}.") } else { format!("Device {key} {why}.") }).collect()
}
