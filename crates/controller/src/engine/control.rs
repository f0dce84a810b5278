//! Compares the crashes and the lost contact of updated devices with those of a control group.
//!
//! For crashes, all shares are of one window. The control group consists of the devices that are not updated yet, and of the updated
//! ones just before their update. For lost contact, it is a sample of the devices that are not updating. So it exists at every point
//! of a rollout.

use std::collections::BTreeMap;
use tidegate_fleet::crashes::evidence;

use crate::limits::{ANECDOTAL_CRASHES_MAX, CANARY_GROUPS, FALSE_ALARMS, LOST_PROVEN_MIN, OUTAGE_REPEATS_PART};

/// The affected devices that count as failures.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Counted {
    /// The control group has none.
    #[default]
    All,
    /// Those of the last window. Older ones would add up to any limit in time.
    Recent,
    /// Recent crashes that repeat, on devices whose own history does not excuse them. The control group shows no usual rate.
    Unexcused,
    /// The control group explains them.
    None,
}

/// Devices, and how many of them crashed or are silent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Share {
    pub(crate) devices: u64,
    pub(crate) affected: u64,
}

/// The updated devices of a slice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Updated {
    pub(crate) before: Share,
    pub(crate) now: Share,
    /// Of the affected ones, those that have crashed only once.
    pub(crate) once: u64,
    /// The affected devices of the slice that are not updated.
    pub(crate) not_updated: u64,
}

/// One signal of a rollout's devices and of their control group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Comparison {
    pub(crate) not_updated: Share,
    pub(crate) updated: Updated,
    pub(crate) slices: BTreeMap<String, Updated>,
    /// The affected devices of the control group that had crashed before too.
    pub(crate) repeats: u64,
    /// Whether too few devices are left on earlier releases to show an outage of one slice. Single crashes then fail no slice.
    pub(crate) lacks_control: bool,
}

/// What the devices that lose contact after an update are measured against.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ContactBaseline {
    /// The sampled devices that are not updated, and those of them that are gone for long.
    pub(crate) gone: Share,
    /// The same devices, and those of them that are overdue.
    pub(crate) overdue: Share,
    /// Healthy devices that are newer than any lost one can be. They must not outvote those.
    pub(crate) just_updated: u64,
    /// The sampled proven devices, and those of them that are overdue.
    pub(crate) proven: Share,
    /// Whether clearly more proven devices are overdue than devices that are not updated.
    pub(crate) loses_proven: bool,
}

/// The updated devices and their control group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Arms {
    pub(crate) updated: Share,
    pub(crate) control: Share,
}

/// The sampled devices that are overdue, proven or not updated: overall, and in each slice.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Overdue {
    slices: BTreeMap<Option<String>, Arms>,
    /// The proven devices that got the release first, in ever smaller groups.
    pub(crate) canaries: [Share; CANARY_GROUPS],
}

impl Arms {
    pub(crate) fn add(&mut self, is_updated: bool, devices: u64, is_affected: bool) {
        if is_updated { &mut self.updated } else { &mut self.control }.add(devices, is_affected);
    }

    fn updated_share(self) -> f64 {
        self.updated.devices as f64 / (self.updated.devices + self.control.devices).max(1) as f64
    }

    /// The [`evidence`] of all affected devices.
    pub(crate) fn evidence(self) -> f64 {
        let of = |arm: Share, is_updated| arm.affected as f64 * evidence(self.updated_share(), is_updated);
        of(self.updated, true) + of(self.control, false)
    }

    /// Whether the updated devices are affected at more than twice the control group's rate, and chance does not explain the difference
    /// (a likelihood-ratio test). Unlike [`Self::evidence`], this stays sharp if many devices of the control group are affected too.
    pub(crate) fn is_worse(self, tolerated: f64, false_alarms: f64) -> bool {
        let Self { updated, control } = self;
        let pooled = Share { devices: updated.devices + control.devices, affected: updated.affected + control.affected }.rate();
        updated.affected >= LOST_PROVEN_MIN
            && updated.rate() > tolerated.max(at_twice_the_rate(control.rate()))
            && updated.surprise(pooled) + control.surprise(pooled) >= -libm::log(false_alarms)
    }
}

fn at_twice_the_rate(share: f64) -> f64 {
    1.0 - (1.0 - share).powi(2)
}

impl Overdue {
    pub(crate) fn arms(&mut self, slice: Option<&str>) -> &mut Arms {
        self.slices.entry(slice.map(str::to_owned)).or_default()
    }

    /// The devices that are not updated.
    pub(crate) fn control(&self) -> Share {
        self.slices.get(&None).map(|all| all.control).unwrap_or_default()
    }

    /// Of the slices in which the proven devices do clearly worse, the one with the highest share. No name stands for all devices.
    /// The slice that has `held` the rollout counts while most of them are overdue: a later outage cannot explain their loss.
    pub(crate) fn worst(&self, tolerated: f64, held: Option<Option<&str>>) -> Option<(Option<&str>, Arms)> {
        let all = self.slices.get(&None).copied().unwrap_or_default();
        let overall = self.canaries.map(|updated| Arms { updated, ..all }).into_iter().chain([all]);
        let overall = overall.map(|arms| (None, arms, CANARY_GROUPS + 1));
        let slices = self.slices.iter().filter_map(|(name, arms)| Some((Some(name.as_deref()?), *arms, self.slices.len())));
        let worse = slices.chain(overall).filter(|(slice, arms, tests)| {
            arms.is_worse(tolerated, FALSE_ALARMS / *tests as f64) || held == Some(*slice) && arms.updated.is_most()
        });
        let worst = worse.max_by_key(|(_, Arms { updated, .. }, _)| (10 * updated.affected / updated.devices, updated.affected));
        worst.map(|(slice, arms, _)| (slice, arms))
    }
}

impl Share {
    pub(crate) fn add(&mut self, devices: u64, is_affected: bool) {
        self.devices += devices;
        self.affected += devices * u64::from(is_affected);
    }

    /// Whether this control group is affected too, and at least half as often as `own`.
    pub(crate) fn explains(self, own: Self) -> bool {
        self.affected > 0 && own.rate() <= self.doubled()
    }

    /// Whether at least half are affected.
    pub(crate) const fn is_most(self) -> bool {
        self.affected > 0 && 2 * self.affected >= self.devices
    }

    /// A lower estimate of the true share.
    pub(crate) fn at_least(self) -> f64 {
        let affected = self.affected as f64;
        (affected - affected.sqrt()) / self.devices.max(1) as f64
    }

    /// The share at twice the rate, from an upper estimate of the true one.
    fn doubled(self) -> f64 {
        let affected = self.affected as f64;
        at_twice_the_rate(((affected + 2.0 * affected.sqrt()) / self.devices.max(1) as f64).min(1.0))
    }

    pub(super) fn rate(self) -> f64 {
        self.affected as f64 / self.devices.max(1) as f64
    }

    /// The log-likelihood ratio between its own rate and `expected`.
    fn surprise(self, expected: f64) -> f64 {
        let term = |devices: u64, share: f64| match devices {
            0 => 0.0,
            _ => devices as f64 * libm::log(devices as f64 / self.devices as f64 / share),
        };
        term(self.affected, expected) + term(self.devices - self.affected, 1.0 - expected)
    }

    /// Whether at a true share of `expected`, this many or more would be affected with a probability below `false_alarms` (Chernoff's bound).
    fn exceeds(self, expected: f64, false_alarms: f64) -> bool {
        self.rate() > expected && self.surprise(expected) >= -libm::log(false_alarms)
    }
}

impl Comparison {
    pub(crate) fn slice(&mut self, name: &str) -> &mut Updated {
        self.slices.entry(name.to_owned()).or_default()
    }

    pub(crate) fn control(&self) -> Share {
        let (others, own) = (self.not_updated, self.updated.before);
        Share { devices: others.devices + own.devices, affected: others.affected + own.affected }
    }

    /// The devices of a slice that are not updated. Devices are admitted in random order, so their number follows from the updated ones.
    fn not_updated_in(&self, slice: &Updated) -> Share {
        let devices = slice.now.devices * self.not_updated.devices / self.updated.now.devices.max(1);
        Share { devices: devices.max(slice.not_updated), affected: slice.not_updated }
    }

    /// Whether the control group shows neither a usual rate nor a current outage: it has few affected devices, or one outage before
    /// their update has caused its crashes.
    pub(crate) fn is_anecdotal(&self) -> bool {
        let (control, others, before) = (self.control(), self.not_updated, self.updated.before);
        control.affected <= ANECDOTAL_CRASHES_MAX && !others.is_most()
            || before.is_most() && self.repeats * OUTAGE_REPEATS_PART <= control.affected
    }

    /// `tolerated` is the share of failures that the gate accepts anyway.
    pub(crate) fn counted(&self, tolerated: f64, is_completed: bool) -> Counted {
        let control = self.control();
        // An outage affects the other devices now, and did not affect the updated ones before.
        let usual = control.doubled().max(self.not_updated.doubled());
        let false_alarms = FALSE_ALARMS / (self.slices.len() + 1) as f64;
        let is_worse = |slice: &Updated| {
            let now = Share { affected: slice.now.affected - slice.once * u64::from(self.lacks_control), ..slice.now };
            now.exceeds(usual.max(slice.before.doubled()).max(self.not_updated_in(slice).doubled()), false_alarms)
        };
        if control.affected == 0 && !is_completed {
            Counted::All
        } else if usual <= tolerated || self.updated.now.exceeds(usual, false_alarms) || self.slices.values().any(is_worse) {
            Counted::Recent
        } else {
            Counted::None
        }
    }
}
