//! Decides which devices are simulated. The devices of a group are exchangeable, so they are created only when a rollout needs them.
//!
//! - A roster is filled from a uniform sample of the fleet that is kept larger than the roster. Every device on it is simulated.
//! - A stage that admits a share is simulated in full up to [`SAMPLE`] devices. Beyond that, each simulated device has a weight: the
//!   number of devices of its group that it represents.
//!
//! A gate sees only simulated devices. In a sampled stage it detects a rare fault later than it would, which overstates the harm, and
//! small groups have more than their share of the evidence. Status lines count simulated devices.

use std::fmt::Write as _;

use tidegate_model::{Basis, DeviceKey, Exposure, Position, Ppm, RolloutState, Salt, Stage, Timestamp, pacing};

use crate::agenda::Random;
use crate::cluster::Cluster;
use crate::fleet::{Fleet, Group};
use crate::limits::{GROUP_SAMPLE_MIN, KEYS_TRIED_MAX, SAMPLE, SPARE_DEVICES};
use crate::offers::reached_stages;

/// A device that has just been created.
pub(crate) struct Member {
    pub(crate) key: DeviceKey,
    pub(crate) position: Position,
    pub(crate) group: usize,
    pub(crate) is_absent: bool,
    /// The devices that it represents, itself included.
    pub(crate) weight: u64,
}

/// The devices that have not been created yet.
pub(crate) struct Population {
    strata: Vec<Stratum>,
    keys: Keys,
    /// Devices that exist from the start. A gate sees a late fault first on the lowest positions of the whole fleet.
    pool_min: u64,
}

/// The active or the absent devices of one group.
struct Stratum {
    group: usize,
    is_absent: bool,
    created: u64,
    left: u64,
    /// The positions of the devices that are left are uniform from this share on.
    from: f64,
}

struct Keys {
    salt: Salt,
    issued: usize,
}

/// The number of a device in order of creation, from its key.
pub(crate) fn index_of(key: &DeviceKey) -> usize {
    key.as_str().split('-').next().and_then(|index| index.parse().ok()).expect("the simulator issued the key")
}

impl Population {
    pub(crate) fn new(fleet: &Fleet, salt: Salt) -> Self {
        let (mut strata, mut active, mut absent) = (Vec::new(), 0, 0);
        for (index, group) in fleet.groups.iter().enumerate() {
            active += group.devices;
            let own = (active * u64::from(fleet.conditions.absent.get())).div_ceil(1_000_000) - absent;
            absent += own;
            let stratum = |is_absent, left| Stratum { group: index, is_absent, created: 0, left, from: 0.0 };
            strata.extend([stratum(false, group.devices), stratum(true, own)]);
        }
        let is_late = fleet.habits.is_typical && fleet.fault.after > Some(fleet.period);
        Self { strata, keys: Keys { salt, issued: 0 }, pool_min: if is_late { SPARE_DEVICES.1 } else { 0 } }
    }

    /// Creates the devices that the rollout needs now.
    pub(crate) fn grow(&mut self, cluster: &Cluster, groups: &[Group], now: Timestamp, random: &mut Random) -> Vec<Member> {
        let mut members = Vec::new();
        if self.strata.iter().all(|stratum| stratum.left == 0) {
            return members;
        }
        let view = cluster.rollout();
        let (rollout, stages) = (view.rollout(), &view.policy.stages);
        if rollout.state == RolloutState::Completed {
            self.sample(|_| 1.0, SAMPLE.0, random, &mut members);
        }
        let Some(stage) = view.stage().filter(|_| rollout.state == RolloutState::Active) else { return members };
        let slots = (rollout.admitted.len() + rollout.dismissed.len()) as u64;
        let pool = pool_size(stage, slots).max(self.pool_min);
        self.top_up(|group| stage.selector.matches(&groups[group]), pool, random, &mut members);
        for (index, reached) in reached_stages(&view).enumerate() {
            let share = |group: usize| {
                let group = &groups[group];
                let share = if reached.stage.selector.matches(group) { reached.share(view.release(), group, now) } else { 0.0 };
                // A ramp is sampled once per doubling.
                if matches!(reached.exposure, Exposure::Ramp(_)) { share.log2().ceil().exp2() } else { share }
            };
            self.sample(share, sample_size(&stages[index..]), random, &mut members);
        }
        members
    }

    /// Draws devices of the selected groups without replacement, until `size` of them exist.
    fn top_up(&mut self, is_selected: impl Fn(usize) -> bool, size: u64, random: &mut Random, members: &mut Vec<Member>) {
        let mut strata: Vec<&mut Stratum> = self.strata.iter_mut().filter(|stratum| is_selected(stratum.group)).collect();
        let created: u64 = strata.iter().map(|stratum| stratum.created).sum();
        let left: u64 = strata.iter().map(|stratum| stratum.left).sum();
        for drawn in 0..size.saturating_sub(created).min(left) {
            let mut rank = random.below(left - drawn);
            for stratum in &mut strata {
                if rank < stratum.left {
                    members.push(self.keys.create(stratum, 1.0, 1));
                    break;
                }
                rank -= stratum.left;
            }
        }
    }

    /// Represents all devices within each group's share by about `size` new ones.
    fn sample(&mut self, share: impl Fn(usize) -> f64, size: u64, random: &mut Random, members: &mut Vec<Member>) {
        let mut joining = Vec::new();
        for stratum in &mut self.strata {
            let to = share(stratum.group);
            if to > stratum.from {
                joining.push((random.binomial(stratum.left, (to - stratum.from) / (1.0 - stratum.from)), to, stratum));
            }
        }
        let total: u64 = joining.iter().map(|(count, ..)| count).sum();
        for (count, to, stratum) in joining {
            let rate = (size as f64).min(KEYS_TRIED_MAX * (to - stratum.from)) / total.max(1) as f64;
            let sampled = ((count as f64 * rate).ceil() as u64).max(GROUP_SAMPLE_MIN).min(count);
            for number in 0..sampled {
                members.push(self.keys.create(stratum, to, count / sampled + u64::from(number < count % sampled)));
            }
            stratum.from = to;
        }
    }
}

impl Keys {
    /// Takes `weight` devices from the stratum, as one whose position is below the share `to`.
    fn create(&mut self, stratum: &mut Stratum, to: f64, weight: u64) -> Member {
        let mut key = format!("{}-", self.issued);
        let prefix = key.len();
        let mut attempts = 0_u64..;
        let position = loop {
            key.truncate(prefix);
            write!(key, "{}", attempts.next().unwrap_or_default()).expect("a string accepts any text");
            let position = self.salt.position(&key);
            if (stratum.from..=to).contains(&(position.0 as f64 / u64::MAX as f64)) {
                break position;
            }
        };
        self.issued += 1;
        stratum.created += 1;
        stratum.left -= weight;
        let key = DeviceKey::new(&key).expect("digits and a dash");
        Member { key, position, group: stratum.group, is_absent: stratum.is_absent, weight }
    }
}

/// Bounds the memory of a simulation.
const POOL_DEVICES_MAX: u64 = 2_000_000;

/// How many of the stage's devices must be known for its roster to be what it would be in the whole fleet.
fn pool_size(stage: &Stage, slots: u64) -> u64 {
    let needed = match stage.exposure {
        // A paced stage admits at most a sixth of the known devices first.
        Exposure::Proven(proven) => 6 * u64::from(proven.first),
        Exposure::Percent { share, basis: Basis::Roster } if share > Ppm::NOBODY && share < Ppm::EVERYBODY => {
            (tidegate_controller::limits::ROSTER_KEYS_MAX as u64 * 1_000_000 / u64::from(share.get())).min(POOL_DEVICES_MAX)
        }
        Exposure::Count(count) => u64::from(count),
        Exposure::All | Exposure::Percent { .. } | Exposure::Tags(_) | Exposure::Ramp(_) => 0,
    };
    needed.max(slots + (2 * slots).clamp(SPARE_DEVICES.0, SPARE_DEVICES.1))
}

/// The sample for the first of `stages`: enough for its gate's absolute limits, in each domain.
fn sample_size(stages: &[Stage]) -> u64 {
    // A later roster takes the lowest positions, which are within this share. One that continues this roster takes no share.
    if !pacing::is_paced(&stages[0]) && stages[1..].iter().any(|later| later.exposure.needs_roster()) {
        return SAMPLE.1;
    }
    let for_gate = stages[0].gate.as_ref().map_or(0, |gate| {
        let for_test =
            gate.sequential_test.map_or(0, |test| 50_000_000 / test.stop.get().saturating_sub(test.tolerate.get()).max(1));
        (3 * u64::from(gate.min_sample)).max(1_000 * u64::from(gate.max_failures.unwrap_or(0))).max(u64::from(for_test))
    });
    let domains = stages[0].domains.as_ref().map_or(1, |domains| domains.values.len() as u64);
    (for_gate.max(SAMPLE.0) * domains).min(SAMPLE.1)
}
