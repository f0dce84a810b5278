//! The property of `max_unavailable`: few devices update at a time, and every other one gets its turn.

use std::collections::{BTreeMap, BTreeSet};

use crate::device::{Device, Life, Response};
use crate::history::{MAX_UNAVAILABLE, Tick};
use crate::journal::Journal;
use crate::oracle::{Property, Verdict};

#[derive(Clone, Default)]
pub struct Capacity {
    /// The releases with a limit, and when each was deployed or first rolled back.
    limits: BTreeMap<String, Tick>,
    rolled_back: BTreeSet<String>,
    /// When each device was last offered an update.
    offered_at: BTreeMap<usize, Tick>,
    /// The devices that were queued at the last tick, with their cohort.
    queued: BTreeMap<usize, String>,
}

impl Capacity {
    pub fn note_limit(&mut self, release: &str, now: Tick) {
        self.limits.insert(release.to_owned(), now);
    }

    pub fn note_rollback(&mut self, release: &str, now: Tick) {
        if self.rolled_back.insert(release.to_owned()) {
            self.limits.entry(release.to_owned()).and_modify(|at| *at = now);
        }
    }

    /// Judges the responses of one tick. A broken device needs no slot, and is never queued.
    pub fn judge_tick(&mut self, journal: &Journal, responses: &[(&Device, &Response)], now: Tick) -> Verdict {
        let mut updating: BTreeMap<String, usize> = BTreeMap::new();
        self.queued.clear();
        for (device, response) in responses {
            if let Response::Queued(cohort) = response {
                Property::Capacity.require(device.unhealthy.is_none(), || format!("the broken {} is queued", device.key))?;
                self.queued.insert(device.index, cohort.clone());
            }
            let Some(release) = response.offer().and_then(|offer| offer.release.as_ref()) else { continue };
            self.offered_at.insert(device.index, now);
            if let Some(release) = journal.release(release).filter(|_| device.unhealthy.is_none()) {
                *updating.entry(release.cohort.clone()).or_default() += 1;
            }
        }
        updating.into_iter().try_for_each(|(cohort, devices)| {
            let holds = devices <= MAX_UNAVAILABLE || self.limited_since(journal, &cohort).is_none();
            Property::Capacity.require(holds, || format!("{devices} devices of {cohort} update at once"))
        })
    }

    /// Whether any device is queued behind devices that went down since the last deployment or rollback.
    pub fn is_stuck(&self, journal: &Journal, fleet: &[Device]) -> bool {
        self.queued.values().any(|cohort| {
            let since = self.limited_since(journal, cohort).filter(|_| !journal.is_restored);
            let is_down = |device: &&Device| device.life == Life::Bricked || device.unhealthy.is_some();
            let is_recent = |device: &&Device| self.offered_at.get(&device.index).copied() >= since;
            fleet.iter().filter(is_down).filter(is_recent).count() >= MAX_UNAVAILABLE
        })
    }

    /// Requires that the queue has emptied.
    pub fn judge_queue(&self) -> Verdict {
        Property::Capacity.require(self.queued.is_empty(), || format!("devices {:?} never get a slot", self.queued.keys()))
    }

    fn limited_since(&self, journal: &Journal, cohort: &str) -> Option<Tick> {
        self.limits.get(&journal.releases.iter().rfind(|release| release.cohort == cohort)?.id).copied()
    }
}
