//! Fault kinds, and the schedule of faults that a seed generates.

use std::time::Duration;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

/// Microseconds per second that a wall clock gains or loses under [`Fault::ClockDrift`].
pub const DRIFT_PPM: u32 = 50_000;

/// Fault kinds, as named in `--nemesis`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// Partitions one node from all others.
    Isolate,
    /// Partitions the cluster into a minority and a majority.
    Split,
    /// Each node reaches only its two neighbours in a ring.
    Ring,
    /// Partitions the cluster into two halves, with one node that reaches both.
    Bridge,
    /// Drops all inbound or all outbound peer traffic of one node.
    OneWay,
    /// Repeatedly partitions one node and heals the partition.
    Flapping,
    /// Partitions one node from clients and edges, but not from its peers.
    ClientsCut,
    /// Delays and reorders packets between nodes.
    Delay,
    /// Drops a fraction of the packets between nodes.
    Loss,
    /// SIGKILL, then restart.
    Kill,
    /// Kills and restarts one or all nodes repeatedly, faster than an election completes.
    CrashLoop,
    /// Kills a node just after it votes, and restarts it partitioned from the candidate.
    Votes,
    /// SIGSTOP, then SIGCONT.
    Stop,
    /// Steps the wall clock, then resets it.
    ClockStep,
    /// The wall clock runs too fast or too slow.
    ClockDrift,
    /// Fills the disk.
    DiskFull,
    /// Delays every fsync.
    DiskSlow,
    /// Fails every fsync. The node must exit.
    DiskFailing,
    /// Discards unsynced writes and kills the node, then restarts it.
    PowerLoss,
    /// Replaces a member with a new node that has an empty disk.
    Membership,
    /// Transfers leadership.
    Leadership,
    /// Restarts all nodes one at a time.
    RollingRestart,
    /// Rolling upgrade from the released binary to this build.
    Upgrade,
    /// Kills and restarts edges.
    Edges,
    /// All nodes restart while each one's name resolves to another one, as when pods come back on each other's addresses.
    StaleDns,
}

/// The target of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// The leader at the time of injection.
    Leader,
    /// A follower.
    Follower,
    /// All nodes, if the fault supports that.
    All,
}

/// One scheduled fault. The seed determines all fields, but not which node is the leader at that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The kind of fault.
    pub fault: Fault,
    /// Its target.
    pub target: Target,
    /// When it begins, in milliseconds since the first operations.
    pub begins_ms: u64,
    /// How long it lasts, in milliseconds.
    pub lasts_ms: u64,
    /// Seed for the fault's remaining random choices.
    pub seed: u64,
}

/// Maximum number of concurrent faults.
const CONCURRENT_MAX: usize = 3;
/// Fault-free time at the start and end of a run.
const QUIET_MS: u64 = 2_000;

impl Fault {
    /// Its name on the command line and in histories.
    #[must_use]
    pub fn name(self) -> String {
        serde_json::to_value(self).ok().and_then(|name| name.as_str().map(str::to_owned)).unwrap_or_default()
    }

    /// Whether it needs a build with clock and disk fault injection.
    #[must_use]
    pub fn needs_commands(self) -> bool {
        matches!(self, Self::ClockStep | Self::ClockDrift | Self::DiskSlow | Self::DiskFailing)
    }

    /// Minimum and maximum duration in milliseconds.
    fn lasts_ms(self) -> (u64, u64) {
        match self {
            // Sometimes shorter than an election, so that a node that forgets its vote can vote twice.
            Self::Kill => (50, 8_000),
            Self::PowerLoss => (100, 4_000),
            Self::Votes | Self::StaleDns => (5_000, 9_000),
            // A stopped leader must be able to outlast the election timeout.
            Self::Stop => (500, 12_000),
            Self::DiskFull => (8_000, 15_000),
            Self::Membership | Self::RollingRestart | Self::Upgrade | Self::Leadership => (0, 0),
            Self::ClockDrift => (5_000, 20_000),
            // Sometimes longer than the staleness bound.
            Self::Isolate | Self::Split | Self::Ring | Self::Bridge | Self::OneWay => (500, 16_000),
            _ => (1_000, 12_000),
        }
    }
}

/// A schedule that repeatedly injects all `kinds` at once into the same node.
#[must_use]
pub fn together(seed: u64, kinds: &[Fault], duration: Duration) -> Vec<Step> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let end = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX).saturating_sub(QUIET_MS);
    let mut steps = Vec::new();
    let mut now = QUIET_MS;
    while now < end {
        let lasts_ms = rng.random_range(5_000..20_000).min(end - now);
        let (target, chosen) = (if rng.random() { Target::Leader } else { Target::Follower }, rng.random());
        steps.extend(kinds.iter().map(|fault| Step { fault: *fault, target, begins_ms: now, lasts_ms, seed: chosen }));
        now += lasts_ms + rng.random_range(500..3_000);
    }
    steps
}

/// A random schedule of `kinds`. Faults sometimes overlap, and fault-free gaps let the cluster recover.
#[must_use]
pub fn schedule(seed: u64, kinds: &[Fault], duration: Duration) -> Vec<Step> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let end = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX).saturating_sub(QUIET_MS);
    let mut steps: Vec<Step> = Vec::new();
    let mut now = QUIET_MS;
    // Every kind occurs once before any repeats. The upgrade comes first, so that other faults hit the current build.
    let is_upgrade = |fault: &Fault| *fault == Fault::Upgrade;
    let mut bag: Vec<Fault> = kinds.iter().copied().filter(is_upgrade).collect();
    while now < end && !kinds.is_empty() {
        if bag.is_empty() {
            bag = kinds.to_vec();
        }
        let fault = bag.swap_remove(rng.random_range(0..bag.len()));
        let (shortest, longest) = fault.lasts_ms();
        // Power loss is most revealing when it hits a majority.
        let all = if fault == Fault::PowerLoss { 5 } else { 9 };
        let target = match rng.random_range(0..10) {
            step if step >= all => Target::All,
            step if step % 2 == 0 => Target::Leader,
            _ => Target::Follower,
        };
        let lasts_ms = rng.random_range(shortest..=longest).min(end.saturating_sub(now));
        steps.push(Step { fault, target, begins_ms: now, lasts_ms, seed: rng.random() });
        let open = steps.iter().filter(|step| step.begins_ms + step.lasts_ms > now).count();
        let last_end = steps.iter().map(|step| step.begins_ms + step.lasts_ms).max().unwrap_or(now);
        now = if open < CONCURRENT_MAX && rng.random_range(0..3) == 0 {
            now + rng.random_range(200..3_000)
        } else {
            last_end + rng.random_range(500..8_000)
        };
    }
    steps
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum as _;

    use super::*;

    #[test]
    fn a_seed_names_its_faults() {
        let hour = Duration::from_secs(3_600);
        let steps = schedule(7, Fault::value_variants(), hour);
        assert_eq!(steps, schedule(7, Fault::value_variants(), hour));
        assert_ne!(steps, schedule(8, Fault::value_variants(), hour));
        for fault in Fault::value_variants() {
            let count = steps.iter().filter(|step| step.fault == *fault).count();
            assert!(count >= 5, "{fault:?} comes {count} times in an hour");
        }
        let overlaps = steps.windows(2).filter(|pair| pair[1].begins_ms < pair[0].begins_ms + pair[0].lasts_ms).count();
        assert!(overlaps * 10 > steps.len(), "{overlaps} of {} begin during another one", steps.len());
        assert!(steps.iter().all(|step| step.begins_ms + step.lasts_ms <= 3_600_000 - QUIET_MS));
    }
}
