//! All rollouts.

use std::cmp::Reverse;

use askama::Template;
use tidegate_model::{Release, RolloutState, Stored};

use super::summary::{self, ROLLOUT_COLUMNS, sort_first};
use crate::context::Context;
use crate::response::Page;
use crate::text::flag;
use crate::widgets::{Button, Form, Table, choices};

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
    let product =
        filter.select("product", "Product", &choices(Some("All"), cx.view.catalog.products().keys().map(|id| id.as_str())));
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
    let rank = |release: &Release| match sort {
        "release" => 0,
        "state" => summary::state(cx, release).0 as i64,
        _ => release.rollout.activated_at.map_or(i64::MAX, |at| at.as_millis()),
    };
    let mut found: Vec<_> =
        cx.releases().filter(matches).enumerate().map(|(by_id, stored)| ((rank(&stored.body), by_id), &stored.body)).collect();
    let rows = table.page(cx, found.len());
    let first = if is_descending {
        sort_first(&mut found, rows.end, |row| Reverse(row.0))
    } else {
        sort_first(&mut found, rows.end, |row| row.0)
    };
    first[rows].iter().for_each(|(_, release)| summary::add_rollout(&mut table, cx, release));
    let list = List { title: "Rollouts", buttons: new_release_button(cx), filter, table };
    Page::new("Rollouts", "/rollouts", &list, format!("tidegate rollout list --all{}", flag("product", &product)))
}
