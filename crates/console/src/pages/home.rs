//! What needs attention, what is rolling out, and what the fleet runs.

use std::cmp::Reverse;

use askama::Template;
use tidegate_controller::scans::{Overview, Trouble};
use tidegate_machine::lifecycle::Action;
use tidegate_model::{Release, RolloutState};
use tidegate_planning::diagnosis;
use tidegate_proto::admin::v1::GetStatusRequest;
use tidegate_replica::Result;

use super::summary::{self, ROLLOUT_COLUMNS, sort_first};
use crate::context::Context;
use crate::limits::SUMMARY_ROWS;
use crate::response::Page;
use crate::text;
use crate::widgets::{Badge, Button, Table, Tone};

/// An active rollout is listed if more than one in this many of its devices failed, or went silent.
const TROUBLE_PART: u64 = 20;
const FLEETS: usize = 6;
const FLEET_VERSIONS: usize = 4;

#[derive(Template)]
#[template(path = "home.html")]
struct Home<'a> {
    attention: Vec<Item>,
    more: usize,
    rollouts: Table,
    fleets: Vec<(&'a str, String, Table)>,
    has_products: bool,
    may_write: bool,
}

struct Item {
    badge: Badge,
    subject: String,
    href: String,
    text: String,
    buttons: Vec<Button>,
}

pub async fn page(cx: &Context<'_>) -> Result<Page> {
    // The layout says why device data is missing.
    let overview = cx.admin.overview(cx.caller, cx.view).await.map(|scanned| scanned.value).unwrap_or_default();
    let (mut urgent, mut active) = (Vec::new(), Vec::new());
    for stored in cx.releases() {
        let (tone, _) = summary::state(cx, &stored.body);
        if tone <= Tone::Warn {
            urgent.push((tone, Reverse(stored.created), &stored.body));
        }
        if stored.body.rollout.state == RolloutState::Active {
            active.push((Reverse(stored.created), &stored.body));
        }
    }
    for (id, _) in overview.troubles.iter().filter(|(_, trouble)| symptom(trouble).is_some()) {
        let stored = cx.release(id.as_str()).ok().filter(|stored| stored.body.rollout.state == RolloutState::Active);
        let unlisted = stored.filter(|stored| summary::state(cx, &stored.body).0 > Tone::Warn);
        urgent.extend(unlisted.map(|stored| (Tone::Bad, Reverse(stored.created), &stored.body)));
    }
    let mut attention = cluster_items(cx).await?;
    let rows = if cx.params.optional("all").is_some() { urgent.len() } else { SUMMARY_ROWS };
    attention
        .extend(sort_first(&mut urgent, rows, |item| (item.0, item.1)).iter().map(|item| rollout_item(cx, &overview, item.2)));

    let mut rollouts = Table::new("Rollouts in progress", &ROLLOUT_COLUMNS, "No rollout is in progress.");
    sort_first(&mut active, SUMMARY_ROWS, |item| item.0)
        .iter()
        .for_each(|(_, release)| summary::add_rollout(&mut rollouts, cx, release));
    rollouts.mention_rest(active.len());
    let fleets =
        overview.products.iter().take(FLEETS).map(|(id, _)| (id, cx.view.health.usage(id).devices)).filter(|fleet| fleet.1 > 0);
    let home = Home {
        attention,
        more: urgent.len().saturating_sub(rows),
        rollouts,
        fleets: fleets
            .map(|(id, devices)| (id.as_str(), text::count(devices, "device"), summary::versions(cx, id, FLEET_VERSIONS)))
            .collect(),
        has_products: !cx.view.catalog.products().is_empty(),
        may_write: cx.may_write(),
    };
    Ok(Page::new("Home", "/", &home, "tidegate doctor\ntidegate rollout list"))
}

/// A label, and the numbers.
fn symptom(&Trouble { succeeded, failed, silent }: &Trouble) -> Option<(&'static str, String)> {
    let all = succeeded + failed + silent;
    let symptoms = [("Failing", failed, "failed"), ("Silent devices", silent, "went silent after the offer")];
    let (label, count, verb) = symptoms.into_iter().find(|(_, count, _)| count * TROUBLE_PART > all)?;
    Some((label, format!("{} of {} {verb}.", text::number(count), text::count(all, "device"))))
}

fn rollout_item(cx: &Context<'_>, overview: &Overview, release: &Release) -> Item {
    let (mut badge, mut text) = (summary::badge(cx, release), summary::sentence(cx, release, None));
    let trouble = overview.troubles.get(&release.id).filter(|_| release.rollout.state == RolloutState::Active);
    if let Some((label, numbers)) = trouble.and_then(symptom) {
        (badge, text) = (Badge::new(Tone::Bad, label), format!("{numbers} {text}"));
    }
    let href = summary::rollout_link(&release.id);
    let open = Button::link("Open", release.id.as_str(), href.clone());
    let buttons = summary::button(cx, release, Action::Pause, "Pause").into_iter().chain([open]).collect();
    Item { badge, subject: release.id.to_string(), href, text, buttons }
}

async fn cluster_items(cx: &Context<'_>) -> Result<Vec<Item>> {
    let status = cx.admin.get_status(cx.caller, GetStatusRequest {}).await?;
    let own = Some(&status.unready)
        .filter(|reason| !reason.is_empty())
        .map(|reason| format!("node {} is not ready: {reason}", status.node));
    let discards = status.discarded_reports.iter().take(SUMMARY_ROWS).map(|total| diagnosis::of_discards(total).found);
    let lines: Vec<String> =
        diagnosis::alarms(&status).into_iter().chain(own).chain(discards).map(|line| text::sentence(&line)).collect();
    let (subject, href) = (format!("Cluster {}", cx.console.options.cluster), "/cluster".to_owned());
    let buttons = vec![Button::link("Open", &subject, href.clone())];
    let item = Item { badge: Badge::new(Tone::Warn, "Degraded"), subject, href, text: lines.join(" "), buttons };
    Ok(Vec::from_iter((!lines.is_empty()).then_some(item)))
}
