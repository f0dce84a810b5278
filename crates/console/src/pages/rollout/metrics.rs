//! Bar charts of the metrics that devices report: the release against its control group.

use tidegate_controller::{MetricComparison, MetricVerdict, format_metric};

use crate::text;
use crate::widgets::{Bar, Cell, Table, Tone};

/// The name and chart of a metric.
pub fn chart(metric: &MetricComparison) -> (String, Table) {
    let (tone, verdict) = match metric.verdict {
        MetricVerdict::Fine => (Tone::Good, "within its limit"),
        MetricVerdict::InDoubt => (Tone::Warn, "looks worse"),
        MetricVerdict::Failed => (Tone::Bad, "over its limit"),
    };
    let rows = [
        ("On this release", format!("{}; {verdict}", text::count(metric.devices, "device")), tone, Some(metric.updated)),
        ("Before the update", String::new(), Tone::Neutral, metric.before),
        ("Not updated yet", String::new(), Tone::Neutral, metric.control),
    ];
    let highest = rows.iter().filter_map(|row| row.3).map(i64::unsigned_abs).max().unwrap_or_default();
    let mut table = Table::new(&metric.name, &["Devices", "Chart", "Mean"], "");
    for (label, note, tone, mean) in rows {
        let Some(mean) = mean else { continue };
        let bar = Cell::bar(&Bar::new(&[(tone, mean.unsigned_abs())], highest));
        table.row(label, [Cell::text(label).note(note), bar, Cell::short(format_metric(mean))]);
    }
    (metric.name.clone(), table)
}
