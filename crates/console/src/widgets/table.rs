//! Tables that sort and page on the server, and become cards on a phone.

use std::ops::Range;

use askama::Template;

use super::{Badge, Bar, Button, Html};
use crate::context::Context;
use crate::limits::PAGE_ROWS;
use crate::text;
use crate::tone::Tone;

#[derive(Default, Template)]
#[template(path = "widgets/table.html")]
pub struct Table {
    name: String,
    columns: Vec<Column>,
    /// Each row has a key, by which a refresh finds it again.
    rows: Vec<(String, Vec<Cell>)>,
    /// Shown instead of a table without rows.
    pub empty: String,
    pub footer: String,
    /// Links to other pages of rows.
    pub links: Vec<(&'static str, String)>,
}

struct Column {
    label: &'static str,
    sort_link: Option<String>,
    order: Option<&'static str>,
}

#[derive(Default)]
pub struct Cell {
    class: &'static str,
    /// The value of a check box that selects the row.
    selects: Option<String>,
    widgets: Vec<Html>,
    text: String,
    href: Option<String>,
    note: String,
}

impl Table {
    pub fn new(name: impl Into<String>, columns: &[&'static str], empty: impl Into<String>) -> Self {
        let columns = columns.iter().map(|label| Column { label, sort_link: None, order: None }).collect();
        Self { name: name.into(), columns, empty: empty.into(), ..Self::default() }
    }

    pub fn row(&mut self, key: impl ToString, cells: impl Into<Vec<Cell>>) {
        self.rows.push((key.to_string(), cells.into()));
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Makes columns sortable, by label and name. Returns the requested name, and whether the order is descending (`sort=-name`).
    pub fn sort<'a>(&mut self, cx: &Context<'a>, sortable: &[(&str, &str)], default: &'a str) -> (&'a str, bool) {
        let requested = cx.params.optional("sort").unwrap_or(default);
        let (current, is_descending) = requested.strip_prefix('-').map_or((requested, false), |name| (name, true));
        for column in &mut self.columns {
            let Some((_, name)) = sortable.iter().find(|(label, _)| *label == column.label) else { continue };
            let sign = if requested == *name { "-" } else { "" };
            column.sort_link = Some(cx.params.link(cx.path, &[("sort", &format!("{sign}{name}")), ("page", "")]));
            column.order = (current == *name).then_some(if is_descending { "descending" } else { "ascending" });
        }
        (current, is_descending)
    }

    /// Adds the page links, and returns which of `total` rows belong on the requested page.
    pub fn page(&mut self, cx: &Context<'_>, total: usize) -> Range<usize> {
        let last = total.div_ceil(PAGE_ROWS).max(1);
        let page = cx.params.get("page").parse().unwrap_or(1).clamp(1, last);
        let rows = (page - 1) * PAGE_ROWS..total.min(page * PAGE_ROWS);
        for (label, other) in
            [("Previous", page - 1), ("Next", page + 1)].into_iter().filter(|(_, other)| (1..=last).contains(other))
        {
            self.links.push((label, cx.params.link(cx.path, &[("page", &other.to_string())])));
            self.footer = format!("Rows {} to {} of {}.", rows.start + 1, rows.end, text::number(total as u64));
        }
        rows
    }

    /// Says how many of `total` rows are not shown.
    pub fn mention_rest(&mut self, total: usize) {
        if total > self.rows.len() {
            self.footer = format!("And {} more.", text::number((total - self.rows.len()) as u64));
        }
    }

    /// A heading is aligned like its cells.
    fn class_of(&self, column: impl std::borrow::Borrow<usize>) -> &str {
        self.rows.first().and_then(|(_, cells)| cells.get(*column.borrow())).map_or("", |cell| cell.class)
    }
}

impl Cell {
    pub fn text(text: impl ToString) -> Self {
        Self { text: text.to_string(), ..Self::default() }
    }

    /// Text that must not wrap, such as a time.
    pub fn short(text: impl ToString) -> Self {
        Self { class: "short", ..Self::text(text) }
    }

    pub fn number(count: u64) -> Self {
        Self { class: "number", ..Self::text(text::number(count)) }
    }

    pub fn badge(badge: &Badge) -> Self {
        Self::widget("", badge)
    }

    pub fn state(tone: Tone, label: impl Into<String>) -> Self {
        Self::badge(&Badge::new(tone, label))
    }

    pub fn bar(bar: &Bar) -> Self {
        Self::widget("wide", bar)
    }

    pub fn buttons(buttons: impl IntoIterator<Item = Button>) -> Self {
        Self { class: "actions", widgets: buttons.into_iter().map(|button| Html::of(&button)).collect(), ..Self::default() }
    }

    pub fn widget(class: &'static str, widget: &impl Template) -> Self {
        Self { class, widgets: vec![Html::of(widget)], ..Self::default() }
    }

    pub fn link(self, href: String) -> Self {
        Self { href: Some(href), ..self }
    }

    /// Adds a second, smaller line.
    pub fn note(self, note: impl ToString) -> Self {
        Self { note: note.to_string(), ..self }
    }

    pub fn selecting(self, selects: Option<String>) -> Self {
        Self { selects, ..self }
    }
}
