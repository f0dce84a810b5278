//! What the operator has requested and the cluster has acknowledged. This is all that the oracle knows of the configuration.

use std::collections::{BTreeMap, BTreeSet};

use crate::device::{Device, Version};
use crate::history::{Build, Env, Group, Ring, Scope, Tick};

#[derive(Clone, Default)]
pub struct Journal {
    /// In the order of their publication.
    pub releases: Vec<Released>,
    pub freezes: Vec<Freeze>,
    pub pins: Vec<(String, Group)>,
    pub recalled: BTreeSet<Version>,
    /// Versions that were disabled at some time. An environment that was split off meanwhile has no copy of them.
    pub once_disabled: BTreeSet<Version>,
    /// Versions whose gate the operator has skipped.
    pub bypassed: BTreeSet<Version>,
    /// The devices with a record, and the ring that it names.
    pub records: BTreeMap<usize, Option<Ring>>,
    /// A restore pauses all rollouts in progress.
    pub is_restored: bool,
}

#[derive(Clone)]
pub struct Released {
    pub id: String,
    /// As the response names it. An environment can have a cohort of its own.
    pub cohort: String,
    pub ring: Ring,
    pub envs: Vec<Env>,
    pub version: Version,
    pub build: Build,
    pub is_widened: bool,
    /// A newer release was published while it was rolling out, without superseding it.
    pub is_overtaken: bool,
    /// The rollout that was in progress when it was published, and continues behind it.
    pub stacked_on: Option<String>,
    pub is_paused: bool,
    pub is_disabled: bool,
    pub is_undone: bool,
}

#[derive(Clone)]
pub struct Freeze {
    pub id: String,
    pub scope: Scope,
    pub only: Option<Version>,
    pub until: Option<Tick>,
}

impl Journal {
    pub fn release(&self, id: &str) -> Option<&Released> {
        self.releases.iter().find(|release| release.id == id)
    }

    pub fn ring_of(&self, device: &Device) -> Ring {
        self.moved_to(device).unwrap_or(device.ring)
    }

    /// The ring, or the cohort in which a response has placed the device's environment.
    pub fn cohort_of(&self, device: &Device) -> &'static str {
        let is_split = || self.releases.iter().any(|release| release.cohort == device.env.name());
        match self.moved_to(device) {
            None if device.ring == Ring::Stable && is_split() => device.env.name(),
            ring => ring.unwrap_or(device.ring).name(),
        }
    }

    /// Whether the operator meant the release for the device, and the device can run it.
    pub fn is_meant_for(&self, release: &Released, device: &Device) -> bool {
        release.cohort == self.cohort_of(device)
            && release.envs.contains(&device.env)
            && (release.build.has_arm_file || !device.is_arm)
    }

    pub fn is_frozen(&self, device: &Device, version: Version, now: Tick) -> bool {
        self.freezes_on(device, version, now).next().is_some()
    }

    pub fn freezes_on(&self, device: &Device, version: Version, now: Tick) -> impl Iterator<Item = &Freeze> {
        self.freezes.iter().filter(move |freeze| {
            self.covers(freeze, device)
                && freeze.only.is_none_or(|only| only == version)
                && freeze.until.is_none_or(|until| now < until)
        })
    }

    pub fn covers(&self, freeze: &Freeze, device: &Device) -> bool {
        match freeze.scope {
            Scope::Product => true,
            Scope::Cohort(ring) => self.ring_of(device) == ring,
            Scope::Devices(group) => device.is_in(group),
        }
    }

    pub fn is_pinned(&self, device: &Device) -> bool {
        self.pins.iter().any(|(_, group)| device.is_in(*group))
    }

    fn moved_to(&self, device: &Device) -> Option<Ring> {
        self.records.get(&device.index).copied().flatten()
    }
}

impl Released {
    pub fn is_stopped(&self) -> bool {
        self.is_paused || self.is_disabled || self.is_undone
    }
}
