//! The numbers that devices report with their checks. They travel as attributes, because released messages cannot gain a field.

use crate::gate::{METRICS_MAX, is_metric_name};
use crate::{Catalog, Release, Span, cadence};

/// The start of the name of such an attribute.
pub const PREFIX: &str = "tidegate.metric.";
/// The resident memory of a service.
pub const MEMORY: &str = "memory_bytes";
/// Its CPU time, in percent of one core.
pub const CPU: &str = "cpu_percent";
/// Its consecutive unexpected exits.
pub const RESTARTS: &str = "restarts";
/// Values are stored in millionths, so that their sums are exact.
pub const UNIT: f64 = 1e6;
const VALUE_MAX: f64 = 9e12;

/// Whether an attribute is meant as a metric. It then says nothing about the device's kind, and its changes are not recorded.
#[must_use]
pub fn is_metric(attribute: &str) -> bool {
    attribute.starts_with(PREFIX)
}

/// The first valid metrics among the attributes, each with its value in millionths.
pub fn read<'a>(attributes: impl IntoIterator<Item = (&'a str, &'a str)>) -> impl Iterator<Item = (&'a str, i64)> {
    let metric = |(attribute, value): (&'a str, &'a str)| {
        let name = attribute.strip_prefix(PREFIX).filter(|name| is_metric_name(name))?;
        let value = value.parse::<f64>().ok().filter(|value| value.abs() <= VALUE_MAX)?;
        Some((name, (value * UNIT).round() as i64))
    };
    attributes.into_iter().filter_map(metric).take(METRICS_MAX)
}

/// The soak of a release whose current gate compares metrics.
#[must_use]
pub fn soak(catalog: &Catalog, release: &Release) -> Option<Span> {
    cadence::soak(release, &catalog.policies().get(&release.id)?.body).filter(|soak| *soak > Span::ZERO)
}
