//! The metrics that a gate compares, and the scale on which it does.

use tidegate_model::Gate;
use tidegate_model::metrics::{CPU, MEMORY, RESTARTS, UNIT};

/// For the agent's metrics: the tolerated rise in percent, and an offset that hides changes near zero.
const DEFAULTS: [(&str, i32, f64); 3] = [(MEMORY, 50, 0.0), (CPU, 200, 5.0), (RESTARTS, 200, 1.0)];

/// The limit on one metric.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Limit {
    pub(super) name: String,
    /// Negative if lower is worse.
    pub(super) percent: i32,
    offset: f64,
    /// Whether the policy names it. Devices need not report the metrics that have only a default limit.
    pub(super) is_written: bool,
}

impl Limit {
    /// The gate's own limits, and the default ones that they do not replace.
    pub(crate) fn all(gate: &Gate) -> Vec<Self> {
        let defaults = DEFAULTS.into_iter().filter(|(name, ..)| !gate.metrics.contains_key(*name));
        let own = gate.metrics.iter().filter_map(|(name, limit)| {
            let offset = DEFAULTS.into_iter().find(|(known, ..)| known == name).map_or(0.0, |(.., offset)| offset);
            Some((name.as_str(), limit.percent()?, offset))
        });
        let limit = |(name, percent, offset): (&str, i32, f64)| Self {
            name: name.to_owned(),
            percent,
            offset: offset * UNIT,
            is_written: gate.metrics.contains_key(name),
        };
        defaults.chain(own).map(limit).collect()
    }

    /// Whether steady growth counts too. Other metrics follow the time of day.
    pub(super) fn has_trend(&self) -> bool {
        self.name.starts_with("memory") && self.percent > 0
    }

    /// How much worse `new` is than `old`: their difference, divided by their mean. It is close to the logarithm of their ratio, but lies
    /// between -2 and 2, so that neither a zero nor one absurd value decides.
    pub(super) fn change(&self, old: f64, new: f64) -> f64 {
        let size = old.abs() + new.abs() + 2.0 * self.offset;
        if size > 0.0 { f64::from(self.percent.signum()) * 2.0 * (new - old) / size } else { 0.0 }
    }

    /// A change on that scale in percent of the old value, up to a hundredfold.
    pub(super) fn percent_of(&self, change: f64) -> f64 {
        let change = (f64::from(self.percent.signum()) * change).min(1.96);
        200.0 * change / (2.0 - change)
    }

    /// The limit on that scale.
    pub(super) fn bound(&self) -> f64 {
        let percent = f64::from(self.percent);
        2.0 * percent.abs() / (200.0 + percent)
    }
}
