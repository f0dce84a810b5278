//! The freezes, maintenance windows and other holds that operators have set.

use tidegate_model::{Hold, HoldKind, HoldScope};
use tidegate_planning::holds;

use super::rollouts::List;
use super::summary::device_link;
use crate::context::Context;
use crate::params::link;
use crate::response::Page;
use crate::text::{self, flag};
use crate::widgets::{Button, Cell, Form, Table, Tone, choices};

pub const COLUMNS: [&str; 5] = ["Applies to", "Kind", "Ends", "Reason", "Actions"];

pub fn page(cx: &Context<'_>) -> Page {
    let mut filter = Form::new(cx.params);
    let product = filter.product(cx, Some("All"));
    let kind = filter.select("kind", "Kind", &choices(Some("All"), HoldKind::ALL.map(HoldKind::as_str)));
    let mut found = current(cx, &product);
    found.retain(|hold| kind.is_empty() || hold.kind.as_str() == kind);
    let mut table = Table::new("Freezes and holds", &COLUMNS, "No freeze, maintenance window or hold is set.");
    found[table.page(cx, found.len())].iter().for_each(|hold| add(&mut table, cx, hold));
    let list = List { title: "Freezes and holds", buttons: buttons(cx, &product), filter, table };
    Page::new("Freezes and holds", "/holds", &list, format!("tidegate get hold{}", flag("product", &product)))
}

pub fn buttons(cx: &Context<'_>, product: &str) -> Vec<Button> {
    let actions =
        [("Freeze", "/actions/freeze"), ("Maintenance window", "/actions/window")].into_iter().filter(|_| cx.may_write());
    actions.map(|(label, path)| Button::link(label, "", link(path, &[("product", product)]))).collect()
}

/// Those of a product, or of all, that have not ended. Those of single devices come last.
pub fn current<'a>(cx: &Context<'a>, product: &str) -> Vec<&'a Hold> {
    let is_listed =
        |hold: &&Hold| (product.is_empty() || hold.product.as_str() == product) && hold.until.is_none_or(|at| at > cx.view.now);
    let mut found = Vec::from_iter(cx.view.catalog.all_holds().filter(is_listed));
    found.sort_by_key(|hold| (matches!(hold.scope, HoldScope::Device(_)), &hold.product));
    found
}

/// Adds a row of [`COLUMNS`].
pub fn add(table: &mut Table, cx: &Context<'_>, hold: &Hold) {
    let (id, tone) = (hold.id.as_str(), if hold.kind.is_hard() { Tone::Warn } else { Tone::Neutral });
    let href = if let HoldScope::Device(key) = &hold.scope {
        device_link(&hold.product, key)
    } else {
        format!("/releases/{}", hold.product)
    };
    let only = hold.release.as_ref().map(ToString::to_string).or(hold.bundle.as_ref().map(ToString::to_string));
    let starts = (hold.from > cx.view.now).then(|| format!("Begins {}", cx.when(hold.from)));
    let lift = || Button::link("Lift", id, link("/actions/delete", &[("kind", "hold"), ("id", id)]));
    let cells = [
        Cell::text(format!("{}: {}", hold.product, holds::audience(hold)))
            .link(href)
            .note(only.map(|only| format!("Only {only}")).unwrap_or_default()),
        Cell::state(tone, text::capitalized(&hold.kind.as_str().replace('_', "-")))
            .note(hold.window.as_ref().map(holds::describe).unwrap_or_default()),
        Cell::text(hold.until.map_or_else(|| "When lifted".to_owned(), |at| cx.when(at))).note(starts.unwrap_or_default()),
        Cell::text(&hold.reason).note(&hold.author),
        Cell::buttons(cx.may_write().then(lift)),
    ];
    table.row(id, cells);
}
