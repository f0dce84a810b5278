//! The products, and the release graph of one cohort.

use std::collections::BTreeMap;

use askama::Template;
use tidegate_admin::CountedStatus;
use tidegate_machine::lifecycle::Action;
use tidegate_model::{Release, RolloutState};
use tidegate_replica::{RequestError, Result};

use super::rollouts::{List, new_release_button};
use super::summary::{self, release_cell};
use super::{holds, product};
use crate::context::Context;
use crate::limits::SUMMARY_ROWS;
use crate::params::link;
use crate::response::Page;
use crate::text;
use crate::widgets::{Bar, Button, Cell, Form, Freshness, Node, Table, TimelineChart, Tone, layout};

/// So many of the newest releases are never folded.
const UNFOLDED: usize = 5;

#[derive(Template)]
#[template(path = "releases.html")]
struct Releases<'a> {
    product: &'a str,
    cohort: &'a str,
    cohorts: Vec<(&'a str, String)>,
    buttons: Vec<Button>,
    places: Table,
    findings: Vec<String>,
    report: String,
    summary: Table,
    freshness: Freshness,
    adoption: Option<TimelineChart>,
    holds: Table,
    graph: Table,
    drafts: Table,
    more: Vec<Button>,
}

pub fn products(cx: &Context<'_>) -> Page {
    let mut filter = Form::new(cx.params);
    let part = filter.text("q", "Product name contains", "", "");
    let mut table = Table::new(
        "Products",
        &["Product", "Top release", "Share", "Devices"],
        "No product matches. The first release creates one.",
    );
    let mut found: Vec<_> =
        cx.view.catalog.products().keys().filter(|id| part.is_empty() || id.as_str().contains(&part)).collect();
    let (sort, is_descending) = table.sort(cx, &[("Product", "product"), ("Devices", "devices")], "product");
    if sort == "devices" {
        found.sort_by_cached_key(|id| cx.view.fleet_state.usage(id).devices);
    }
    if is_descending {
        found.reverse();
    }
    for id in &found[table.page(cx, found.len())] {
        let total = cx.view.fleet_state.usage(id).devices;
        let (runs, devices) = cx
            .view
            .fleet_state
            .current_versions(id)
            .filter(|(runs, _)| runs.is_some())
            .max_by_key(|count| count.1)
            .unwrap_or_default();
        let share = Cell::bar(&Bar::new(&[(Tone::Info, devices)], total)).note(text::percent(devices, total));
        table.row(
            id,
            [
                Cell::text(id).link(format!("/releases/{id}")),
                runs.map(release_cell).unwrap_or_default(),
                share,
                Cell::number(total),
            ],
        );
    }
    Page::new(
        "Products",
        "/releases",
        &List { title: "Products", buttons: new_release_button(cx), filter, table },
        "tidegate get product",
    )
}

pub async fn page(cx: &Context<'_>, id: &str) -> Result<Page> {
    let product = cx.product(id)?;
    let cohorts = cx.cohorts(&product.id);
    let default = product.default_cohort.as_ref().map(|id| id.as_str()).or(cohorts.first().copied());
    let cohort = cx.params.optional("cohort").or(default).unwrap_or_default();
    if !cohort.is_empty() && !cohorts.contains(&cohort) {
        return Err(RequestError::NotFound(format!("cohort {id}/{cohort}"), None));
    }
    // The layout says why device data is missing.
    let (status, percent) = match cx.admin.fleet_status(cx.caller, &product.id).await {
        Ok(CountedStatus::Known(status)) => (Some(status), None),
        Ok(CountedStatus::Counting(percent)) => (None, Some(percent)),
        Err(_) => (None, None),
    };
    let freshness = Freshness::new(percent, status.as_ref().map_or(cx.view.now, |status| status.as_of), cx.view.now);
    let index = cx.index();
    let own = index.of_product(&product.id).filter(|release| release.cohort.as_str() == cohort);
    let (linked, unlinked): (Vec<_>, Vec<_>) = own.partition(|release| release.linked);
    let mut drafts = Table::new("Drafts", &["Release", "State", "Actions"], "");
    for release in unlinked.iter().rev().take(SUMMARY_ROWS) {
        let buttons = [(Action::Publish, "Publish"), (Action::Discard, "Discard")]
            .map(|(action, label)| summary::button(cx, release, action, label));
        drafts.row(
            &release.id,
            [
                release_cell(&release.id),
                Cell::text(summary::sentence(cx, release, None)),
                Cell::buttons(buttons.into_iter().flatten()),
            ],
        );
    }
    drafts.mention_rest(unlinked.len());
    let more = vec![
        Button::link("Edit product", "", link("/edit", &[("kind", "product"), ("id", id)])),
        Button::link("Edit cohort", "", link("/edit", &[("kind", "cohort"), ("id", &format!("{id}/{cohort}"))])),
        Button::link("Delete old releases", "", link("/actions/prune", &[("product", id)])),
    ];
    let is_rolling_out = index.of_product(&product.id).any(|release| release.rollout.state == RolloutState::Active);
    let mut buttons = Vec::from_iter((is_rolling_out && cx.may_write()).then(|| Button::pause_product(id)));
    buttons.extend(holds::buttons(cx, id));
    buttons.push(Button::link("New cohort", "", link("/actions/cohort", &[("product", id)])));
    buttons.push(Button::link("Enrol devices", "", link("/actions/register", &[("product", id)])));
    buttons.push(Button::link("New release", "", link("/actions/create", &[("product", id), ("cohort", cohort)])).primary());
    let (mut holds, current) = (Table::new("Freezes and holds", &holds::COLUMNS, ""), holds::current(cx, id));
    current.iter().take(SUMMARY_ROWS).for_each(|hold| holds::add(&mut holds, cx, hold));
    holds.mention_rest(current.len());
    // Hundreds of boards would each be a tab.
    let is_listed = |name: &&str| *name == cohort || cohorts.len() <= 2 * SUMMARY_ROWS || !name.contains(':');
    let page = Releases {
        product: id,
        cohort,
        buttons: if cx.may_write() { buttons } else { Vec::new() },
        graph: graph(cx, &linked, cohorts.len() > 1),
        cohorts: cohorts.iter().copied().filter(is_listed).map(|name| (name, link(cx.path, &[("cohort", name)]))).collect(),
        drafts,
        report: link("/report", &[("product", id)]),
        places: product::places(product, status.as_ref()),
        findings: status.iter().flat_map(|status| &status.findings).take(SUMMARY_ROWS).map(|it| it.message.clone()).collect(),
        summary: product::cohorts(cx, product, &status.map(|status| status.releases).unwrap_or_default()),
        freshness,
        adoption: product::adoption(cx, product),
        holds,
        more: if cx.may_write() { more } else { Vec::new() },
    };
    Ok(Page::new(id, "/releases", &page, format!("tidegate status {id}\ntidegate device versions --product {id}")))
}

/// A run of old releases that no device runs or must install becomes one row.
fn graph(cx: &Context<'_>, releases: &[&Release], has_other_cohort: bool) -> Table {
    let mut table = Table::new(
        "Release graph",
        &["Graph", "Release", "State", "Devices", "Published", "Actions"],
        "This cohort has no published release.",
    );
    let indexes: BTreeMap<_, _> = releases.iter().enumerate().map(|(index, release)| (&release.id, index)).collect();
    let successors: Vec<_> = releases.iter().map(|release| indexes.get(release.next.as_ref()?).copied()).collect();
    let counts: BTreeMap<_, _> =
        releases.iter().take(1).flat_map(|release| cx.view.fleet_state.current_versions(&release.product)).collect();
    let devices = |release: &Release| counts.get(&Some(&release.id)).copied().unwrap_or_default();
    let (total, folds) = (releases.iter().map(|release| devices(release)).sum(), cx.params.optional("all").is_none());
    let row = |(position, (index, node)): (usize, (usize, Node))| {
        let release = releases[index];
        let is_plain = devices(release) == 0 && !release.required && release.rollout.state != RolloutState::Paused;
        (release, node, folds && position >= UNFOLDED && is_plain && node.up == Some(node.lane) && node.predecessors == 1)
    };
    let rows: Vec<_> = layout(&successors).into_iter().enumerate().map(row).collect();
    let groups: Vec<_> = rows.chunk_by(|a, b| a.2 && b.2).collect();
    for group in &groups[table.page(cx, groups.len())] {
        let (release, node, _) = group[0];
        if let [_, .., (oldest, ..)] = group {
            let label =
                Cell::text(format!("{} releases without devices", group.len())).link(cx.params.link(cx.path, &[("all", "on")]));
            let cells = [Cell::widget("graph", &node), label.note(format!("{} to {}", oldest.id, release.id))];
            table.row(&release.id, cells.into_iter().chain(std::iter::repeat_with(Cell::default)).take(6).collect::<Vec<_>>());
            continue;
        }
        let next = release.next.as_ref().map_or_else(|| "Latest".to_owned(), |next| format!("Followed by {next}"));
        let marks = [(release.required, ", required"), (release.dead_end, ", dead end")]
            .map(|(is_set, mark)| if is_set { mark } else { "" });
        let badge = summary::badge(cx, release);
        let cells = [
            Cell::widget("graph", &Node { tone: Some(badge.tone), ..node }),
            release_cell(&release.id).note(next + &marks.concat()),
            Cell::badge(&badge),
            Cell::bar(&Bar::new(&[(badge.tone, devices(release))], total)).note(text::count(devices(release), "device")),
            Cell::short(release.rollout.activated_at.map(|at| cx.ago(at)).unwrap_or_default()),
            Cell::buttons(summary::release_buttons(cx, release, has_other_cohort)),
        ];
        table.row(&release.id, cells);
    }
    table
}
