//! Terminal charts of devices reached and harmed.

use tidegate_model::Span;

use crate::report::{Ending, Point, Report};
use crate::targets::percentile;

/// Widest bar, in characters.
const BAR: usize = 28;
/// Target number of rows.
const ROWS_MAX: usize = 24;

/// A chart of the first run, and statistics over all runs.
#[must_use]
pub fn drawing(reports: &[Report], devices: u64) -> String {
    let Some(first) = reports.first() else { return String::new() };
    let mut out =
        format!(" {:>9}  {:<14} {:>11} {:<BAR$} {:>9}\n", "AFTER", "STAGE", "REACHED", "(each bar: ten times as many)", "HARMED");
    for point in rows(&first.points) {
        let line = format!(
            " {:>9}  {:<14} {:>11} {:<BAR$} {:>9} {}",
            brief(point.after),
            short(&point.stage),
            point.reached,
            bar('█', point.reached, devices),
            point.harmed,
            bar('▒', point.harmed, devices)
        );
        out.push_str(line.trim_end());
        out.push('\n');
    }
    out.push_str(&format!("{}\n", sentence(first, devices)));
    first.status.iter().for_each(|line| out.push_str(&format!("status: {line}\n")));
    for (after, held) in &first.holds {
        out.push_str(&format!("held after {}: {held}\n", brief(*after)));
    }
    first.manual_actions.iter().for_each(|act| out.push_str(&format!("by hand: {act}\n")));
    for (name, value) in &first.held {
        out.push_str(&format!("held: devices with {name} {value}, because failures are confined to them\n"));
    }
    if reports.len() > 1 {
        out.push_str(&summary(reports));
    }
    out
}

fn sentence(report: &Report, devices: u64) -> String {
    let Point { after, reached, harmed, .. } = report.last();
    let how = match &report.ending {
        Ending::Everybody => "through".to_owned(),
        Ending::Stopped(reason) => format!("stopped ({reason})"),
        Ending::Waits(reason) => format!("waits: {reason}"),
    };
    format!("{how} after {}: {reached} of {devices} devices reached, {harmed} harmed", brief(*after))
}

fn summary(reports: &[Report]) -> String {
    let harmed = || reports.iter().map(|report| report.last().harmed as f64);
    let at = |percent: usize| percentile(harmed(), percent);
    let count = |is: fn(&Ending) -> bool| reports.iter().filter(|report| is(&report.ending)).count();
    let stopped = count(|ending| matches!(ending, Ending::Stopped(_)));
    let through = count(|ending| matches!(ending, Ending::Everybody));
    let mean = harmed().sum::<f64>() / reports.len() as f64;
    format!(
        "{} runs: {stopped} stopped, {through} through, {} wait; harmed: {mean:.1} on average, {} in half of the runs at most, {} in 99 of 100, {} at worst\n",
        reports.len(),
        reports.len() - stopped - through,
        at(50),
        at(99),
        at(100)
    )
}

/// Downsamples to significant changes, plus the last point.
fn rows(points: &[Point]) -> Vec<&Point> {
    let mut factor = 1.3;
    loop {
        let mut rows: Vec<&Point> = Vec::new();
        for point in points {
            let is_significant = rows.last().is_none_or(|last| {
                let grew = |before: u64, now: u64| now as f64 > (before as f64 * factor).max(before as f64 + 1.0);
                last.stage != point.stage || grew(last.reached, point.reached) || grew(last.harmed, point.harmed)
            });
            if is_significant {
                rows.push(point);
            }
        }
        rows.extend(points.last().filter(|last| rows.last() != Some(last)));
        if rows.len() <= ROWS_MAX || factor > 1e6 {
            return rows;
        }
        factor *= 1.5;
    }
}

/// A bar on a logarithmic scale.
fn bar(mark: char, count: u64, devices: u64) -> String {
    if count == 0 {
        return String::new();
    }
    let length = (count as f64).ln_1p() / (devices as f64).ln_1p() * BAR as f64;
    std::iter::repeat_n(mark, (length.round() as usize).clamp(1, BAR)).collect()
}

/// To the minute.
fn brief(after: Span) -> String {
    let minutes = after.as_millis() / 60_000;
    let (days, hours, minutes) = (minutes / 1_440, minutes / 60 % 24, minutes % 60);
    if days > 0 { format!("{days}d{hours:02}h{minutes:02}") } else { format!("{hours}h{minutes:02}") }
}

fn short(stage: &str) -> String {
    let is_long = stage.chars().count() > 14;
    if is_long { stage.chars().take(13).chain(['…']).collect() } else { stage.to_owned() }
}
