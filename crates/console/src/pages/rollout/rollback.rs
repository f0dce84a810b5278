//! How far the rollback of a release has come.

use tidegate_controller::scans::Return;
use tidegate_model::Release;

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
        let why = Return::parse(&devices.state).and_then(Return::obstacle).map(|why| format!("Each {why}."));
        let keys: Vec<_> = devices.reasons.keys().take(SUMMARY_ROWS).map(String::as_str).collect();
        let state = Cell::text(&devices.state).note(why.unwrap_or_default());
        table.row(&devices.state, [state, Cell::number(devices.count), Cell::text(keys.join(", "))]);
    }
    table
}
