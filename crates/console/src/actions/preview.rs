//! The dry run of a plan: what happens to objects, and to how many devices.

use std::cmp::Reverse;

use askama::Template;
use http::StatusCode;
use tidegate_admin::Scanned;
use tidegate_model::{CatalogChange, Command, Object, RolloutState};
use tidegate_planning::RolloutView;
use tidegate_planning::comparison::{Decision, FleetComparison};
use tidegate_planning::reach::Reach;
use tidegate_proto::admin::v1::GetStatusRequest;
use tidegate_proto::types::v1 as types;
use tidegate_replica::{DryRun, Result};

use super::plan::{Dialog, Plan};
use super::ticket::{self, Ticket};
use crate::context::Context;
use crate::limits::{PAGE_ROWS, SUMMARY_ROWS};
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
        let random = &cx.console.platform.random;
        let mut ticket = Ticket {
            command: plan.command.as_ref().map(Into::into),
            request_id: format!("console-{:016x}{:016x}", random.u64(), random.u64()),
            fields: ticket::fingerprint(&dialog.form.values()),
            next: plan.next.clone().unwrap_or_else(|| dialog.back.clone()),
            title: dialog.title.clone(),
            ..Ticket::default()
        };
        let mut preview = Self { plan, ..Self::default() };
        if let Some(command) = preview.plan.command.clone() {
            let run = cx.admin.preview(cx.caller, command.clone()).await?;
            let objects = run.changes.iter().map(CatalogChange::reference).chain(preview.plan.depends_on.iter().cloned());
            for object in objects {
                let version = run.before.catalog().get(&object).map_or(0, |object| object.version());
                ticket.revisions.push(types::ObjectOutcome { object: Some((&object).into()), version, effect: 0 });
            }
            preview.describe(cx, &command, &run).await;
        } else {
            ticket.leader = cx.admin.get_status(cx.caller, GetStatusRequest {}).await?.leader;
        }
        Ok(Self { ticket: ticket::encode(&ticket), ..preview })
    }

    async fn describe(&mut self, cx: &Context<'_>, command: &Command, run: &DryRun) {
        let scanned = match self.plan.devices.as_slice() {
            [] => cx.admin.impact(cx.caller, command, run, cx.demand).await,
            devices => cx.admin.impact_on(cx.caller, run, devices),
        };
        (self.impact, self.changed) = (impact(cx, scanned), run.changes.len());
        let warnings = run.outcome.warnings.iter().filter(|warning| warning.code != "NOTHING_TO_CLEAR");
        self.warnings = warnings.map(|warning| warning.message.clone()).collect();
        for name in run.changes.iter().take(PAGE_ROWS).map(CatalogChange::reference) {
            let (before, after) = (run.before.catalog().get(&name), run.after.get(&name));
            self.diffs.push(Diff::of(&name, before.as_ref(), after.as_ref()));
            // The controller fills a roster afterwards, so the comparison does not show its devices.
            let Some(Object::Release(stored)) = after else { continue };
            let is_rolling_out =
                stored.body.rollout.state == RolloutState::Active && stored.body.next.is_none() && !stored.body.disabled;
            let reach = Reach::of(&RolloutView::of(&run.after, &stored.body, run.at)).filter(|_| is_rolling_out);
            self.plan
                .effects
                .extend(reach.map(|reach| format!("In stage {}, {} will be {}.", reach.stage, stored.body.id, reach.audience())));
        }
    }
}

/// The device counts of a preview whose scan was still running.
pub async fn impact_fragment(cx: &Context<'_>) -> Result<Reply> {
    let command = Ticket::read(cx.params).unwrap_or_default().command()?;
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
    let summary = format!(
        "The offer changes at once for {} of {}{suffix}.",
        text::number(counts.changed()),
        text::count(counts.devices, "known device")
    );
    Html::of(&Impact { summary, freshness: Freshness::of(&scanned, cx.view.now), moves })
}
