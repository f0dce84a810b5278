//! The chart of a rollout's exposure and outcomes over time. Coordinates are percentages, so that text keeps its size at any width.

use std::fmt::Write as _;

use askama::Template;
use tidegate_controller::scans::{Point, Timeline};
use tidegate_model::{Span, Stage, Timestamp};

use super::Tone;
use crate::text;

#[derive(Template)]
#[template(path = "widgets/timeline.html")]
pub struct TimelineChart {
    /// Legend and path.
    series: Vec<(Tone, String, String)>,
    /// The labels at the top and in the middle.
    scale: [String; 2],
    times: [String; 2],
    /// Where each stage began, with its name if there is room.
    stages: Vec<(f64, String)>,
}

impl TimelineChart {
    /// `None` without attempts. A running rollout is drawn up to `until`.
    pub fn of(timeline: &Timeline, stages: &[Stage], until: Option<Timestamp>, now: Timestamp) -> Option<Self> {
        let (start, last) = (*timeline.points.first_key_value()?.0, *timeline.points.last_key_value()?.0);
        let end = last.plus(Span::from_millis(last.since(start).as_millis() / 20 + 1_000)).max(until.unwrap_or(last));
        let x = |at: Timestamp| 100.0 * at.since(start).as_millis() as f64 / end.since(start).as_millis() as f64;
        let most = timeline.points.values().map(|point| point.began).sum::<u64>().max(1);
        let unit = 10_u64.pow(most.div_ceil(2).ilog10());
        let half = most.div_ceil(2 * unit) * unit;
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
            times: [start, end].map(|at| text::clock(at, now) + &if is_short { seconds(at) } else { String::new() }),
            stages: marks,
        })
    }
}
