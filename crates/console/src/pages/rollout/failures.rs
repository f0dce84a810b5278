//! Bar charts of a rollout's failures. Codes and models link to their devices.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use tidegate_controller::scans::Timeline;
use tidegate_model::Release;

use crate::limits::SUMMARY_ROWS;
use crate::params::link;
use crate::text;
use crate::widgets::{Bar, Cell, Table, Tone};

/// By code, model and previous version; none if nothing failed.
pub fn tables(release: &Release, timeline: &Timeline) -> Vec<(&'static str, Table)> {
    let Some(outcomes) = &timeline.outcomes else { return Vec::new() };
    let mut versions: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for counts in &outcomes.counts {
        let (failed, finished) = versions.entry(counts.before.as_ref().map_or("", |id| id.as_str())).or_default();
        *failed += counts.failed + counts.rolled_back;
        *finished += counts.failed + counts.rolled_back + counts.succeeded;
    }
    let rate = |failed, finished| format!("{} of {}", text::percent(failed, finished), text::count(finished, "device"));
    let codes = outcomes
        .codes
        .iter()
        .map(|(code, count, is_new)| (code.as_str(), *count, if *is_new { "New in this release" } else { "" }.to_owned()));
    let models =
        timeline.models.iter().map(|(model, counts)| (model.as_str(), counts.failed, rate(counts.failed, counts.finished)));
    let versions = versions.into_iter().map(|(id, (failed, finished))| (id, failed, rate(failed, finished)));
    let devices = |name, value: &str| {
        link("/devices", &[("product", release.product.as_str()), ("failed_on", release.id.as_str()), (name, value)])
    };
    // A pair cannot contain a quote.
    let of_model =
        |model: &str| if model.contains('"') { devices("q", model) } else { devices("where", &format!("model=\"{model}\"")) };
    let tables = vec![
        ("By code", chart(["Code", "Share", "Reports"], codes.collect(), &|code| devices("error", code))),
        ("By model", chart(["Model", "Share", "Failed"], models.collect(), &of_model)),
        ("By previous version", chart(["Release", "Share", "Failed"], versions.collect(), &|id| format!("/rollouts/{id}"))),
    ];
    if tables.iter().all(|(_, table)| table.is_empty()) { Vec::new() } else { tables }
}

fn chart(columns: [&'static str; 3], mut rows: Vec<(&str, u64, String)>, href: &dyn Fn(&str) -> String) -> Table {
    let mut table = Table::new(format!("Failures by {}", columns[0].to_lowercase()), &columns, "None reported.");
    rows.sort_by_key(|row| Reverse(row.1));
    let total = rows.iter().map(|row| row.1).sum();
    for (name, count, note) in rows.iter().take(SUMMARY_ROWS).filter(|_| total > 0) {
        let label = if name.is_empty() { Cell::text("Not reported") } else { Cell::text(name).link(href(name)) };
        table.row(name, [label.note(note), Cell::bar(&Bar::new(&[(Tone::Bad, *count)], total)), Cell::number(*count)]);
    }
    table.mention_rest(if total > 0 { rows.len() } else { 0 });
    table
}
