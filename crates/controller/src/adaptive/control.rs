//! Whether crashes or silent devices count against a release, given how common they are in the fleet anyway.
//!
//! For crashes, all shares are of one window. The control group consists of the devices that are not updated yet, and of the updated
//! ones just before their update. For silence, it is a sample of the devices that are not updating. So it exists at every point of a
//! rollout.

use std::collections::BTreeMap;

use crate::limits::FALSE_ALARMS;

/// The affected devices that count as failures.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Counted {
    /// The control group has none.
    #[default]
    All,
    /// Those of the last window. Older ones would add up to any limit in time.
    Recent,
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
}

/// One signal of a rollout's devices and of their control group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Comparison {
    pub(crate) not_updated: Share,
    pub(crate) updated: Updated,
    pub(crate) slices: BTreeMap<String, Updated>,
}

/// What the devices that lose contact after an update are measured against.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ContactBaseline {
    /// The sampled devices that are not updated, and those of them that are gone for long.
    pub(crate) gone: Share,
    /// Healthy devices that are newer than any lost one can be. They must not outvote those.
    pub(crate) just_updated: u64,
}

impl Share {
    pub(crate) fn add(&mut self, devices: u64, is_affected: bool) {
        self.devices += devices;
        self.affected += devices * u64::from(is_affected);
    }

    /// A lower estimate of the true share.
    pub(crate) fn at_least(self) -> f64 {
        let affected = self.affected as f64;
        (affected - affected.sqrt()) / self.devices.max(1) as f64
    }

    /// The share at twice the rate, from an upper estimate of the true one.
    fn doubled(self) -> f64 {
        let affected = self.affected as f64;
        let upper = ((affected + 2.0 * affected.sqrt()) / self.devices.max(1) as f64).min(1.0);
        1.0 - (1.0 - upper).powi(2)
    }

    /// Whether at a true share of `expected`, this many or more would be affected with a probability below `false_alarms` (Chernoff's bound).
    fn exceeds(self, expected: f64, false_alarms: f64) -> bool {
        let share = self.affected as f64 / self.devices.max(1) as f64;
        let term = |own: f64, other: f64| if own > 0.0 { own * libm::log(own / other) } else { 0.0 };
        let divergence = term(share, expected) + term(1.0 - share, 1.0 - expected);
        share > expected && self.devices as f64 * divergence >= -libm::log(false_alarms)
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

    /// `tolerated` is the share of failures that the gate accepts anyway.
    pub(crate) fn counted(&self, tolerated: f64, is_completed: bool) -> Counted {
        let control = self.control();
        // An outage affects the other devices now, and did not affect the updated ones before.
        let usual = control.doubled().max(self.not_updated.doubled());
        let false_alarms = FALSE_ALARMS / (self.slices.len() + 1) as f64;
        let is_worse = |slice: &Updated| slice.now.exceeds(usual.max(slice.before.doubled()), false_alarms);
        if control.affected == 0 && !is_completed {
            Counted::All
        } else if usual <= tolerated || self.updated.now.exceeds(usual, false_alarms) || self.slices.values().any(is_worse) {
            Counted::Recent
        } else {
            Counted::None
        }
    }
}
