//! What can go wrong, as plain data: which faults there are, and which of them a seed chooses when.

use std::time::Duration;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

/// Kinds of faults, as they are chosen on the command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// One node is cut off from all others.
    Isolate,
    /// The cluster is cut in two: few nodes here, most there.
    Split,
    /// Each node reaches its two neighbours of a ring only.
    Ring,
    /// Two halves that only one node can reach.
    Bridge,
    /// A node hears nobody, or is not heard.
    OneWay,
    /// A node is cut off and reached again several times a second or so.
    Flapping,
    /// Clients and edges do not reach a node, which reaches the others.
    ClientsCut,
    /// Everything between the nodes arrives late, some of it before what was sent earlier.
    Delay,
    /// A part of all packets is lost.
    Loss,
    /// SIGKILL, and started again.
    Kill,
    /// A node, or each of them, is killed and started again all the time, with less in between than an election takes.
    CrashLoop,
    /// Who has just voted is killed, and comes back without the one that it voted for.
    Votes,
    /// SIGSTOP, and SIGCONT.
    Stop,
    /// The wall clock jumps, and back.
    ClockStep,
    /// The wall clock runs too fast or too slow.
    ClockDrift,
    /// No room is left on the disk.
    DiskFull,
    /// Every sync takes long.
    DiskSlow,
    /// Every sync fails: the node has to end.
    DiskFailing,
    /// The disk dies and loses what was not synced, the node with it; then both are there again.
    PowerLoss,
    /// A member is taken out, and a new one with an empty disk comes in.
    Membership,
    /// Leadership is handed over.
    Leadership,
    /// All nodes are stopped and started, one after the other.
    RollingRestart,
    /// The same, from the released program to this one and back.
    Upgrade,
    /// Edges are killed and started again.
    Edges,
    /// All nodes restart while each one's name resolves to another one, as when pods come back on each other's addresses.
    StaleDns,
}

/// Whom a fault chooses, among those that it could happen to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Whom {
    /// The node that leads when it happens.
    Leader,
    /// One that does not.
    Follower,
    /// All at once, for faults that leave data alone.
    All,
}

/// One fault of a schedule. Everything about it was drawn from the seed; who leads when it happens was not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// What.
    pub fault: Fault,
    /// To whom.
    pub whom: Whom,
    /// When it begins, in milliseconds since the first operations.
    pub begins_ms: u64,
    /// How long it lasts, in milliseconds.
    pub lasts_ms: u64,
    /// For whatever else has to be chosen.
    pub dice: u64,
}

/// Faults at the same time.
const AT_ONCE_MAX: usize = 3;
/// Quiet time at the beginning and at the end.
const QUIET_MS: u64 = 2_000;

impl Fault {
    /// Its name on the command line and in histories.
    #[must_use]
    pub fn name(self) -> String {
        serde_json::to_value(self).ok().and_then(|name| name.as_str().map(str::to_owned)).unwrap_or_default()
    }

    /// Needs the node whose clock and disk can be commanded.
    #[must_use]
    pub fn needs_commands(self) -> bool {
        matches!(self, Self::ClockStep | Self::ClockDrift | Self::DiskSlow | Self::DiskFailing)
    }

    /// Shortest and longest time that it lasts, in milliseconds.
    fn lasts_ms(self) -> (u64, u64) {
        match self {
            // Shorter than an election, too: who forgets its vote can give it twice.
            Self::Kill => (50, 8_000),
            Self::PowerLoss => (100, 4_000),
            Self::Votes | Self::StaleDns => (5_000, 9_000),
            // A stopped leader has to be away for longer than the others wait.
            Self::Stop => (500, 12_000),
            Self::DiskFull => (8_000, 15_000),
            Self::Membership | Self::RollingRestart | Self::Upgrade | Self::Leadership => (0, 0),
            Self::ClockDrift => (5_000, 20_000),
            // Longer than snapshots are good for, now and then.
            Self::Isolate | Self::Split | Self::Ring | Self::Bridge | Self::OneWay => (500, 16_000),
            _ => (1_000, 12_000),
        }
    }
}

/// The faults of a run that makes all kinds at the same time, to the same node, again and again.
#[must_use]
pub fn together(seed: u64, kinds: &[Fault], duration: Duration) -> Vec<Step> {
    let mut dice = ChaCha8Rng::seed_from_u64(seed);
    let end = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX).saturating_sub(QUIET_MS);
    let mut steps = Vec::new();
    let mut now = QUIET_MS;
    while now < end {
        let lasts_ms = dice.random_range(5_000..20_000).min(end - now);
        let (whom, chosen) = (if dice.random() { Whom::Leader } else { Whom::Follower }, dice.random());
        steps.extend(kinds.iter().map(|fault| Step { fault: *fault, whom, begins_ms: now, lasts_ms, dice: chosen }));
        now += lasts_ms + dice.random_range(500..3_000);
    }
    steps
}

/// The faults of a run: drawn from the seed, from `kinds`, for so long. Several overlap now and then, and there are times
/// without any, in which everything has to become right again.
#[must_use]
pub fn schedule(seed: u64, kinds: &[Fault], duration: Duration) -> Vec<Step> {
    let mut dice = ChaCha8Rng::seed_from_u64(seed);
    let end = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX).saturating_sub(QUIET_MS);
    let mut steps: Vec<Step> = Vec::new();
    let mut now = QUIET_MS;
    // Every kind has its turn before one comes again; the released program is left before anything else is tried on it.
    let is_upgrade = |fault: &Fault| *fault == Fault::Upgrade;
    let mut bag: Vec<Fault> = kinds.iter().copied().filter(is_upgrade).collect();
    while now < end && !kinds.is_empty() {
        if bag.is_empty() {
            bag = kinds.to_vec();
        }
        let fault = bag.swap_remove(dice.random_range(0..bag.len()));
        let (shortest, longest) = fault.lasts_ms();
        // A lost disk says most where it is that of a majority.
        let all = if fault == Fault::PowerLoss { 5 } else { 9 };
        let whom = match dice.random_range(0..10) {
            step if step >= all => Whom::All,
            step if step % 2 == 0 => Whom::Leader,
            _ => Whom::Follower,
        };
        let lasts_ms = dice.random_range(shortest..=longest).min(end.saturating_sub(now));
        steps.push(Step { fault, whom, begins_ms: now, lasts_ms, dice: dice.random() });
        let open = steps.iter().filter(|step| step.begins_ms + step.lasts_ms > now).count();
        let last_end = steps.iter().map(|step| step.begins_ms + step.lasts_ms).max().unwrap_or(now);
        now = if open < AT_ONCE_MAX && dice.random_range(0..3) == 0 {
            now + dice.random_range(200..3_000)
        } else {
            last_end + dice.random_range(500..8_000)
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
