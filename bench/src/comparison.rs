//! The result of one comparison: the ratio of each pair of slices, and whether the ratios meet a target.

use serde_json::{Value, json};

use crate::latencies::{Latencies, ms};
use crate::slices::Slice;

/// A row is slower than the baseline if the upper quartile of its ratios is below this.
pub const BASELINE_RATIO_MIN: f64 = 0.95;

/// What this build is compared with.
#[derive(Clone, Copy, Debug)]
pub enum Peer {
    /// Another system or workload. The median ratio must reach `target`; without one the row is informational.
    Other { name: &'static str, target: Option<f64> },
    /// Another build of Tidegate under the same workload.
    Baseline,
}

/// The quantity that is compared. For both, a ratio below 1 means that this build is slower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Metric {
    /// Operations per second.
    Throughput,
    /// Median latency.
    Latency,
}

/// One row of the table.
#[derive(Clone, Debug)]
pub struct Comparison {
    /// The name of the row.
    pub what: String,
    pub peer: Peer,
    pub metric: Metric,
    /// The slice of this build and the slice of the peer, for each pair.
    pub pairs: Vec<(Slice, Slice)>,
}

impl Peer {
    fn name(self) -> &'static str {
        match self {
            Self::Other { name, .. } => name,
            Self::Baseline => "baseline",
        }
    }

    fn target(self) -> Option<f64> {
        match self {
            Self::Other { target, .. } => target,
            Self::Baseline => Some(BASELINE_RATIO_MIN),
        }
    }
}

impl Comparison {
    /// Compares operations per second.
    pub fn throughput(what: String, peer: Peer, pairs: Vec<(Slice, Slice)>) -> Self {
        Self { what, peer, metric: Metric::Throughput, pairs }
    }

    /// Whether the row meets its target. Against a baseline: whether it is not slower beyond noise.
    pub fn is_met(&self) -> bool {
        match self.peer {
            Peer::Other { target, .. } => target.is_none_or(|target| median(self.ratios()) >= target),
            Peer::Baseline => self.quartile(3) >= BASELINE_RATIO_MIN,
        }
    }

    /// The cells: name, this build, peer, median ratio, interquartile range, target, result.
    pub fn row(&self) -> Vec<String> {
        let side = |(rate, times): (Option<f64>, Latencies)| {
            let percentiles = format!("p50 {} p99 {} p99.9 {} ms", ms(times.at(500)), ms(times.at(990)), ms(times.at(999)));
            match rate {
                Some(rate) => format!("{rate:.0}/s ({percentiles})"),
                None => percentiles,
            }
        };
        let result = match (self.peer, self.is_met()) {
            (Peer::Other { target: None, .. }, _) => "-",
            (Peer::Other { .. }, true) => "met",
            (Peer::Other { .. }, false) => "NOT MET",
            (Peer::Baseline, true) => "ok",
            (Peer::Baseline, false) => "SLOWER",
        };
        vec![
            self.what.clone(),
            side(self.side(|pair| &pair.0)),
            format!("{}: {}", self.peer.name(), side(self.side(|pair| &pair.1))),
            format!("{:.2}", median(self.ratios())),
            format!("{:.2} to {:.2}", self.quartile(1), self.quartile(3)),
            self.peer.target().map_or_else(|| "-".to_owned(), |target| format!("{target:.2}")),
            result.to_owned(),
        ]
    }

    /// The row as JSON.
    pub fn json(&self) -> Value {
        let side = |(rate, times): (Option<f64>, Latencies)| json!({"per_second": rate, "times": times.json()});
        json!({
            "what": self.what, "peer": self.peer.name(), "ratio": median(self.ratios()),
            "bar": self.peer.target(), "met": self.is_met(),
            "ours": side(self.side(|pair| &pair.0)), "theirs": side(self.side(|pair| &pair.1)),
            "ratios": self.ratios(),
        })
    }

    /// The ratio of each pair, in the order of measurement.
    fn ratios(&self) -> Vec<f64> {
        let speed = |slice: &Slice| match self.metric {
            Metric::Throughput => slice.rate,
            // Propagation can complete before the acknowledgement arrives, so a latency can be negative.
            Metric::Latency => 1.0 / slice.times.at(500).unwrap_or(i64::MAX).max(1) as f64,
        };
        self.pairs.iter().map(|(ours, theirs)| speed(ours) / speed(theirs)).collect()
    }

    /// The lower (1) or upper (3) quartile of the ratios.
    fn quartile(&self, quarter: usize) -> f64 {
        let mut ratios = self.ratios();
        ratios.sort_by(f64::total_cmp);
        ratios.get((ratios.len().saturating_sub(1) * quarter + 2) / 4).copied().unwrap_or(0.0)
    }

    /// The median throughput, if that is the metric, and all latencies of one side.
    fn side(&self, pick: impl Fn(&(Slice, Slice)) -> &Slice) -> (Option<f64>, Latencies) {
        let rates = self.pairs.iter().map(|pair| pick(pair).rate).collect();
        let mut times = Latencies::default();
        self.pairs.iter().for_each(|pair| times.extend(&pick(pair).times));
        ((self.metric == Metric::Throughput).then(|| median(rates)), times)
    }
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    match values.len() {
        0 => 0.0,
        length if length % 2 == 1 => values[length / 2],
        length => f64::midpoint(values[length / 2 - 1], values[length / 2]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(peer: Peer, rates: [f64; 6]) -> String {
        let slice = |rate| Slice { rate, times: Latencies::default() };
        let pairs = rates.map(|rate| (slice(rate), slice(100.0))).to_vec();
        Comparison::throughput(String::new(), peer, pairs).row().remove(6)
    }

    #[test]
    fn a_row_is_slower_only_if_its_upper_quartile_is_below_the_threshold() {
        assert_eq!(result(Peer::Baseline, [90.0, 80.0, 120.0, 94.0, 85.0, 91.0]), "SLOWER");
        assert_eq!(result(Peer::Baseline, [90.0, 80.0, 120.0, 96.0, 85.0, 91.0]), "ok");
    }

    #[test]
    fn other_peers_are_judged_by_the_median() {
        let rates = [90.0, 80.0, 120.0, 96.0, 85.0, 91.0];
        let results = [None, Some(0.9), Some(0.95)].map(|target| result(Peer::Other { name: "etcd", target }, rates));
        assert_eq!(results, ["-", "met", "NOT MET"]);
    }

    #[test]
    fn a_higher_latency_is_a_ratio_below_one() {
        let slice = |us| {
            let mut times = Latencies::default();
            times.add(us);
            Slice { rate: 0.0, times }
        };
        let pairs = vec![(slice(512), slice(256)), (slice(-3), slice(0))];
        let comparison = Comparison { what: String::new(), peer: Peer::Baseline, metric: Metric::Latency, pairs };
        assert_eq!(comparison.ratios(), [0.5, 1.0]);
    }
}
