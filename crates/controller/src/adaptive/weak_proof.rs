//! Whether time alone may prove the devices that have no known check interval.
//!
//! It may, because a script can install a release and never check again. But the first canaries of a fleet that has only just
//! connected have no interval either. If the other devices turn out to check regularly, these must check too.

use tidegate_model::Span;

use super::Standing;
use super::control::Share;
use crate::limits::{FALSE_ALARMS, MEASURING_POLLS, MEASURING_SOAKS_MAX, REGULAR_DEVICES_MIN, SOAK_POLLS_MIN};

/// Whether a device checks regularly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Habit {
    Regular,
    Irregular,
    /// The nodes may not have had the time to measure its interval.
    Unknown,
}

impl Habit {
    /// For how long it may be unknown; `None` if the soak is too short for devices that check as often as they are told to.
    pub(crate) fn measuring_time(poll_interval: Span, soak: Span) -> Option<Span> {
        (soak >= poll_interval.times(SOAK_POLLS_MIN))
            .then(|| poll_interval.times(MEASURING_POLLS).min(soak.times(MEASURING_SOAKS_MAX)))
    }
}

/// The proof of a stage's devices, and the habits of the others.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WeakProof {
    /// The devices that have reported success, and those of them that have not checked since their soak.
    pub(crate) updated: Share,
    /// The sampled devices that are not updated, and those of them that are irregular.
    pub(crate) irregular: Share,
    /// Whether an updated device would not be overdue yet at the fleet's interval, or habits are unknown.
    pub(crate) is_early: bool,
}

impl WeakProof {
    /// The standing that counts.
    pub(crate) fn apply(self, standing: Standing) -> Standing {
        match standing {
            Standing::Proven { is_weak: true } if self.is_implausible() && self.is_early => Standing::Soaking,
            Standing::Proven { is_weak: true } if self.is_implausible() => Standing::Missing,
            _ => standing,
        }
    }

    /// Whether no device has checked after its soak, and chance would hardly have picked so many that never check regularly.
    fn is_implausible(self) -> bool {
        self.updated.affected == self.updated.devices
            && self.irregular.devices >= REGULAR_DEVICES_MIN
            && libm::pow(self.irregular.rate(), self.updated.affected as f64) <= FALSE_ALARMS
    }
}
