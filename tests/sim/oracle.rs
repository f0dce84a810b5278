//! The freshness oracle (P-41): checks every response against the times at which writes were acknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A node's response to an update check.
#[derive(Clone, Debug)]
pub struct Claim {
    pub node: u64,
    /// When the answer was given.
    pub answered_at: Duration,
    /// Age that the node claimed for the snapshot it decided on.
    pub staleness: Duration,
    /// The staleness bound.
    pub max_staleness: Duration,
    /// Config version of the snapshot that it decided on.
    pub decided_on: u64,
    /// The release that it offered.
    pub offered: Option<String>,
}

/// Knows when each config version was acknowledged, and which releases were stopped.
#[derive(Default)]
pub struct Oracle {
    /// In the order of acknowledgement, with the highest config version acknowledged so far.
    acknowledged: Vec<(Duration, u64)>,
    /// Releases whose stop was acknowledged, and when.
    stopped: BTreeMap<String, Duration>,
    /// Releases with a resume of unknown outcome. Their offers are no longer checked.
    unknown: BTreeSet<String>,
}

impl Oracle {
    pub fn acknowledged(&mut self, at: Duration, config_version: u64) {
        let highest = self.acknowledged.last().map_or(0, |(_, highest)| *highest).max(config_version);
        self.acknowledged.push((at, highest));
    }

    /// A stop of the release was acknowledged.
    pub fn stopped(&mut self, release: &str, at: Duration) {
        self.stopped.entry(release.to_owned()).or_insert(at);
    }

    /// A client is about to publish, resume or enable the release.
    pub fn resumes(&mut self, release: &str) {
        self.stopped.remove(release);
    }

    /// A client abandoned such a request, so its outcome is unknown.
    pub fn mark_unknown(&mut self, release: &str) {
        self.unknown.insert(release.to_owned());
    }

    /// Checks that the snapshot contains every write acknowledged before its claimed age, and that no release is offered later
    /// than the bound after its stop was acknowledged.
    pub fn check(&self, claim: &Claim) -> Result<(), String> {
        let Claim { node, answered_at, staleness, max_staleness, decided_on, offered } = claim;
        if staleness > max_staleness {
            return Err(format!("node {node} answered from a snapshot {staleness:?} old, the bound is {max_staleness:?}"));
        }
        self.check_offer(claim, offered.as_deref())?;
        let Some(covered) = answered_at.checked_sub(*staleness) else { return Ok(()) };
        let before = self.acknowledged.partition_point(|(at, _)| *at < covered);
        let needed = before.checked_sub(1).map_or(0, |last| self.acknowledged[last].1);
        if *decided_on < needed {
            return Err(format!(
                "node {node} claimed at {answered_at:?} to be {staleness:?} old and decided on config version {decided_on}, \
                 {needed} was acknowledged before {covered:?}"
            ));
        }
        Ok(())
    }

    fn check_offer(&self, claim: &Claim, offered: Option<&str>) -> Result<(), String> {
        let Some(release) = offered.filter(|release| !self.unknown.contains(*release)) else { return Ok(()) };
        let Some(stopped_at) = self.stopped.get(release) else { return Ok(()) };
        if claim.answered_at > *stopped_at + claim.max_staleness {
            return Err(format!(
                "node {} offered {release} at {:?} although it was stopped since {stopped_at:?}, the bound is {:?}",
                claim.node, claim.answered_at, claim.max_staleness
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;

    fn claim(answered_at: u64, staleness: u64, decided_on: u64) -> Claim {
        let (answered_at, staleness, max_staleness) = (MS(answered_at), MS(staleness), MS(5_000));
        Claim { node: 1, answered_at, staleness, max_staleness, decided_on, offered: None }
    }

    #[test]
    fn claims_are_checked_against_earlier_acknowledgements() {
        let mut oracle = Oracle::default();
        oracle.acknowledged(MS(100), 7);
        oracle.acknowledged(MS(200), 8);
        assert!(oracle.check(&claim(300, 150, 7)).is_ok(), "8 came after 150 ms");
        assert!(oracle.check(&claim(300, 50, 7)).is_err(), "8 came before 250 ms");
        assert!(oracle.check(&claim(300, 50, 8)).is_ok());
        assert!(oracle.check(&claim(9_000, 5_001, 8)).is_err(), "beyond the bound");
        assert!(oracle.check(&claim(100, 200, 0)).is_ok(), "older than the run");
    }

    #[test]
    fn offers_of_a_stopped_release_end_with_the_bound() {
        let mut oracle = Oracle::default();
        let offer = |at| Claim { offered: Some("r1".to_owned()), ..claim(at, 0, 0) };
        oracle.stopped("r1", MS(1_000));
        oracle.stopped("r1", MS(4_000));
        assert!(oracle.check(&offer(6_000)).is_ok());
        assert!(oracle.check(&offer(6_001)).is_err(), "the first stop counts");
        oracle.resumes("r1");
        assert!(oracle.check(&offer(9_000)).is_ok());
        oracle.stopped("r1", MS(1_000));
        oracle.mark_unknown("r1");
        assert!(oracle.check(&offer(9_000)).is_ok(), "a lost resume may come late");
    }
}
