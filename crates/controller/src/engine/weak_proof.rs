//! Whether time alone may prove the devices that have no known check interval.
//!
//! It may, because a script can install a release and never check again. But the first canaries of a fleet that has only just
//! connected have no interval either, nor do those of a slice or a waitlist that was offline. If the devices that wait behind them
//! turn out to check regularly, the canaries must check too.

use tidegate_model::Span;

use super::control::{Arms, Share};
use super::{Proof, Standing};
use crate::limits::{FALSE_ALARMS, MEASURING_POLLS, MEASURING_SOAKS_MAX, REGULAR_DEVICES_MIN, SOAK_POLLS_MIN};

/// Whether a device checks regularly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Habit {
    Regular,
    Irregular,
    /// The nodes may not have had the time to measure its interval.
    Unknown,
    /// The same, because it has just returned to a waitlist.
    Returned,
}

impl Habit {
    /// For how long it may be unknown; `None` if the soak is too short for devices that check as often as they are told to.
    pub(crate) fn measuring_time(poll_interval: Span, soak: Span) -> Option<Span> {
        (soak >= poll_interval.times(SOAK_POLLS_MIN))
            .then(|| poll_interval.times(MEASURING_POLLS).min(soak.times(MEASURING_SOAKS_MAX)))
    }
}

/// The proof of some updated devices, and the habits of similar ones that are sampled and not updated.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Regularity {
    updated: u64,
    checked: u64,
    /// Those with a known interval that still soak.
    awaited: u64,
    missing: u64,
    /// The updated devices without a known interval, and those of them that are overdue.
    unmeasured: Share,
    sampled: u64,
    irregular: u64,
    unknown: u64,
    returned: u64,
}

impl Regularity {
    pub(crate) fn add_updated(&mut self, standing: Standing, devices: u64) {
        match standing {
            Standing::Proven(Proof::Check) => self.checked += devices,
            Standing::Soaking(Proof::Time { is_overdue }) | Standing::Proven(Proof::Time { is_overdue }) => {
                self.unmeasured.add(devices, is_overdue);
            }
            Standing::Soaking(Proof::Check) => self.awaited += devices,
            Standing::Missing => self.missing += devices,
            _ => return, // It does not run the release, or its check is not awaited.
        }
        self.updated += devices;
    }

    pub(crate) fn add_sampled(&mut self, habit: Habit, devices: u64) {
        self.sampled += devices;
        match habit {
            Habit::Regular => {}
            Habit::Irregular => self.irregular += devices,
            Habit::Unknown => self.unknown += devices,
            Habit::Returned => self.returned += devices,
        }
    }

    /// Whether time would prove any device.
    pub(crate) fn has_unmeasured(&self) -> bool {
        self.unmeasured.devices > 0
    }

    /// The sampled devices and the irregular ones: at least, and at most. Devices that keep returning must not delay a fleet for
    /// good in which none checks after an update.
    fn irregular(&self, has_checks: bool) -> [Share; 2] {
        let least = self.irregular + if has_checks { 0 } else { self.returned };
        [least, self.irregular + self.unknown + self.returned].map(|affected| Share { devices: self.sampled, affected })
    }
}

/// What a stage makes of the devices that only time has proven.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WeakProof {
    /// They are proven.
    #[default]
    Accepted,
    /// They earn slots, so that a regular device can try the release, but they do not end a waitlist.
    Provisional,
    /// They still soak, because they are expected to check.
    Doubted,
    /// The overdue ones are missing.
    Refuted,
}

impl WeakProof {
    /// It is in doubt if, overall, on the waitlist or in a slice, no device has checked after its soak, and chance would hardly have
    /// picked so many without an interval. The overall test takes even a small sample at face value, to protect a tiny fleet.
    pub(crate) fn of(all: &Regularity, waitlist: &Regularity, slices: &[Regularity]) -> Self {
        let has_checks = all.checked > 0;
        let is_unlikely = |control: Share, devices: u64| {
            !has_checks && control.devices >= REGULAR_DEVICES_MIN && libm::pow(control.rate(), devices as f64) <= FALSE_ALARMS
        };
        let [least, most] = all.irregular(has_checks);
        let overall = Self::after(is_unlikely(least, all.updated), is_unlikely(most, all.unmeasured.affected + all.missing));
        let of_part = |part: &Regularity| {
            let differs = |control, affected| {
                let updated = Share { devices: part.updated, affected };
                part.checked == 0 && Arms { updated, control }.is_worse(0.0, FALSE_ALARMS / (slices.len() + 1) as f64)
            };
            let [least, most] = part.irregular(has_checks);
            Self::after(differs(least, part.unmeasured.devices), differs(most, part.unmeasured.affected))
        };
        let of_trickle = if has_checks { Self::of_trickle(waitlist) } else { Self::Accepted };
        slices.iter().chain([waitlist]).map(of_part).fold(overall.max(of_trickle), Self::max)
    }

    /// Devices that return to a waitlist one at a time never form a sample. So one of them waits until the nodes have measured it.
    /// If it is regular, it gets the release, and its check decides.
    fn of_trickle(waitlist: &Regularity) -> Self {
        if waitlist.checked > 0 || waitlist.irregular > 0 || !waitlist.has_unmeasured() {
            Self::Accepted
        } else if waitlist.awaited > 0 {
            Self::Doubted
        } else if waitlist.missing > 0 {
            Self::Refuted
        } else if waitlist.sampled > waitlist.returned {
            Self::Provisional
        } else {
            Self::Doubted
        }
    }

    const fn after(is_doubted: bool, is_refuted: bool) -> Self {
        match (is_doubted, is_refuted) {
            (_, true) => Self::Refuted,
            (true, false) => Self::Doubted,
            (false, false) => Self::Accepted,
        }
    }

    /// The standing that counts.
    pub(crate) fn apply(self, standing: Standing) -> Standing {
        match (self, standing) {
            (Self::Refuted, Standing::Proven(Proof::Time { is_overdue: true })) => Standing::Missing,
            (Self::Refuted | Self::Doubted, Standing::Proven(proof @ Proof::Time { .. })) => Standing::Soaking(proof),
            _ => standing, // Time has not proven it, or may.
        }
    }
}
