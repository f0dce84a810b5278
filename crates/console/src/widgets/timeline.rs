//! Charts of devices over time: the outcomes of a rollout, or the versions of a product. Coordinates are percentages, so that text keeps its size at any width.

use std::fmt::Write as _;

use askama::Template;
use tidegate_controller::scans::{Point, Timeline};
use tidegate_model::{Span, Stage, Timestamp};

use super::Tone;
use crate::clock::Clock;
use crate::text;

/// The name of a version, and its number of devices from each time on.
type VersionCounts = (String, Vec<(Timestamp, u64)>);

/// In a chart of versions, a tone only tells the lines apart. Each also has its own dashes.
pub const VERSION_TONES: [Tone; 4] = [Tone::Info, Tone::Good, Tone::Warn, Tone::Neutral];

#[derive(Template)]
#[template(path = "widgets/timeline.html")]
pub struct TimelineChart {
    /// Legend and path.
    series: Vec<(Tone, String, String)>,
    /// The labels at the top and in the middle.
    scale: [String; 2],
    times: [String; 2],
    /// Whether it has outcomes, whose lines are dashed, or versions.
    kind: &'static str,
    /// Where each stage began, with its name if there is room.
    stages: Vec<(f64, String)>,
}

impl TimelineChart {
    /// `None` without attempts. A running rollout is drawn up to `until`.
    pub fn of(timeline: &Timeline, stages: &[Stage], until: Option<Timestamp>, clock: &Clock) -> Option<Self> {
        let (start, last) = (*timeline.points.first_key_value()?.0, *timeline.points.last_key_value()?.0);
        let end = last.plus(Span::from_millis(last.since(start).as_millis() / 20 + 1_000)).max(until.unwrap_or(last));
        let x = |at: Timestamp| 100.0 * at.since(start).as_millis() as f64 / end.since(start).as_millis() as f64;
        let most = timeline.points.values().map(|point| point.began).sum::<u64>().max(1);
        let half = half_scale(most);
        let line = |tone, name: &str, value: fn(&Point) -> u64| {
            let (mut path, mut total) = ("M0 100".to_owned(), 0);
            for (at, point) in timeline.points.iter().filter(|(_, point)| value(point) > 0) {
                total += value(point);
                write!(path, "H{:.1}V{:.1}", x(*at), 100.0 - 50.0 * total as f64 / half as f64).expect("strings accept all text");
            }
            (tone, format!("{} {name}", text::number(total)), path + "H100")
        };
        let mut marks: Vec<(f64, String)> = Vec::new();
        for (index, at) in timeline.stages.iter().rev() {
            let has_room = marks.last().is_none_or(|(next, _)| next - x(*at) > 20.0);
            marks.push((
                x(*at),
                stages
                    .get(*index as usize)
                    .filter(|_| has_room)
                    .map(|stage| stage.name.chars().take(12).collect())
                    .unwrap_or_default(),
            ));
        }
        let seconds = |at: Timestamp| format!(":{:02}", at.as_millis() / 1_000 % 60);
        let is_short = end.since(start) < Span::from_secs(600);
        Some(Self {
            series: vec![
                line(Tone::Info, "exposed", |point| point.began),
                line(Tone::Good, "succeeded", |point| point.succeeded),
                line(Tone::Bad, "failed", |point| point.failed),
            ],
            scale: [2 * half, half].map(text::number),
            times: [start, end].map(|at| clock.short(at) + &if is_short { seconds(at) } else { String::new() }),
            kind: "outcomes",
            stages: marks,
        })
    }

    /// The devices on each version. `None` without any.
    pub fn of_versions(versions: &[VersionCounts], clock: &Clock) -> Option<Self> {
        let counts = || versions.iter().flat_map(|(_, counts)| counts);
        let (first, most) = (counts().map(|(at, _)| *at).min()?, counts().map(|(_, count)| *count).max()?.max(1));
        let (start, end) = (first.min(Timestamp::from_millis(clock.now.as_millis() - 3_600_000)), clock.now);
        let span = end.since(start).as_millis() as f64;
        let half = half_scale(most);
        let line = |((name, counts), tone): (&VersionCounts, Tone)| {
            // The latest count stays visible at the right edge.
            let step = |(at, count): &(Timestamp, u64)| {
                format!(
                    "H{:.1}V{:.1}",
                    97.0 * at.since(start).as_millis() as f64 / span,
                    100.0 - 50.0 * *count as f64 / half as f64
                )
            };
            (
                tone,
                format!("{name}: {}", text::number(counts.last().map_or(0, |last| last.1))),
                format!("M0 100{}H100", String::from_iter(counts.iter().map(step))),
            )
        };
        let series = versions.iter().zip(VERSION_TONES).map(line).collect();
        Some(Self {
            series,
            scale: [2 * half, half].map(text::number),
            times: [start, end].map(|at| clock.short(at)),
            kind: "versions",
            stages: Vec::new(),
        })
    }
}

/// A round number that is at least half of the largest value.
fn half_scale(most: u64) -> u64 {
    let unit = 10_u64.pow(most.div_ceil(2).ilog10());
    most.div_ceil(2 * unit) * unit
}
