//! What needs attention, what is rolling out, and what the fleet runs.

use askama::Template;
use tidegate_controller::scans::{Overview, Trouble};
use tidegate_machine::lifecycle::Action;
use tidegate_model::{Release, RolloutState};
use tidegate_planning::diagnosis::{self, Severity};
use tidegate_planning::rollback::boards;
use tidegate_proto::admin::v1::{GetStatusRequest, MemberState};
use tidegate_replica::Result;

use super::changes;
use super::summary::{self, ROLLOUT_COLUMNS};
use crate::context::Context;
use crate::limits::SUMMARY_ROWS;
use crate::params::link;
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
    let index = cx.index();
    let troubled = overview.troubles.iter().filter(|(_, trouble)| symptom(trouble).is_some());
    let troubled = troubled.filter_map(|(id, _)| Some(&cx.release(id.as_str()).ok()?.body));
    let tone = |release: &Release| summary::label(&cx.status(release)).0;
    let mut stopped: Vec<_> =
        index.open.iter().map(|stored| (tone(&stored.body), &stored.body)).filter(|(tone, _)| *tone <= Tone::Warn).collect();
    stopped.retain(|(_, release)| !boards::is_idle(&cx.view.catalog, release));
    // Devices are on a bad release while a rollback is unfinished.
    stopped.sort_by_key(|(tone, release)| (release.rollout.state != RolloutState::RolledBack, *tone));
    // They come first, because nothing has stopped them yet.
    let failing: Vec<_> = troubled.filter(|release| tone(release) == Tone::Info).collect();
    let urgent = failing.len() + stopped.len();
    let rows = if cx.params.optional("all").is_some() { urgent } else { SUMMARY_ROWS };
    let mut attention = cluster_items(cx).await?;
    let listed = failing.into_iter().chain(stopped.into_iter().map(|(_, release)| release)).take(rows);
    attention.extend(listed.map(|release| rollout_item(cx, &overview, release)).chain(freeze_items(cx)));
    attention.extend(expiry_items(cx).await.into_iter().chain(change_items(cx)?));

    let mut rollouts = Table::new("Rollouts in progress", &ROLLOUT_COLUMNS, "No rollout is in progress.");
    index.active.iter().take(SUMMARY_ROWS).for_each(|stored| summary::add_rollout(&mut rollouts, cx, &stored.body));
    rollouts.mention_rest(index.active.len());
    let fleets = overview
        .products
        .iter()
        .take(FLEETS)
        .map(|(id, _)| (id, cx.view.fleet_state.usage(id).devices))
        .filter(|fleet| fleet.1 > 0);
    let home = Home {
        attention,
        more: urgent.saturating_sub(rows),
        rollouts,
        fleets: fleets
            .map(|(id, devices)| (id.as_str(), text::count(devices, "device"), summary::versions(cx, id, FLEET_VERSIONS)))
            .collect(),
        has_products: !cx.view.catalog.products().is_empty(),
        may_write: cx.may_write(),
    };
    Ok(Page::new("Overview", "/", &home, "tidegate status\ntidegate doctor"))
}

fn symptom(&Trouble { succeeded, failed, silent }: &Trouble) -> Option<&'static str> {
    let symptoms = [("Failing", failed), ("Silent devices", silent)];
    symptoms.into_iter().find(|(_, count)| count * TROUBLE_PART > succeeded + failed + silent).map(|(label, _)| label)
}

fn rollout_item(cx: &Context<'_>, overview: &Overview, release: &Release) -> Item {
    let (mut badge, mut text) = (summary::badge(cx, release), summary::sentence(cx, release, None));
    let trouble = overview.troubles.get(&release.id).filter(|_| release.rollout.state == RolloutState::Active);
    if let Some(label) = trouble.and_then(symptom) {
        badge = Badge::new(Tone::Bad, label);
    }
    let silent = trouble.map(|trouble| trouble.silent).filter(|silent| *silent > 0);
    text.extend(silent.map(|silent| format!(" {} went silent after the offer.", text::count(silent, "device"))));
    let href = summary::rollout_link(&release.id);
    let open = Button::link("Open", release.id.as_str(), href.clone());
    let buttons = summary::button(cx, release, Action::Pause, "Pause").into_iter().chain([open]).collect();
    Item { badge, subject: release.id.to_string(), href, text, buttons }
}

fn change_items(cx: &Context<'_>) -> Result<Vec<Item>> {
    let items = cx.admin.known_proposals(cx.caller)?.into_iter().filter(changes::is_open).take(SUMMARY_ROWS).map(|change| {
        let (subject, href) = (format!("Change {}", change.id), format!("/changes/{}", change.id));
        let buttons = vec![Button::link("Review", &subject, href.clone())];
        Item {
            badge: changes::badge(&change),
            subject,
            href,
            text: format!("{} proposes: {}.", change.owner, change.action),
            buttons,
        }
    });
    Ok(items.collect())
}

async fn expiry_items(cx: &Context<'_>) -> Vec<Item> {
    let findings = cx.admin.expiries(cx.caller).await.unwrap_or_default();
    let items = findings.into_iter().filter(|finding| finding.severity > Severity::Ok).take(SUMMARY_ROWS).map(|finding| Item {
        badge: Badge::new(if finding.severity == Severity::Problem { Tone::Bad } else { Tone::Warn }, "Renew"),
        text: format!("{} To renew it: {}", cx.clock.message(&finding.found), finding.advice),
        href: link("/cluster", &[("check", &finding.about)]),
        subject: finding.about,
        buttons: Vec::new(),
    });
    items.collect()
}

/// Freezes without an end, such as those of a restore.
fn freeze_items(cx: &Context<'_>) -> Vec<Item> {
    let items = cx.view.catalog.all_holds().filter_map(|hold| {
        let (text, id) = (text::sentence(&diagnosis::of_freeze(hold, cx.view.now)?.found), hold.id.as_str());
        let remove =
            cx.may_write().then(|| Button::link("Lift freeze", id, link("/actions/delete", &[("kind", "hold"), ("id", id)])));
        let (subject, href) = (hold.product.to_string(), format!("/releases/{}", hold.product));
        Some(Item { badge: Badge::new(Tone::Warn, "Frozen"), subject, href, text, buttons: Vec::from_iter(remove) })
    });
    items.take(SUMMARY_ROWS).collect()
}

async fn cluster_items(cx: &Context<'_>) -> Result<Vec<Item>> {
    let status = cx.admin.get_status(cx.caller, GetStatusRequest {}).await?;
    let own = Some(&status.unready)
        .filter(|reason| !reason.is_empty())
        .map(|reason| format!("node {} is not ready: {reason}", status.node));
    // Only a leader marks members as away.
    let probes = if status.ready { Vec::new() } else { cx.admin.probe_nodes(cx.caller).await? };
    let silent = probes.iter().filter(|probe| probe.status.is_err() && probe.member.state() != MemberState::Away);
    let own = own.into_iter().chain(silent.map(|probe| format!("node {} does not respond", probe.member.id)));
    let lines: Vec<String> = diagnosis::alarms(&status).into_iter().chain(own).map(|line| cx.clock.message(&line)).collect();
    let (subject, href) = (format!("Cluster {}", cx.console.options.cluster), "/cluster".to_owned());
    let buttons = vec![Button::link("Open", &subject, href.clone())];
    let badge = if status.ready { Badge::new(Tone::Warn, "Degraded") } else { Badge::new(Tone::Bad, "Not serving") };
    let item = Item { badge, subject, href, text: lines.join(" "), buttons };
    let mut items = Vec::from_iter((!lines.is_empty()).then_some(item));
    for total in &status.discarded_reports {
        if items.len() < SUMMARY_ROWS
            && diagnosis::is_recent_refusal(total, cx.view.now)
            && !diagnosis::has_recovered(total, super::cluster::latest_device(cx, total).await.as_ref())
        {
            let text = text::sentence(&cx.clock.message(&diagnosis::of_discards(total, None).found));
            let (subject, href) = (total.product.clone(), "/cluster".to_owned());
            let buttons = vec![Button::link("See the remedy", &subject, href.clone())];
            items.push(Item { badge: Badge::new(Tone::Warn, "No credential"), subject, href, text, buttons });
        }
    }
    Ok(items)
}
