//! The dry run of a plan: what happens to objects, and to how many devices.

use std::cmp::Reverse;

use askama::Template;
use http::StatusCode;
use tidegate_admin::Scanned;
use tidegate_controller::scans::Return;
use tidegate_eligibility::Reason;
use tidegate_model::{CatalogChange, Command, Object, ObjectRef, RolloutState};
use tidegate_planning::RolloutView;
use tidegate_planning::comparison::{Decision, FleetComparison};
use tidegate_planning::reach::Reach;
use tidegate_proto::admin::v1::GetStatusRequest;
use tidegate_proto::types::v1 as types;
use tidegate_replica::{DryRun, RequestError, Result};

use super::plan::{Dialog, Plan};
use super::ticket::{self, Ticket};
use crate::context::Context;
use crate::limits::{PAGE_ROWS, SUMMARY_ROWS};
use crate::pages::rollout::rollback::obstacles;
use crate::pages::summary::meaning;
use crate::response::{HTML, Reply, plain};
use crate::text;
use crate::widgets::{Cell, Diff, Freshness, Html, Table};

#[derive(Default)]
pub struct Preview {
    pub plan: Plan,
    pub warnings: Vec<String>,
    pub impact: Html,
    pub diffs: Vec<Diff>,
    /// The number of changed objects, which may exceed that of the diffs.
    pub changed: usize,
    pub ticket: String,
}

#[derive(Default, Template)]
#[template(path = "impact.html")]
struct Impact {
    summary: String,
    freshness: Freshness,
    moves: Table,
}

impl Preview {
    pub async fn of(cx: &Context<'_>, dialog: &Dialog<'_>, plan: Plan) -> Result<Self> {
        if dialog.name == "drain" {
            cx.admin.preview_drain(cx.caller, super::nodes::node(cx)?).await?;
        }
        let random = &cx.console.platform.random;
        let (command, core_command) = plan.command.as_ref().map(tidegate_proto::convert::command_out).unwrap_or_default();
        let mut ticket = Ticket {
            command,
            core_command,
            request_id: format!("console-{:016x}{:016x}", random.u64(), random.u64()),
            fields: ticket::fingerprint(&dialog.form.values()),
            next: plan.next.clone().unwrap_or_else(|| dialog.back.clone()),
            title: dialog.title.clone(),
            ..Ticket::default()
        };
        let mut preview = Self { plan, ..Self::default() };
        if let Some(command) = preview.plan.command.clone() {
            let run = cx.admin.preview(cx.caller, command.clone()).await?;
            ticket.revisions = revisions(&run, &preview.plan.depends_on);
            let mut counted = (command, run.clone());
            // If the later step cannot be tried yet, the action itself is still possible.
            if let Some(consequence) = preview.plan.consequence.take()
                && let Ok(later) = cx.admin.preview(cx.caller, consequence.clone()).await
            {
                (ticket.consequence, counted) = (Some((&consequence).into()), (consequence, later));
            }
            preview.describe(&run, ticket.consequence.is_some());
            preview.warn_of_stuck_devices(cx, &counted.0, &counted.1).await;
            preview.count(cx, &counted.0, &counted.1).await;
        } else if !preview.plan.parts.is_empty() {
            ticket.parts = preview.try_parts(cx, &ticket.request_id).await?;
        } else {
            ticket.leader = cx.admin.get_status(cx.caller, GetStatusRequest {}).await?.leader;
        }
        Ok(Self { ticket: ticket::encode(&ticket), ..preview })
    }

    /// Returns a ticket for each part that is possible. Fails if none is.
    async fn try_parts(&mut self, cx: &Context<'_>, request_id: &str) -> Result<Vec<Ticket>> {
        let (mut tickets, mut refusal) = (Vec::new(), None);
        for (number, part) in std::mem::take(&mut self.plan.parts).into_iter().enumerate() {
            let (command, core_command) = tidegate_proto::convert::command_out(&part);
            match cx.admin.preview(cx.caller, part.clone()).await {
                Ok(run) => {
                    self.describe(&run, false);
                    if number < SUMMARY_ROWS {
                        self.warn_of_stuck_devices(cx, &part, &run).await;
                    }
                    let (request_id, revisions) = (format!("{request_id}-{number}"), revisions(&run, &[]));
                    tickets.push(Ticket { command, core_command, request_id, revisions, ..Ticket::default() });
                }
                Err(error @ RequestError::Rejected(_)) => {
                    self.warnings.push(format!("one board is left out: {error}."));
                    refusal = Some(error);
                }
                Err(error) => return Err(error),
            }
        }
        refusal.filter(|_| tickets.is_empty()).map_or(Ok(tickets), Err)
    }

    /// Names the devices that a rollback does not reach. A failed count does not block it.
    async fn warn_of_stuck_devices(&mut self, cx: &Context<'_>, command: &Command, run: &DryRun) {
        let Command::Rollback(rollback) = command else { return };
        let progress = cx.admin.preview_rollback(cx.caller, rollback, run, cx.demand).await.unwrap_or_default();
        for devices in
            progress.devices.iter().filter(|it| matches!(Return::parse(&it.state), Some(Return::Blocked | Return::Epoch)))
        {
            self.warnings.push(format!(
                "{} will not go back. {}",
                text::count(devices.count, "device"),
                obstacles(devices).join(" ")
            ));
        }
    }

    async fn count(&mut self, cx: &Context<'_>, command: &Command, run: &DryRun) {
        let scanned = match self.plan.devices.as_slice() {
            [] if run.changes.is_empty() => return,
            [] => cx.admin.impact(cx.caller, command, run, cx.demand).await,
            devices => cx.admin.impact_on(cx.caller, run, devices),
        };
        let mut moves = scanned.iter().flat_map(|scanned| scanned.value.moves.keys());
        if moves.any(|(before, after)| before != after && after.1 == Reason::OverrideUnavailable.as_str()) {
            let warning = "a device cannot take the override's bundle, and gets no update while it lasts. A lower version must be allowed explicitly.";
            self.warnings.push(warning.to_owned());
        }
        self.impact = impact(cx, scanned);
    }

    fn describe(&mut self, run: &DryRun, counts_consequence: bool) {
        self.changed += run.changes.len();
        let review = run.review_notice().map(|notice| text::sentence(&notice)).filter(|it| !self.plan.effects.contains(it));
        self.plan.effects.extend(review);
        let warnings = run.outcome.warnings.iter().filter(|warning| warning.code != "NOTHING_TO_CLEAR");
        self.warnings.extend(warnings.map(|warning| warning.message.clone()));
        let opened = run.impact.opens_to_all.iter().take(SUMMARY_ROWS);
        self.warnings.extend(opened.map(|release| format!("no stage will limit {release}: its entire cohort can take it.")));
        for name in run.changes.iter().take(PAGE_ROWS - self.diffs.len()).map(CatalogChange::reference) {
            let (before, after) = (run.before.catalog().get(&name), run.after.get(&name));
            self.diffs.push(Diff::of(&name, before.as_ref(), after.as_ref()));
            if let Some(Object::Release(stored)) = after.filter(|_| !counts_consequence) {
                self.plan.effects.extend(reach(&RolloutView::of(&run.after, &stored.body, run.at)));
            }
        }
    }
}

/// The current revisions of the objects that a dry run changes, and of `others`.
fn revisions(run: &DryRun, others: &[ObjectRef]) -> Vec<types::ObjectOutcome> {
    let revision = |object: ObjectRef| {
        let version = run.before.catalog().get(&object).map_or(0, |object| object.version());
        types::ObjectOutcome { object: Some((&object).into()), version, effect: 0 }
    };
    run.changes.iter().map(CatalogChange::reference).chain(others.iter().cloned()).map(revision).collect()
}

/// Whom a running rollout admits.
fn reach(view: &RolloutView<'_>) -> Option<String> {
    let release = view.release;
    let reach = Reach::of(view)
        .filter(|_| release.rollout.state == RolloutState::Active && !release.disabled)
        .filter(|_| release.next.is_none() || tidegate_model::continuous::is_overtaken(release, &view.policy()))?;
    Some(format!("In stage {}, {} will be {}.", reach.stage, release.id, reach.audience()))
}

/// The device counts of a preview whose scan was still running.
pub async fn impact_fragment(cx: &Context<'_>) -> Result<Reply> {
    let ticket = Ticket::read(cx.params).unwrap_or_default();
    let command =
        Ticket { command: ticket.consequence.or(ticket.command), core_command: ticket.core_command, ..Ticket::default() }
            .command()?;
    let scanned =
        async { cx.admin.impact(cx.caller, &command, &cx.admin.preview(cx.caller, command.clone()).await?, cx.demand).await };
    Ok(Reply::Raw(plain(StatusCode::OK, HTML, impact(cx, scanned.await).to_string())))
}

/// Missing counts do not block the action, which may be urgent.
fn impact(cx: &Context<'_>, scanned: Result<Scanned<FleetComparison>>) -> Html {
    let scanned = match scanned {
        Ok(scanned) => scanned,
        Err(error) => {
            return Html::of(&Impact { summary: format!("The devices cannot be counted: {error}."), ..Impact::default() });
        }
    };
    let (counts, mut moves) = (&scanned.value, Table::new("Effect on devices", &["Now", "Afterwards", "Devices"], ""));
    let mut rows: Vec<_> = counts.moves.iter().filter(|((before, after), _)| before != after).collect();
    rows.sort_by_key(|((before, after), devices)| (before.0 == after.0, Reverse(**devices)));
    let cell = |(offer, code): &Decision| {
        Cell::text(offer.as_ref().map_or_else(|| "No update".to_owned(), |id| format!("Offered {id}"))).note(meaning(code))
    };
    for (index, ((before, after), devices)) in rows.iter().take(SUMMARY_ROWS).enumerate() {
        moves.row(index, [cell(before), cell(after), Cell::number(**devices)]);
    }
    moves.mention_rest(rows.len());
    let suffix = if scanned.percent.is_some() { " counted so far" } else { "" };
    let later = (counts.later > 0).then(|| format!(" {} more may follow as the rollout advances.", text::number(counts.later)));
    let later = later.unwrap_or_default();
    let summary = format!(
        "The offer changes for {} of {}{suffix}.{later}",
        text::number(counts.changed()),
        text::count(counts.devices, "known device")
    );
    Html::of(&Impact { summary, freshness: Freshness::of(&scanned, cx.view.now), moves })
}
