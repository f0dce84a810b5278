//! One rollout: its state, stages, gates and failures.

mod failures;
mod metrics;
pub mod rollback;
mod stages;

use askama::Template;
use tidegate_controller::OutcomeCounts;
use tidegate_controller::scans::Timeline;
use tidegate_controller::status::{self, Counters, Status};
use tidegate_machine::lifecycle::Action;
use tidegate_machine::stages::last_stage_has_passed;
use tidegate_model::{ObjectRef, Policy, Release, RolloutState, waitlist, withdrawal};
use tidegate_planning::reach::Reach;
use tidegate_planning::{RolloutView, Size, diagnosis};
use tidegate_proto::admin::v1::{Consistency, GetHistoryRequest, RolloutProgress};
use tidegate_replica::Result;

use super::summary;
use crate::context::Context;
use crate::limits::SUMMARY_ROWS;
use crate::params::link;
use crate::response::Page;
use crate::text;
use crate::widgets::{Badge, Button, Cell, Freshness, Table, TimelineChart};

#[derive(Template)]
#[template(path = "rollout.html")]
struct RolloutPage<'a> {
    release: &'a Release,
    badge: Badge,
    sentence: String,
    buttons: Vec<Button>,
    figures: Vec<(&'static str, String)>,
    rollback: Table,
    stages: Table,
    cells: Table,
    findings: Vec<String>,
    tests: Table,
    chart: Option<TimelineChart>,
    freshness: Freshness,
    failures: Vec<(&'static str, Table)>,
    metrics: Vec<(String, Table)>,
    files: Table,
    more: Vec<Button>,
}

pub async fn page(cx: &Context<'_>, id: &str) -> Result<Page> {
    let (release, now) = (&cx.release(id)?.body, cx.view.now);
    let (progress, scanned) = tokio::join!(
        cx.admin.gate_progress(cx.caller, cx.view, &release.id),
        cx.admin.timeline(cx.caller, cx.view, &release.id, cx.demand)
    );
    // The layout says why device data is missing.
    let ((progress, counters), scanned) = (progress?.unzip(), scanned.ok());
    let counters = counters.flatten();
    let (progress, timeline) = (progress.as_ref(), scanned.as_ref().map(|scanned| scanned.value.clone()).unwrap_or_default());
    let view =
        RolloutView { known_devices: progress.map(|progress| progress.known), ..RolloutView::of(&cx.view.catalog, release, now) };
    let policy = view.policy();
    let until = scanned.as_ref().map(|scanned| scanned.as_of).filter(|_| release.rollout.state == RolloutState::Active);
    let mut more = vec![Button::link("History", id, link("/audit", &[("q", id)]))];
    if cx.may_write() {
        let edit = |label, kind| Button::link(label, id, link("/edit", &[("kind", kind), ("id", id)]));
        more.push(edit("Edit release", "release"));
        more.extend(view.policy.and(summary::button(cx, release, Action::EditPolicy, "")).map(|_| edit("Edit policy", "policy")));
    }
    more.extend(summary::release_buttons(cx, release, cx.cohorts(&release.product).len() > 1));
    let page = RolloutPage {
        release,
        badge: summary::badge(cx, release),
        sentence: summary::sentence(cx, release, counters.as_ref()) + &paused_by(cx, release).await.unwrap_or_default(),
        buttons: buttons(cx, release, &policy),
        figures: figures(cx, release, counters.as_ref(), &timeline),
        rollback: rollback::table(cx, release).await,
        stages: stages::stages(cx, release, &policy, progress),
        cells: stages::cells(cx, release, progress),
        findings: progress.map(|progress| findings(cx, &view, &cx.status(release), progress)).unwrap_or_default(),
        tests: stages::tests(progress),
        chart: TimelineChart::of(&timeline, &policy.stages, until, cx.clock),
        freshness: scanned.map(|scanned| Freshness::of(&scanned, now)).unwrap_or_default(),
        failures: failures::tables(release, &timeline),
        metrics: counters.iter().flat_map(|counters| &counters.metrics).map(metrics::chart).collect(),
        files: files(cx, release),
        more,
    };
    Ok(Page::new(id, "/rollouts", &page, format!("tidegate rollout status {id}\ntidegate rollout outcomes {id} --by model")))
}

/// Who made a manual pause, if that is among the release's recent changes.
async fn paused_by(cx: &Context<'_>, release: &Release) -> Option<String> {
    let at =
        release.rollout.paused_at.filter(|_| release.rollout.state == RolloutState::Paused && !release.rollout.gate_failed)?;
    let object = Some((&ObjectRef::Release(release.id.clone())).into());
    let request = GetHistoryRequest {
        object,
        page_size: SUMMARY_ROWS as u32,
        consistency: Consistency::Local.into(),
        ..Default::default()
    };
    let rows = cx.admin.get_history(cx.caller, request).await.ok()?.rows;
    rows.iter().find(|row| row.at_ms == at.as_millis()).map(|row| format!(" Paused by {}.", row.principal))
}

/// The suggested action comes first, but Pause comes before it while devices are offered the release.
fn buttons(cx: &Context<'_>, release: &Release, policy: &Policy) -> Vec<Button> {
    let rollout = &release.rollout;
    let gate = policy.stages.get(rollout.stage_index as usize).and_then(|stage| stage.gate.as_ref());
    let is_withdrawn = rollout.state == RolloutState::RolledBack;
    let mut offers = [
        (Action::Pause, "Pause", true),
        (Action::Publish, "Publish", true),
        (Action::Enable, "Enable", release.disabled && !is_withdrawn),
        (Action::Resume, "Resume", true),
        (Action::Approve, "Approve", gate.is_some_and(|gate| gate.approvals as usize > rollout.approvals.len())),
        (Action::Advance, "Advance", !last_stage_has_passed(release, policy, cx.view.now) && rollout.all_cells_passed()),
        (Action::Complete, "Complete", true),
        (Action::Withdraw, "Withdraw", !is_withdrawn),
        (Action::Discard, "Discard", true),
    ];
    let status = cx.status(release);
    let suggested = status.action().and_then(status::Action::transition);
    offers.sort_by_key(|(action, ..)| (*action != Action::Pause || !status.is_offered(), Some(*action) != suggested));
    let buttons =
        offers.into_iter().filter(|offer| offer.2).filter_map(|(action, label, _)| summary::button(cx, release, action, label));
    // The lifecycle has no such step for a completed rollout.
    let is_paced = waitlist::of(release, policy).is_some() || tidegate_model::late_pacing::is_in_force(&release.rollout);
    let is_closed = rollout.is_closed() && rollout.is_past_stages();
    let label = if is_closed { "Accept lost devices" } else { "End pacing" };
    let end_pacing = (cx.may_write() && (is_paced || is_closed) && status.is_offered())
        .then(|| Button::action(label, "advance", release.id.as_str()));
    let is_rolling_back = withdrawal::rollback_since(rollout).is_some() && !withdrawal::is_halted(rollout);
    let rollback = (cx.may_write() && release.linked && !is_rolling_back)
        .then(|| Button::action("Roll back", "rollback", release.id.as_str()));
    let has_later_stages = rollout.state == RolloutState::Draft || rollout.stage_index as usize + 1 < policy.stages.len();
    let stages = summary::button(cx, release, Action::EditPolicy, "").filter(|_| has_later_stages && !rollout.was_completed);
    let stages = stages.map(|_| Button::action("Edit stages", "stages", release.id.as_str()));
    let mut buttons: Vec<Button> = buttons.chain(end_pacing).chain(stages).collect();
    // It comes first if it is the suggested action, and else directly after that.
    let place = usize::from(status.action() != Some(status::Action::Undo)).min(buttons.len());
    buttons.splice(place..place, rollback);
    buttons
        .into_iter()
        .enumerate()
        .map(|(index, button)| if index == 0 && !rollout.was_completed { button.primary() } else { button })
        .collect()
}

fn figures(cx: &Context<'_>, release: &Release, counters: Option<&Counters>, timeline: &Timeline) -> Vec<(&'static str, String)> {
    let sum =
        |count: fn(&OutcomeCounts) -> u64| timeline.outcomes.iter().flat_map(|outcomes| &outcomes.counts).map(count).sum::<u64>();
    // The totals are always current, while the timeline of a large fleet is not.
    let status = cx.view.statuses.of(release, counters);
    let reported = status.counts.total.unwrap_or_default().failed.max(sum(|counts| counts.failed + counts.rolled_back));
    // A gate also counts devices that went silent while installing.
    let failed = reported.max(status.outcomes().unwrap_or_default().failed);
    let figures = [
        ("On this release", cx.running(release)),
        ("Failed", failed),
        ("Installing", sum(|counts| counts.downloading + counts.installing)),
        ("Offered, not started", sum(|counts| counts.offered)),
        ("Silent", sum(|counts| counts.silent).saturating_sub(failed - reported)),
    ];
    figures.map(|(label, count)| (label, text::number(count))).into()
}

fn findings(cx: &Context<'_>, view: &RolloutView<'_>, status: &Status<'_>, progress: &RolloutProgress) -> Vec<String> {
    let reach = Reach::of(view).filter(|_| status.is_in_progress() && status.is_offered()).map(|reach| reach.summary);
    let crashes = (progress.crashes + progress.restarts > 0).then(|| {
        format!("{} and {}", text::count(progress.crashes, "crash"), text::count(progress.restarts, "unplanned restart"))
    });
    let lines =
        reach.into_iter().chain(progress.waits.iter().cloned()).chain(crashes).chain(diagnosis::discards_summary(progress));
    lines.map(|line| cx.clock.message(&line)).collect()
}

fn files(cx: &Context<'_>, release: &Release) -> Table {
    let mut table = Table::new("Files", &["File", "Platform", "Size"], "Its bundle has no files.");
    for file in cx.view.catalog.bundles().get(&release.bundle).iter().flat_map(|stored| &stored.body.artifacts) {
        table.row(
            &file.name,
            [
                Cell::text(&file.name).note(format!("SHA-256 {}", file.sha256)),
                Cell::text(file.audience()),
                Cell::short(Size(file.size)),
            ],
        );
    }
    table
}
