//! One device: what it would be offered now, why, and what it has reported.

use askama::Template;
use tidegate_controller::scans::failed_releases;
use tidegate_eligibility::Reason;
use tidegate_fleet::census::Condition;
use tidegate_fleet::{KnownDevice, known_device};
use tidegate_model::{DeviceKey, HoldScope, ObjectRef, OverrideTarget, ProductId, Span, Timestamp};
use tidegate_proto::admin::v1::{AttributeSource, DeviceView, RecordedEvent, SoftwareKind};
use tidegate_proto::device::v1::{CheckResponse, InstallEventKind, TraceStep};
use tidegate_replica::{RequestError, Result};

use super::summary::{self, meaning};
use crate::context::Context;
use crate::limits::PAGE_ROWS;
use crate::params::{invalid, link};
use crate::response::Page;
use crate::text::{self, quoted};
use crate::widgets::{Badge, Button, Cell, Table, Tone};

#[derive(Template)]
#[template(path = "device.html")]
struct DevicePage<'a> {
    product: &'a ProductId,
    device: &'a KnownDevice,
    view: &'a DeviceView,
    seen: String,
    /// The other products of its machine, each with its link.
    others: Vec<(String, String)>,
    badge: Badge,
    sentence: String,
    details: Vec<String>,
    buttons: Vec<Button>,
    trace: Table,
    rules: Table,
    history: Table,
}

pub async fn page(cx: &Context<'_>) -> Result<Page> {
    let product = cx.product(cx.params.get("product"))?;
    let key = DeviceKey::new(cx.params.all("key").next().unwrap_or_default()).map_err(invalid("key"))?;
    let (catalog, fleet_state) = (&cx.view.catalog, &cx.view.fleet_state);
    let device = known_device(catalog, fleet_state, product, &key);
    let device = device.ok_or_else(|| RequestError::not_found(&ObjectRef::Device(product.id.clone(), key.clone())))?;
    let view = cx.admin.device_view(cx.caller, (catalog, fleet_state, cx.view.now), (product, &key), PAGE_ROWS).await?;
    let (decision, product) = (view.decision.clone().unwrap_or_default(), &product.id);
    let ((badge, sentence), name) = (verdict(cx, &decision), format!("{product}/{key}"));
    let is_unhealthy = Condition::parse(&view.condition) == Some(Condition::Unhealthy);
    let badge = if is_unhealthy { Badge::new(Tone::Bad, "Unhealthy") } else { badge };
    let others = catalog.products().keys().filter(|other| *other != product && fleet_state.device(other, &key).is_some());
    let has_failures = !failed_releases(&cx.view.catalog, &cx.view.fleet_state, product, &key).is_empty();
    let actions = [("Clear failures", "clear"), ("Hold", "hold"), ("Override", "override"), ("Move to cohort", "move")];
    let actions = actions.into_iter().skip(usize::from(!has_failures)).filter(|_| cx.may_write());
    let page = DevicePage {
        product,
        device: &device,
        seen: device.seen_at.map_or_else(|| "Never".to_owned(), |at| cx.when(at)),
        view: &view,
        others: others.map(|other| (other.to_string(), summary::device_link(other, &key))).collect(),
        badge,
        sentence,
        details: details(cx, &device, &decision, &view.events),
        buttons: actions
            .map(|(label, action)| Button::link(label, "", link(&format!("/actions/{action}"), &[("device", &name)])))
            .collect(),
        trace: trace(cx, &decision),
        rules: rules(cx, product, &key, &decision),
        history: history(cx, view.events.clone()),
    };
    let command = format!("tidegate device get --product {product} -- {}", quoted(key.as_str()));
    Ok(Page::new(key.as_str(), "/devices", &page, command))
}

/// The first release that the device was refused.
fn refused(decision: &CheckResponse) -> Option<&TraceStep> {
    decision.trace.iter().find(|step| step.step == "candidate" && !step.code.is_empty())
}

fn verdict(cx: &Context<'_>, decision: &CheckResponse) -> (Badge, String) {
    let obstacle = tidegate_planning::obstacle::behind_withdrawal(decision);
    let reason = obstacle.map(|(_, reason)| reason).or(Reason::parse(&decision.reason));
    let why = reason.map_or(decision.reason.as_str(), |reason| reason.meaning()).replace("held: ", "it is held, ");
    if let Some(target) = decision.target_release.as_ref().or(decision.target_bundle.as_ref()).filter(|_| decision.eligible) {
        return (Badge::new(Tone::Info, "Update offered"), format!("It is offered {target} at its next check: {why}."));
    }
    let change = match (decision.next_eligible_at_ms, reason.and_then(Reason::remedy)) {
        (Some(at), _) => format!(" This can change {}.", cx.when(Timestamp::from_millis(at))),
        (None, Some(remedy)) => format!(" This changes when {remedy}."),
        (None, None) => return (Badge::new(Tone::Good, "Up to date"), format!("It needs no update: {why}.")),
    };
    let what = refused(decision).filter(|step| step.code == decision.reason).map_or("an update", |step| &step.subject);
    let what = obstacle.map_or(what, |(release, _)| release);
    (Badge::new(Tone::Warn, "No update"), format!("It is not offered {what}: {why}.{change}"))
}

/// Other causes of a missing update, which the decision does not show.
fn details(cx: &Context<'_>, device: &KnownDevice, decision: &CheckResponse, events: &[RecordedEvent]) -> Vec<String> {
    let holds = decision
        .trace
        .iter()
        .filter(|step| step.step == "hold")
        .filter_map(|step| cx.view.catalog.holds().get(step.subject.as_str()));
    let mut lines: Vec<String> = holds.map(|stored| format!("Held by {}: {}", stored.body.author, stored.body.reason)).collect();
    let release = refused(decision).and_then(|step| cx.release(&step.subject).ok());
    lines.extend(release.map(|stored| format!("{}: {}", stored.body.id, summary::sentence(cx, &stored.body, None))));
    let outcome =
        events.iter().rev().filter_map(|recorded| recorded.event.as_ref()).find(|event| tone(event.kind()) != Tone::Neutral);
    lines.extend(outcome.filter(|event| tone(event.kind()) == Tone::Bad).map(|event| {
        ["Its last installation failed", &event.code, &event.message]
            .into_iter()
            .filter(|part| !part.is_empty())
            .collect::<Vec<_>>()
            .join(": ")
    }));
    if device.is_registered && device.runs.is_none() && events.is_empty() {
        lines.push("It is registered, but has reported no release and no event. It may never have checked in.".to_owned());
    }
    let silent_since = device.seen_at.filter(|at| cx.view.now.since(*at) > Span::from_days(1));
    lines.extend(silent_since.map(|at| format!("It was last seen {}. It gets nothing until it checks again.", cx.ago(at))));
    lines
}

fn trace(cx: &Context<'_>, decision: &CheckResponse) -> Table {
    let mut table = Table::new("Decision", &["Step", "Result"], "No decision.");
    for (index, step) in decision.trace.iter().enumerate() {
        let subject = &step.subject;
        let (what, passed) = match step.step.as_str() {
            "cohort" => ("Find its cohort".to_owned(), format!("It is in cohort {subject}")),
            "position" | "moved_on" | "ignored" => ("Find its place in the graph".to_owned(), text::capitalized(&step.detail)),
            "candidate" => (format!("Try {subject}"), "It passes all checks".to_owned()),
            "revert" => (format!("Try reverting to {subject}"), "It passes all checks".to_owned()),
            "decided" => ("Decide".to_owned(), String::new()),
            kind => (format!("Apply {kind} {subject}"), text::capitalized(&step.detail)),
        };
        let release = cx.release(subject).ok().filter(|_| ["candidate", "revert"].contains(&step.step.as_str()));
        let what = release.into_iter().fold(Cell::text(what), |cell, stored| cell.link(summary::rollout_link(&stored.body.id)));
        let note = if step.detail.ends_with(&step.code) { &step.code } else { &step.detail };
        table.row(
            index,
            [what, if step.code.is_empty() { Cell::text(passed) } else { Cell::text(meaning(&step.code)).note(note) }],
        );
    }
    table
}

/// The holds and overrides that name the device, or took part in the decision.
fn rules(cx: &Context<'_>, product: &ProductId, key: &DeviceKey, decision: &CheckResponse) -> Table {
    let mut table = Table::new("Holds and overrides", &["Rule", "Applies to", "Ends", "Actions"], "");
    let is_traced = |kind: &str, id: &str| decision.trace.iter().any(|step| step.step == kind && step.subject == id);
    let mut add = |kind: &str, id: &str, what: Cell, is_own: bool, until: Option<Timestamp>| {
        let href = link("/actions/delete", &[("kind", kind), ("id", id), ("device", &format!("{product}/{key}"))]);
        let ends = Cell::text(until.map_or_else(|| "When lifted".to_owned(), |at| cx.when(at)));
        let scope = Cell::text(if is_own { "This device" } else { "Several devices" });
        table.row(
            format!("{kind} {id}"),
            [what, scope, ends, Cell::buttons(cx.may_write().then(|| Button::link("Lift", id, href)))],
        );
    };
    for hold in cx.view.catalog.all_holds().filter(|hold| hold.product == *product) {
        let is_own = matches!(&hold.scope, HoldScope::Device(held) if held == key);
        if is_own || is_traced("hold", hold.id.as_str()) {
            let what = Cell::text(format!("Hold ({}) by {}", hold.kind.as_str(), hold.author)).note(&hold.reason);
            add("hold", hold.id.as_str(), what, is_own, hold.until);
        }
    }
    for rule in cx.view.catalog.overrides().values().map(|stored| &stored.body).filter(|rule| rule.product == *product) {
        let is_own = matches!(&rule.target, OverrideTarget::Devices(keys) if keys.len() == 1 && keys.contains(key));
        if is_own || is_traced("override", rule.id.as_str()) {
            add("override", rule.id.as_str(), Cell::text(format!("Override to bundle {}", rule.bundle)), is_own, rule.ends_at);
        }
    }
    table
}

fn history(cx: &Context<'_>, events: Vec<RecordedEvent>) -> Table {
    let mut table = Table::new("History", &["Time", "Event", "Release", "Details"], "No install events are stored for it.");
    if events.len() == PAGE_ROWS {
        table.footer = format!("The last {PAGE_ROWS} events.");
    }
    for RecordedEvent { position, taken_in_at_ms, event } in events.into_iter().rev() {
        let event = event.unwrap_or_default();
        let phase = event.phase().name().map(|phase| format!(" ({phase})")).unwrap_or_default();
        let kind = Badge::new(tone(event.kind()), text::capitalized(&event.kind().name().replace('_', " ")) + &phase);
        let release = Cell::text(event.release.or(event.bundle).or(event.version).unwrap_or_default());
        let at = Cell::short(cx.clock.date(Timestamp::from_millis(taken_in_at_ms)));
        table.row(position, [at, Cell::badge(&kind), release, Cell::text(event.code).note(event.message)]);
    }
    table
}

fn tone(kind: InstallEventKind) -> Tone {
    match kind {
        InstallEventKind::Succeeded => Tone::Good,
        InstallEventKind::Failed | InstallEventKind::RolledBackLocally => Tone::Bad,
        _ => Tone::Neutral, // Not the outcome of an installation.
    }
}
