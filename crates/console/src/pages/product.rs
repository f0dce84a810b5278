//! The summary of a product: what each cohort runs, how healthy that is, and how the versions have spread.

mod adoption;

use std::collections::BTreeSet;

use tidegate_fleet::status::{ByRelease, FleetStatus};
use tidegate_machine::lifecycle::Action;
use tidegate_model::{CohortId, Product, Release, RolloutState};
use tidegate_planning::overview::{self, Line, Placement};
use tidegate_planning::rollback::boards;

pub use self::adoption::adoption;
use super::summary;
use crate::context::Context;
use crate::limits::PAGE_ROWS;
use crate::params::link;
use crate::text;
use crate::widgets::{Bar, Button, Cell, Table, Tone};

/// A row for each cohort and environment; `None` if the devices are not counted.
pub fn places(product: &Product, status: Option<&FleetStatus>) -> Table {
    let empty = if status.is_some() { "No device has checked in yet." } else { "Unknown: the devices are not counted yet." };
    let mut table = Table::new("Devices", &["Place", "Desired", "Running", "Updating", "Unhealthy", "Behind", "Silent"], empty);
    for (place, row) in status.iter().flat_map(|status| &status.places).take(PAGE_ROWS) {
        let listed = |devices, state| {
            let href = link("/devices", &[("product", product.id.as_str()), ("state", state)]);
            if devices > 0 { Cell::number(devices).link(href) } else { Cell::number(0) }
        };
        let parts = [(Tone::Good, row.running), (Tone::Info, row.updating), (Tone::Bad, row.unhealthy), (Tone::Warn, row.silent)];
        let all = parts.iter().map(|(_, devices)| devices).sum::<u64>() + row.behind;
        let desired = Cell::bar(&Bar::new(&parts, all)).note(Vec::from_iter(row.desired.iter().map(String::as_str)).join(", "));
        let (updating, unhealthy, silent) =
            (listed(row.updating, "updating"), listed(row.unhealthy, "unhealthy"), listed(row.silent, "silent"));
        table.row(
            place,
            [Cell::text(place), desired, Cell::number(row.running), updating, unhealthy, Cell::number(row.behind), silent],
        );
    }
    table.mention_rest(status.map_or(0, |status| status.places.len()));
    table
}

/// A row for each version in each cohort.
pub fn cohorts(cx: &Context<'_>, product: &Product, census: &ByRelease) -> Table {
    let mut table =
        Table::new("Cohorts", &["Version", "State", "Devices", "Installations", "Actions"], "No release is published.");
    let (index, catalog, total) = (cx.index(), &cx.view.catalog, census.values().sum());
    let placement = Placement::of(catalog, index.of_product(&product.id), census);
    let devices = |release: &Release| placement.own.get(&release.id).copied().unwrap_or(0);
    let lines = overview::lines(catalog, index.of_product(&product.id), devices, |release| summary::label(&cx.status(release)));
    let (has_other_cohort, mut versions, mut rows) = (cx.cohorts(&product.id).len() > 1, BTreeSet::new(), Vec::new());
    for line in lines.iter().take(PAGE_ROWS) {
        let first = line.releases[0];
        let mut own = if line.releases.len() == 1 { buttons(cx, first, has_other_cohort) } else { Vec::new() };
        // Boards in different states have a row each.
        if cx.may_write() && versions.insert((line.cohort, line.version)) {
            own.extend(board_buttons(cx, line));
        }
        rows.push((Some(line.cohort), first.id.to_string(), cells(cx, line, total, own)));
    }
    for (&(cohort, version), &devices) in placement.foreign.iter().take(PAGE_ROWS) {
        let place = cohort.map_or("No cohort", CohortId::as_str);
        let cells = [
            Cell::text(version).note(place),
            Cell::state(Tone::Neutral, "Not published here"),
            share_cell(Tone::Neutral, devices, total),
            Cell::default(),
            Cell::buttons(None),
        ];
        rows.push((cohort, format!("{place}/{version}"), cells));
    }
    rows.sort_by_key(|(cohort, ..)| (cohort.is_none(), *cohort));
    rows.into_iter().take(PAGE_ROWS).for_each(|(_, key, cells)| table.row(key, cells));
    table.mention_rest(lines.len() + placement.foreign.len());
    table
}

fn cells(cx: &Context<'_>, line: &Line<'_>, total: u64, buttons: Vec<Button>) -> [Cell; 5] {
    let (first, mut outcomes) = (line.releases[0], [0; 3]);
    for own in line.releases.iter().filter_map(|release| cx.status(release).outcomes()) {
        outcomes = [outcomes[0] + own.succeeded, outcomes[1] + own.failed, outcomes[2] + own.running];
    }
    let href = if line.releases.len() == 1 {
        summary::rollout_link(&first.id)
    } else {
        link("/rollouts", &[("product", first.product.as_str()), ("q", first.id.as_str().rsplit_once(':').map_or("", |it| it.0))])
    };
    let badge = summary::badge(cx, first);
    [
        Cell::text(line.version).link(href).note(line.place()),
        Cell::badge(&badge),
        share_cell(badge.tone, line.devices, total),
        summary::outcomes_cell(outcomes, 0),
        Cell::buttons(buttons),
    ]
}

fn share_cell(tone: Tone, devices: u64, total: u64) -> Cell {
    let share = format!("{} ({} of all)", text::number(devices), text::percent(devices, total));
    Cell::bar(&Bar::new(&[(tone, devices)], total)).note(share)
}

/// The actions for all boards of a version, if it has several.
fn board_buttons(cx: &Context<'_>, line: &Line<'_>) -> Vec<Button> {
    let (id, subject) = (line.releases[0].id.as_str(), format!("of {} in {}", line.version, line.cohort));
    let all = boards::of_version(&cx.view.catalog, line.releases[0]).unwrap_or_default();
    let has = |state| all.iter().any(|release| release.rollout.state == state);
    let is_current = all.iter().any(|release| release.next.is_none() && release.rollout.state != RolloutState::RolledBack);
    let preview = |label, path| Button::link(label, &subject, link(path, &[("release", id)]));
    let buttons = [
        has(RolloutState::Active).then(|| Button::pause_boards(&subject, id)),
        has(RolloutState::Paused).then(|| preview("Resume all boards", "/actions/resume-boards")),
        is_current.then(|| preview("Roll back all boards", "/actions/rollback-boards")),
    ];
    buttons.into_iter().flatten().filter(|_| all.len() > 1).collect()
}

/// What a release manager does with the latest release of a cohort.
fn buttons(cx: &Context<'_>, release: &Release, has_other_cohort: bool) -> Vec<Button> {
    let (id, state) = (release.id.as_str(), release.rollout.state);
    if !cx.may_write() || release.next.is_some() || state == RolloutState::RolledBack {
        return Vec::new();
    }
    let buttons = [
        summary::button(cx, release, Action::Pause, "Pause").filter(|_| state == RolloutState::Active),
        summary::button(cx, release, Action::Resume, "Resume").filter(|_| state == RolloutState::Paused),
        summary::button(cx, release, Action::Promote, "Promote").filter(|_| has_other_cohort && state != RolloutState::Paused),
        summary::widen_button(cx, release),
        Some(Button::action("Roll back", "rollback", id)),
    ];
    buttons.into_iter().flatten().collect()
}
