//! The two chart types: line charts, and latency ranges in rows.

use crate::charts::scale::{Kind, Scale, number};
use crate::charts::svg::{Anchor, COLOURS, GREY, Svg};

const WIDTH: f64 = 920.0;
const HEIGHT: f64 = 400.0;
const TOP: f64 = 46.0;
const BOTTOM: f64 = 66.0;
const LEFT: f64 = 104.0;
/// Space for the legend.
const RIGHT: f64 = 260.0;
/// Space for the row labels.
const ROWS_LEFT: f64 = 300.0;
const ROWS_RIGHT: f64 = 40.0;
const ROW_HEIGHT: f64 = 44.0;

/// A labelled axis.
pub struct Axis {
    /// The quantity and its unit.
    pub label: &'static str,
    /// Linear or logarithmic.
    pub kind: Kind,
}

/// One line.
pub struct Series {
    /// Its name in the legend.
    pub name: String,
    /// Peers are drawn dashed.
    pub is_peer: bool,
    /// An index into the palette.
    pub colour: usize,
    /// Its points, from left to right.
    pub points: Vec<(f64, f64)>,
}

/// A line chart.
pub struct Lines {
    pub title: &'static str,
    /// The machine and the results file.
    pub source: String,
    pub x: Axis,
    pub y: Axis,
    /// The lines; those without points are left out.
    pub series: Vec<Series>,
}

/// One latency distribution.
pub struct Row {
    pub name: String,
    pub p50: f64,
    pub p99: f64,
    pub max: f64,
}

/// Latency ranges, one per row, on a logarithmic axis.
pub struct Spans {
    pub title: &'static str,
    /// The machine and the results file.
    pub source: String,
    /// The quantity and its unit.
    pub label: &'static str,
    /// The upper bound and its label.
    pub bound: (f64, String),
    /// From top to bottom.
    pub rows: Vec<Row>,
}

impl Lines {
    /// Renders the chart as SVG.
    pub fn draw(&self) -> String {
        let series: Vec<&Series> = self.series.iter().filter(|series| !series.points.is_empty()).collect();
        let points = || series.iter().flat_map(|series| &series.points);
        let x = Scale::over(self.x.kind, points().map(|(x, _)| *x));
        let y = Scale::over(self.y.kind, points().map(|(_, y)| *y));
        let (right, bottom) = (WIDTH - RIGHT, HEIGHT - BOTTOM);
        let position = |(vx, vy): (f64, f64)| (LEFT + x.position(vx) * (right - LEFT), bottom - y.position(vy) * (bottom - TOP));
        let mut svg = Svg::new(pixels(WIDTH), pixels(HEIGHT), self.title);
        for tick in &y.ticks {
            let (_, at) = position((x.ticks[0], *tick));
            svg.line((LEFT, at), (right, at), GREY, "stroke-opacity=\"0.3\"");
            svg.text((LEFT - 8.0, at + 4.0), Anchor::End, &number(*tick));
        }
        for tick in &x.ticks {
            let (at, _) = position((*tick, y.ticks[0]));
            svg.line((at, bottom), (at, bottom + 5.0), GREY, "");
            svg.text((at, bottom + 19.0), Anchor::Middle, &number(*tick));
        }
        svg.line((LEFT, bottom), (right, bottom), GREY, "");
        svg.text((f64::midpoint(LEFT, right), bottom + 38.0), Anchor::Middle, self.x.label);
        svg.text_upwards((20.0, f64::midpoint(TOP, bottom)), self.y.label);
        for (i, series) in series.iter().enumerate() {
            let colour = COLOURS[series.colour % COLOURS.len()];
            let points: Vec<(f64, f64)> = series.points.iter().copied().map(position).collect();
            svg.path(&points, colour, series.is_peer);
            points.iter().for_each(|point| svg.dot(*point, colour, !series.is_peer));
            let at = TOP + 8.0 + 20.0 * f64::from(u32::try_from(i).unwrap_or(u32::MAX));
            svg.path(&[(right + 16.0, at), (right + 44.0, at)], colour, series.is_peer);
            svg.dot((right + 30.0, at), colour, !series.is_peer);
            svg.text((right + 52.0, at + 4.0), Anchor::Start, &series.name);
        }
        svg.text((16.0, HEIGHT - 10.0), Anchor::Start, &self.source);
        svg.finish()
    }
}

impl Spans {
    /// Renders the chart as SVG.
    pub fn draw(&self) -> String {
        let values = self.rows.iter().flat_map(|row| [row.p50, row.p99, row.max]).chain([self.bound.0]);
        let x = Scale::over(Kind::Log, values);
        let height = TOP + BOTTOM + ROW_HEIGHT * f64::from(u32::try_from(self.rows.len()).unwrap_or(u32::MAX));
        let (right, bottom) = (WIDTH - ROWS_RIGHT, height - BOTTOM);
        let position = |value: f64| ROWS_LEFT + x.position(value) * (right - ROWS_LEFT);
        let mut svg = Svg::new(pixels(WIDTH), pixels(height), self.title);
        for tick in &x.ticks {
            svg.line((position(*tick), TOP), (position(*tick), bottom), GREY, "stroke-opacity=\"0.3\"");
            svg.text((position(*tick), bottom + 17.0), Anchor::Middle, &number(*tick));
        }
        let (bound, name) = &self.bound;
        svg.line((position(*bound), TOP), (position(*bound), bottom), COLOURS[4], "stroke-width=\"2\"");
        svg.text((position(*bound) - 6.0, TOP + 10.0), Anchor::End, name);
        svg.text((f64::midpoint(ROWS_LEFT, right), bottom + 36.0), Anchor::Middle, self.label);
        for (row, number_of_row) in self.rows.iter().zip(0_u32..) {
            let at = TOP + ROW_HEIGHT * (f64::from(number_of_row) + 0.5);
            svg.text((ROWS_LEFT - 24.0, at + 4.0), Anchor::End, &row.name);
            svg.path(&[(position(row.p50), at), (position(row.max), at)], COLOURS[0], false);
            for (value, name, is_full) in [(row.p50, "p50", true), (row.p99, "p99", true), (row.max, "max", false)] {
                svg.dot((position(value), at), COLOURS[0], is_full);
                // The maximum is often close to p99, so its label goes below the line.
                let down = if is_full { -8.0 } else { 17.0 };
                svg.text((position(value), at + down), Anchor::Middle, name);
            }
        }
        svg.text((16.0, height - 10.0), Anchor::Start, &self.source);
        svg.finish()
    }
}

/// Rounds a length to whole pixels.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a positive number of some hundreds")]
fn pixels(length: f64) -> u32 {
    length.round() as u32
}
