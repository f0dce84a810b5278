//! All rollouts.

use askama::Template;
use tidegate_model::{Release, RolloutState, Stored};

use super::summary::{self, ROLLOUT_COLUMNS};
use crate::context::Context;
use crate::response::Page;
use crate::text::flag;
use crate::widgets::{Button, Form, Table};

/// A table with a filter.
#[derive(Template)]
#[template(path = "list.html")]
pub struct List<'a> {
    pub title: &'a str,
    pub buttons: Vec<Button>,
    pub filter: Form<'a>,
    pub table: Table,
}

pub fn new_release_button(cx: &Context<'_>) -> Vec<Button> {
    Vec::from_iter(cx.may_write().then(|| Button::link("New release", "", "/actions/create".to_owned()).primary()))
}

pub fn page(cx: &Context<'_>) -> Page {
    let mut filter = Form::new(cx.params);
    let part = filter.text("q", "Release name contains", "", "");
    let product = filter.product(cx, Some("All"));
    let states = [
        ("", "All"),
        ("ACTIVE", "Active"),
        ("PAUSED", "Paused or stopped"),
        ("DRAFT", "Draft"),
        ("COMPLETED", "Completed"),
        ("ROLLED_BACK", "Withdrawn"),
    ];
    let state = RolloutState::parse(&filter.select("state", "State", &states));
    let matches = |Stored { body, .. }: &&Stored<Release>| {
        (part.is_empty() || body.id.as_str().contains(&part))
            && (product.is_empty() || body.product.as_str() == product)
            && state.is_none_or(|state| body.rollout.state == state)
    };
    let mut table = Table::new("Rollouts", &ROLLOUT_COLUMNS, "No rollout matches.");
    let (sort, is_descending) =
        table.sort(cx, &[("Release", "release"), ("State", "state"), ("Published", "published")], "-published");
    let index = cx.index();
    let mut found: Vec<_> = index.newest.iter().rev().map(AsRef::as_ref).filter(matches).map(|stored| &stored.body).collect();
    match sort {
        "release" => found.sort_by_key(|release| &release.id),
        "state" => found.sort_by_cached_key(|release| summary::label(&cx.status(release))),
        _ => {}
    }
    if is_descending {
        found.reverse();
    }
    found[table.page(cx, found.len())].iter().for_each(|release| summary::add_rollout(&mut table, cx, release));
    let list = List { title: "Rollouts", buttons: new_release_button(cx), filter, table };
    Page::new("Rollouts", "/rollouts", &list, format!("tidegate rollout list --all{}", flag("product", &product)))
}
