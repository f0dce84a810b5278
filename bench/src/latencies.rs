//! Latency distributions.

use serde_json::{Value, json};

/// Latencies in microseconds. A negative one ended before the moment that it is measured from.
#[derive(Clone, Debug, Default)]
pub struct Latencies(Vec<i64>);

impl Latencies {
    /// Adds a sample.
    pub fn add(&mut self, us: i64) {
        self.0.push(us);
    }

    /// Adds all samples of `other`.
    pub fn extend(&mut self, other: &Self) {
        self.0.extend(&other.0);
    }

    /// The number of samples.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// The nearest-rank quantile, e.g. 990 for p99; `None` without samples.
    pub fn at(&self, permille: usize) -> Option<i64> {
        let mut sorted = self.0.clone();
        sorted.sort_unstable();
        let rank = (sorted.len() * permille).div_ceil(1_000).max(1);
        sorted.get(rank - 1).copied()
    }

    /// The maximum.
    pub fn max(&self) -> Option<i64> {
        self.0.iter().max().copied()
    }

    /// Count, p50, p99 and maximum, in milliseconds.
    pub fn json(&self) -> Value {
        json!({"count": self.count(), "p50_ms": ms(self.at(500)), "p99_ms": ms(self.at(990)), "max_ms": ms(self.max())})
    }
}

/// Formats microseconds as milliseconds with three decimals, or `None` as a dash.
pub fn ms(us: Option<i64>) -> String {
    us.map_or_else(
        || "-".to_owned(),
        |us| format!("{}{}.{:03}", if us < 0 { "-" } else { "" }, us.abs() / 1_000, us.abs() % 1_000),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_use_the_nearest_rank() {
        let mut times = Latencies::default();
        assert_eq!((times.at(500), times.max()), (None, None));
        (1..=200).rev().for_each(|us| times.add(us * 1_000));
        assert_eq!((times.at(500), times.at(990), times.at(1_000)), (Some(100_000), Some(198_000), Some(200_000)));
        assert_eq!((ms(Some(-1_250)), ms(Some(7)), ms(None)), ("-1.250".to_owned(), "0.007".to_owned(), "-".to_owned()));
    }
}
