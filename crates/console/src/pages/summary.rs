//! How rollouts, devices and fleets appear on several pages.

use std::cmp::Reverse;

use tidegate_controller::status::{Cause, Counters, State, Status};
use tidegate_eligibility::Reason;
use tidegate_machine::lifecycle::{self, Action, Step};
use tidegate_model::{CellState, DeviceKey, ProductId, Release, ReleaseId, RolloutState, is_recalled, pacing};
use tidegate_planning::{RolloutView, promotion};

use crate::context::Context;
use crate::params::link;
use crate::text;
use crate::widgets::{Badge, Bar, Button, Cell, Table, Tone};

pub const ROLLOUT_COLUMNS: [&str; 6] = ["Release", "State", "Stage", "Devices", "Published", "Actions"];

pub fn rollout_link(id: &ReleaseId) -> String {
    format!("/rollouts/{id}")
}

pub fn device_link(product: &ProductId, key: &DeviceKey) -> String {
    link("/device", &[("product", product.as_str()), ("key", key.as_str())])
}

pub fn release_cell(id: &ReleaseId) -> Cell {
    Cell::text(id).link(rollout_link(id))
}

/// A reason code in words.
pub fn meaning(code: &str) -> String {
    text::capitalized(Reason::parse(code).map_or(code, |reason| reason.meaning()))
}

/// A status in a word or two. The tones `Bad` and `Warn` mean that it needs attention.
pub fn label(status: &Status<'_>) -> (Tone, &'static str) {
    let blocked = if status.is_in_progress() { Tone::Warn } else { Tone::Neutral };
    match (status.state(), status.cause()) {
        _ if status.has(Cause::RollbackFailed) && status.has(Cause::RollbackIncomplete) => (Tone::Bad, "Rollback stopped"),
        _ if status.has(Cause::RollbackIncomplete) => (Tone::Warn, "Rolling back"),
        _ if status.has(Cause::Failing) => (Tone::Bad, "Failing"),
        _ if status.has_stopped_slice() => (Tone::Bad, "Slice stopped"),
        _ if status.is_offered() && status.has(Cause::FilesNotSigned) => (Tone::Warn, "Not signed"),
        (_, Cause::Superseded) => (Tone::Neutral, "Superseded"),
        (State::Withdrawn, _) => (Tone::Neutral, "Withdrawn"),
        (_, Cause::GateFailed) => (Tone::Bad, "Stopped"),
        (_, Cause::ReportsUnavailable) => (Tone::Bad, "Withheld"),
        (_, Cause::Recalled) => (blocked, "Recalled"),
        (_, Cause::Disabled) => (Tone::Neutral, "Disabled"),
        (_, Cause::Frozen) => (blocked, "Frozen"),
        (_, Cause::PublishFailed) => (Tone::Warn, "Blocked"),
        (_, Cause::Suspended) => (Tone::Warn, "Suspended"),
        (_, Cause::AwaitingApproval) => (Tone::Warn, "Needs approval"),
        (_, Cause::UnauthenticatedReports) => (Tone::Warn, "Needs advance"),
        (_, Cause::Inconclusive) => (Tone::Warn, "Too few reports"),
        (_, Cause::AwaitingCompletion) => (Tone::Info, "Passed"),
        (_, Cause::Baking) => (Tone::Info, "Baking"),
        (State::Waiting, _) | (_, Cause::WaitingDomain | Cause::OutcomesInDoubt) => (Tone::Info, "Waiting"),
        (State::Draft, _) => (Tone::Neutral, "Draft"),
        (State::Scheduled, _) => (Tone::Info, "Scheduled"),
        (State::Running, _) => (Tone::Info, "Rolling out"),
        (State::Held, _) => (Tone::Warn, "Held"),
        (State::Blocked, _) => (blocked, "Blocked"),
        (State::Paused, _) => (Tone::Warn, "Paused"),
        (State::Completed, _) => (Tone::Good, "Completed"),
    }
}

pub fn badge(cx: &Context<'_>, release: &Release) -> Badge {
    let (tone, label) = label(&cx.status(release));
    Badge::new(tone, label)
}

pub fn sentence(cx: &Context<'_>, release: &Release, counters: Option<&Counters>) -> String {
    let status = cx.view.statuses.of(release, counters);
    let mut sentence = status.message(&|at| cx.when(at));
    if let Some(total) = status.outcomes().filter(|total| total.failed > 0 && release.rollout.state == RolloutState::Active) {
        sentence += &format!(" So far {} of {} failed.", text::number(total.failed), text::count(total.attempted, "device"));
    }
    sentence
}

/// A button for a transition, if the caller's role and the lifecycle allow it.
pub fn button(cx: &Context<'_>, release: &Release, action: Action, label: &'static str) -> Option<Button> {
    let id = release.id.as_str();
    (cx.may_write() && lifecycle::step_of(&release.rollout, action) != Step::No).then(|| match action {
        Action::Pause => Button::pause(id),
        _ => Button::action(label, action.as_str(), id), // All others have a preview.
    })
}

/// A button that sends a release for selected devices on to others.
pub fn widen_button(cx: &Context<'_>, release: &Release) -> Option<Button> {
    let (id, is_live) = (release.id.as_str(), release.next.is_none() && promotion::is_promotable(release));
    (cx.may_write() && is_live && promotion::is_targeted(&cx.view.catalog, release))
        .then(|| Button::action("Promote to environment", "widen", id))
}

/// Promote, disable or enable, and recall.
pub fn release_buttons(cx: &Context<'_>, release: &Release, has_other_cohort: bool) -> Vec<Button> {
    if !cx.may_write() || is_recalled(&cx.view.catalog, &release.bundle) {
        return Vec::new();
    }
    let (id, is_withdrawn) = (release.id.as_str(), release.rollout.state == RolloutState::RolledBack);
    let buttons = [
        button(cx, release, Action::Promote, "Promote").filter(|_| has_other_cohort),
        widen_button(cx, release),
        button(cx, release, Action::Enable, "Enable").filter(|_| release.disabled),
        button(cx, release, Action::Disable, "Disable").filter(|_| !release.disabled && !is_withdrawn),
        Some(Button::action("Recall", "recall", id)),
    ];
    buttons.into_iter().flatten().collect()
}

/// A bar of succeeded, failed and unfinished devices, with the numbers.
pub fn outcomes_cell([succeeded, failed, running]: [u64; 3], whole: u64) -> Cell {
    let parts = [(succeeded, "succeeded"), (failed, "failed"), (running, "without an outcome")]
        .into_iter()
        .filter(|(count, _)| *count > 0);
    let words: Vec<String> = parts.map(|(count, word)| format!("{} {word}", text::number(count))).collect();
    let bar = Bar::new(&[(Tone::Good, succeeded), (Tone::Bad, failed), (Tone::Info, running)], whole);
    Cell::bar(&bar).note(if words.is_empty() { "No reports".to_owned() } else { words.join(", ") })
}

/// Adds a row of [`ROLLOUT_COLUMNS`].
pub fn add_rollout(table: &mut Table, cx: &Context<'_>, release: &Release) {
    let (view, rollout) = (RolloutView::of(&cx.view.catalog, release, cx.view.now), &release.rollout);
    let policy = view.policy();
    let stage =
        policy.stages.get(view.stage_index()).filter(|_| matches!(rollout.state, RolloutState::Active | RolloutState::Paused));
    let stage = stage.zip(pacing::current_exposure(release, &policy)).map(|(stage, exposure)| {
        let share = match release.share(exposure, cx.view.now) {
            _ if !rollout.cells.is_empty() => {
                let open = rollout.cells.values().filter(|cell| cell.state != CellState::Closed).count();
                format!("{open} of {} open", text::count(rollout.cells.len() as u64, "domain"))
            }
            _ if exposure.needs_roster() || pacing::fills_share(release, &policy) => {
                format!("{} admitted", text::count(tidegate_model::roster::size(rollout), "device"))
            }
            Some(share) => format!("{share}% admitted"),
            None => String::new(),
        };
        Cell::text(format!("{} ({}/{})", stage.name, view.stage_index() + 1, policy.stages.len())).note(share)
    });
    let total = cx.status(release).outcomes().unwrap_or_default();
    table.row(
        &release.id,
        [
            release_cell(&release.id).note(format!("{} / {}", release.product, release.cohort)),
            Cell::badge(&badge(cx, release)),
            stage.unwrap_or_default(),
            outcomes_cell([total.succeeded, total.failed, total.running], cx.view.fleet_state.usage(&release.product).devices),
            Cell::short(rollout.activated_at.map(|at| cx.ago(at)).unwrap_or_default()),
            Cell::buttons(button(cx, release, Action::Pause, "Pause")),
        ],
    );
}

/// A bar for each of the `rows` releases that most devices of a product run.
pub fn versions(cx: &Context<'_>, product: &ProductId, rows: usize) -> Table {
    let mut table =
        Table::new(format!("Versions of {product}"), &["Version", "Share", "Devices"], "No device has checked in yet.");
    let mut counts: Vec<_> = cx.view.fleet_state.current_versions(product).collect();
    counts.sort_by_key(|(_, devices)| Reverse(*devices));
    let total = counts.iter().map(|(_, devices)| devices).sum();
    for (runs, devices) in counts.iter().take(rows) {
        let (name, tone) = match runs.and_then(|id| cx.view.catalog.releases().get(id)) {
            None => (Cell::text("Unknown"), Tone::Neutral),
            Some(stored) => {
                let (release, badge) = (&stored.body, badge(cx, &stored.body));
                let name = Cell::text(release.version.as_ref().map_or(release.id.as_str(), |version| version.as_str()));
                let devices = link("/devices", &[("product", product.as_str()), ("version", release.id.as_str())]);
                (name.link(devices).note(format!("{}, {}", release.cohort, badge.label.to_lowercase())), badge.tone)
            }
        };
        let bar = Cell::bar(&Bar::new(&[(tone, *devices)], total));
        table.row(runs.map_or("", ReleaseId::as_str), [name, bar, Cell::number(*devices).note(text::percent(*devices, total))]);
    }
    table.mention_rest(counts.len());
    table
}
