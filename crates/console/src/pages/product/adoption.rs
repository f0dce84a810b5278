//! How the versions of a product have spread.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use tidegate_fleet::VersionChange;
use tidegate_model::{Product, Span, Timestamp, version_of};

use crate::context::Context;
use crate::widgets::{TimelineChart, VERSION_TONES};

const PERIOD: Span = Span::from_days(30);
/// The fleet has had its current size for about this long. Earlier, it may have been larger.
const RECENT: Span = Span::from_days(1);
const HOUR_MS: i64 = 3_600_000;

/// The newest versions that devices have run in the period, summed over cohorts and boards.
pub fn adoption(cx: &Context<'_>, product: &Product) -> Option<TimelineChart> {
    let (fleet_state, catalog, now) = (&cx.view.fleet_state, &cx.view.catalog, cx.view.now);
    let since = Timestamp::from_millis(now.as_millis().saturating_sub_unsigned(PERIOD.as_millis()));
    let past = fleet_state.past_versions(&product.id, since);
    let peaks = past.chunk_by(|a, b| a.runs == b.runs).filter(|hours| hours[0].at() > since).filter_map(|hours| {
        let release = &catalog.releases().get(hours[0].runs.as_ref()?)?.body;
        let installed = fleet_state.outcomes(&release.id).values().map(|outcomes| outcomes.succeeded).sum();
        let (at, devices) = hidden_peak(hours, installed, release.rollout.activated_at, now)?;
        Some((at.max(since), Some(&release.id), devices))
    });
    let hourly = past.iter().map(|change| (change.at().clamp(since, now), change.runs.as_ref(), change.devices));
    let current = fleet_state.current_versions(&product.id).map(|(runs, devices)| (now, runs, devices));
    let mut changes = Vec::from_iter(peaks.chain(hourly).chain(current));
    changes.sort_by_key(|(at, ..)| *at);
    let (mut counts, mut versions) = (BTreeMap::new(), BTreeMap::<_, (_, BTreeMap<_, u64>)>::new());
    for (at, runs, devices) in changes {
        let stored = runs.and_then(|id| catalog.releases().get(id));
        let name =
            stored.map_or("Other", |it| version_of(catalog, &it.body).map_or(it.body.id.as_str(), |version| version.as_str()));
        let (_, sums) = versions.entry(name).or_insert_with(|| (stored.map(|it| it.created), BTreeMap::new()));
        let sum = sums.values().next_back().copied().unwrap_or(0) + devices;
        sums.insert(at, sum.saturating_sub(counts.insert(runs, devices).unwrap_or(0)));
    }
    let mut versions = Vec::from_iter(versions.into_iter().filter(|(_, (_, sums))| sums.values().any(|sum| *sum > 0)));
    versions.sort_by_key(|(_, (created, _))| Reverse(*created));
    // A peak is an estimate, in which a device that has moved between copies of a release counts twice.
    let known: u64 = fleet_state.current_versions(&product.id).map(|(_, devices)| devices).sum();
    let bounded = |(at, sum): (Timestamp, u64)| (at, if now.since(at) < RECENT { sum.min(known) } else { sum });
    let series = versions.into_iter().take(VERSION_TONES.len());
    let series = series.map(|(name, (_, sums))| (name.to_owned(), Vec::from_iter(sums.into_iter().map(bounded))));
    TimelineChart::of_versions(&Vec::from_iter(series), cx.clock)
}

/// The history has only the count at the end of each hour, so it misses devices that come and go within one. If a release has not
/// gained devices since its first hour, all that `installed` it did so in that hour. Returns when to draw them, and their number.
fn hidden_peak(
    hours: &[VersionChange],
    installed: u64,
    published: Option<Timestamp>,
    now: Timestamp,
) -> Option<(Timestamp, u64)> {
    // At least one device has caused the entry, even if it reports no installations.
    let (first, peak) = (hours.first()?, installed.max(1));
    let is_hidden = peak > first.devices && hours.is_sorted_by_key(|hour| Reverse(hour.devices));
    let start = Timestamp::from_millis(first.at().as_millis() - HOUR_MS);
    let latest = Timestamp::from_millis(first.at().min(now).as_millis() - 1);
    is_hidden.then(|| (published.unwrap_or(start).max(start).min(latest), peak))
}

#[cfg(test)]
mod tests {
    use tidegate_model::ProductId;

    use super::*;

    #[test]
    fn a_peak_is_added_only_if_the_hourly_counts_hide_it() {
        let (published, now) = (Timestamp::from_secs(600), Timestamp::from_secs(36_000));
        let peak = |counts: &[u64], installed| {
            let product = ProductId::new("os").expect("it is valid");
            let change =
                |(hour, devices): (u32, &u64)| VersionChange { product: product.clone(), runs: None, hour, devices: *devices };
            hidden_peak(&Vec::from_iter((0..).zip(counts).map(change)), installed, Some(published), now)
        };
        assert_eq!([peak(&[0], 40), peak(&[2, 0], 40), peak(&[0], 0)], [40, 40, 1].map(|devices| Some((published, devices))));
        assert_eq!([peak(&[40, 0], 40), peak(&[2, 30, 0], 40), peak(&[5], 0)], [None; 3]);
    }
}
