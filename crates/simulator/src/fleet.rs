//! The description of a simulated fleet.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{DeviceFacts, Exposure, Policy, Ppm, Span};

use crate::habits::Habits;

/// A fleet and the fault of its release.
#[derive(Clone, Debug)]
pub struct Fleet {
    /// Its active devices.
    pub groups: Vec<Group>,
    /// The interval between a device's update checks.
    pub check_interval: Span,
    /// The shortest and the longest time from an offer to the end of the installation.
    pub install_in: (Span, Span),
    /// The bake period, which scales outages and crash loops.
    pub period: Span,
    /// What devices wait for, and when they do not check.
    pub habits: Habits,
    /// What goes wrong regardless of the release.
    pub conditions: Conditions,
    /// What the release does to the devices that it breaks.
    pub fault: Fault,
}

/// Active devices with the same attributes and tags.
#[derive(Clone, Debug, Default)]
pub struct Group {
    /// Their attributes.
    pub attributes: BTreeMap<String, String>,
    /// Their tags.
    pub tags: BTreeSet<String>,
    /// How many there are.
    pub devices: u64,
    /// The share of them that the release breaks; none: it breaks nobody.
    pub failing: Option<Ppm>,
}

/// What goes wrong regardless of the release. None of it counts as harm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Conditions {
    /// Additional devices that are known but never check, relative to the active ones.
    pub absent: Ppm,
    /// Devices whose first attempt fails.
    pub transient_failures: Ppm,
    /// Devices whose every attempt fails.
    pub permanent_failures: Ppm,
    /// Devices that are switched off during their first download, for up to four bake periods.
    pub switched_off: Ppm,
    /// Devices that are retired during their update, and are never heard of again.
    pub retired: Ppm,
    /// Reports that never arrive.
    pub lost: Ppm,
    /// Reports that arrive twice.
    pub duplicated: Ppm,
    /// Reports and sightings that arrive up to a check interval late, and so out of order.
    pub delayed: Ppm,
    /// Devices whose clock is hours ahead or behind, or restarts in 1970 at each reboot.
    pub wrong_clocks: Ppm,
}

/// What a release does to a device that it breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// How it shows.
    pub symptom: Symptom,
    /// If set, the device reports success, and the symptom appears this much later.
    pub after: Option<Span>,
}

/// How a fault shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symptom {
    /// The device reports that each attempt failed.
    Failure,
    /// The same, but only after three times as long as a success can take. It keeps checking meanwhile.
    SlowFailure,
    /// It is silent after `rebooting`.
    Brick,
    /// It reports success, then crashes repeatedly.
    CrashLoop,
    /// It reports a rollback: at the reboot or, equally often, within a third of a bake period after its success.
    Rollback,
    /// Likewise, but only its next check shows the rollback.
    UnreportedRollback,
}

impl Fleet {
    /// A realistic fleet for `policy`. Devices check every third of the shortest bake or soak, and install within another third.
    /// Without a bake or soak, they check hourly and install in ten minutes.
    #[must_use]
    pub fn realistic(groups: Vec<Group>, policy: &Policy, fault: Fault) -> Self {
        let bakes = policy.stages.iter().filter_map(|stage| Some(stage.gate.as_ref()?.bake));
        let soaks = policy.stages.iter().filter_map(|stage| match stage.exposure {
            Exposure::Proven(proven) => Some(proven.soak),
            _ => None, // No other exposure has a soak.
        });
        let shortest = bakes.chain(soaks).filter(|span| *span > Span::ZERO).min();
        let period = shortest.unwrap_or(Span::from_secs(3 * 60 * 60));
        let part = |parts: u64| Span::from_millis(period.as_millis() / parts);
        let install_in = if shortest.is_some() { (part(6), part(3)) } else { (part(18), part(18)) };
        Self {
            groups,
            check_interval: part(3),
            install_in,
            period,
            habits: Habits::default(),
            conditions: Conditions::realistic(),
            fault,
        }
    }

    /// Number of active devices.
    #[must_use]
    pub fn devices(&self) -> u64 {
        self.groups.iter().map(|group| group.devices).sum()
    }
}

impl Fault {
    pub(crate) fn is_failure(self) -> bool {
        matches!(self.symptom, Symptom::Failure | Symptom::SlowFailure)
    }
}

impl Conditions {
    /// The conditions under which the safety targets are measured.
    #[must_use]
    pub fn realistic() -> Self {
        let per_mille = |share: u32| Ppm::new(share * 1_000).expect("below 100%");
        Self {
            absent: per_mille(500),
            transient_failures: per_mille(50),
            permanent_failures: per_mille(3),
            switched_off: per_mille(50),
            retired: Ppm::NOBODY,
            lost: per_mille(50),
            duplicated: per_mille(50),
            delayed: per_mille(100),
            wrong_clocks: per_mille(100),
        }
    }
}

impl DeviceFacts for Group {
    fn key(&self) -> Option<&str> {
        None
    }

    fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.get(name).map(String::as_str)
    }

    fn has_tag(&self, tag: &str) -> bool {
        self.tags.contains(tag)
    }
}
