//! The summary of a product: what each cohort runs, how healthy that is, and how the versions have spread.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use tidegate_machine::lifecycle::Action;
use tidegate_model::{Product, Release, RolloutState, Span, Timestamp};
use tidegate_planning::{graph, overview};

use super::summary;
use crate::context::Context;
use crate::limits::PAGE_ROWS;
use crate::params::link;
use crate::text;
use crate::widgets::{Bar, Button, Cell, Table, TimelineChart, VERSION_TONES};

const ADOPTION_PERIOD: Span = Span::from_days(30);

pub fn cohorts(cx: &Context<'_>, product: &Product) -> Table {
    let mut table =
        Table::new("Cohorts", &["Version", "State", "Devices", "Installations", "Actions"], "No release is published.");
    let (index, counts) = (cx.index(), BTreeMap::from_iter(cx.view.health.current_versions(&product.id)));
    let (total, devices) = (counts.values().sum(), |release: &Release| counts.get(&Some(&release.id)).copied().unwrap_or(0));
    let lines =
        overview::lines(&cx.view.catalog, index.of_product(&product.id), devices, |release| summary::label(&cx.status(release)));
    let has_other_cohort = cx.cohorts(&product.id).len() > 1;
    for line in lines.iter().take(PAGE_ROWS) {
        let (first, mut outcomes) = (line.releases[0], [0; 3]);
        for own in line.releases.iter().filter_map(|release| cx.status(release).outcomes()) {
            outcomes = [outcomes[0] + own.succeeded, outcomes[1] + own.failed, outcomes[2] + own.running];
        }
        let (href, buttons) = match line.releases[..] {
            [one] => (summary::rollout_link(&one.id), buttons(cx, one, has_other_cohort)),
            _ => (
                link(
                    "/rollouts",
                    &[("product", product.id.as_str()), ("q", first.id.as_str().rsplit_once(':').map_or("", |it| it.0))],
                ),
                Vec::new(),
            ),
        };
        let (badge, share) = (
            summary::badge(cx, first),
            format!("{} ({} of all)", text::number(line.devices), text::percent(line.devices, total)),
        );
        let cells = [
            Cell::text(line.version).link(href).note(line.place()),
            Cell::badge(&badge),
            Cell::bar(&Bar::new(&[(badge.tone, line.devices)], total)).note(share),
            summary::outcomes_cell(outcomes, 0),
            Cell::buttons(buttons),
        ];
        table.row(&first.id, cells);
    }
    table.mention_rest(lines.len());
    table
}

/// What a release manager does with the latest release of a cohort.
fn buttons(cx: &Context<'_>, release: &Release, has_other_cohort: bool) -> Vec<Button> {
    let (id, state) = (release.id.as_str(), release.rollout.state);
    if !cx.may_write() || release.next.is_some() || state == RolloutState::RolledBack {
        return Vec::new();
    }
    let buttons = [
        summary::button(cx, release, Action::Pause, "Pause").filter(|_| state == RolloutState::Active),
        summary::button(cx, release, Action::Resume, "Resume").filter(|_| state == RolloutState::Paused),
        summary::button(cx, release, Action::Promote, "Promote").filter(|_| has_other_cohort && state != RolloutState::Paused),
        summary::widen_button(cx, release),
        Some(Button::link("Roll back", id, link("/actions/rollback", &[("release", id)]))),
    ];
    buttons.into_iter().flatten().collect()
}

/// The newest versions that devices have run in the period, summed over cohorts and boards.
pub fn adoption(cx: &Context<'_>, product: &Product) -> Option<TimelineChart> {
    let (health, catalog, now) = (&cx.view.health, &cx.view.catalog, cx.view.now);
    let since = Timestamp::from_millis(now.as_millis().saturating_sub_unsigned(ADOPTION_PERIOD.as_millis()));
    let past = health.past_versions(&product.id, since);
    let past = past.iter().map(|change| (change.at().clamp(since, now), change.runs.as_ref(), change.devices));
    let mut changes =
        Vec::from_iter(past.chain(health.current_versions(&product.id).map(|(runs, devices)| (now, runs, devices))));
    changes.sort_by_key(|(at, ..)| *at);
    let (mut counts, mut versions) = (BTreeMap::new(), BTreeMap::<_, (_, BTreeMap<_, u64>)>::new());
    for (at, runs, devices) in changes {
        let stored = runs.and_then(|id| catalog.releases().get(id));
        let name = stored
            .map_or("Other", |it| graph::version_of(catalog, &it.body).map_or(it.body.id.as_str(), |version| version.as_str()));
        let (_, sums) = versions.entry(name).or_insert_with(|| (stored.map(|it| it.created), BTreeMap::new()));
        let sum = sums.values().next_back().copied().unwrap_or(0) + devices;
        sums.insert(at, sum.saturating_sub(counts.insert(runs, devices).unwrap_or(0)));
    }
    let mut versions = Vec::from_iter(versions.into_iter().filter(|(_, (_, sums))| sums.values().any(|sum| *sum > 0)));
    versions.sort_by_key(|(_, (created, _))| Reverse(*created));
    let series = versions.into_iter().take(VERSION_TONES.len()).map(|(name, (_, sums))| (name.to_owned(), Vec::from_iter(sums)));
    TimelineChart::of_versions(&Vec::from_iter(series), cx.clock)
}
