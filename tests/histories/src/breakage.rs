//! The property of a gate that stays on: a release that has broken most of its devices is offered to no further one.

use std::collections::{BTreeMap, BTreeSet};

use crate::device::{Device, Offer, Response};
use crate::history::{Quality, Ring, Tick};
use crate::journal::Journal;
use crate::oracle::{FIRST, PER_PROVEN, Property, Status, Verdict};

/// So many broken devices leave no doubt.
const BROKEN_MIN: usize = 10;
/// The gate has this long to notice them, counted from the last disturbance.
pub const NOTICE_TICKS: Tick = 10;

#[derive(Clone, Default)]
pub struct Breakage {
    releases: BTreeMap<String, Installations>,
}

#[derive(Clone, Default)]
struct Installations {
    tried: BTreeSet<usize>,
    /// When each device first broke, and what it was like before.
    broken: BTreeMap<usize, (Tick, Device)>,
    /// Whether any broke without reporting it.
    has_silent: bool,
}

impl Breakage {
    /// A later release may be the cause of whatever happens to the device from now on.
    pub fn note_offer(&mut self, device: &Device, offer: &Offer) {
        for (_, other) in self.releases.iter_mut().filter(|(id, _)| offer.release.as_ref() != Some(id)) {
            other.broken.remove(&device.index);
        }
    }

    pub fn note_installation(&mut self, device: &Device, offer: &Offer, quality: Quality, now: Tick) {
        let Some(release) = offer.release.clone().filter(|_| !offer.is_revert) else { return };
        let installations = self.releases.entry(release).or_default();
        installations.tried.insert(device.index);
        if quality.breaks_visibly(device.index) {
            installations.has_silent |= !matches!(quality, Quality::RollsBack | Quality::BreaksService);
            installations.broken.entry(device.index).or_insert_with(|| (now, device.clone()));
        }
    }

    /// The releases that have broken most of their devices. Only the built-in policy has a gate that stays on.
    pub fn suspects(&self, journal: &Journal, now: Tick) -> Vec<Suspect> {
        let is_evident = |(at, device): &&(Tick, Device)| at + NOTICE_TICKS <= now && journal.ring_of(device) != Ring::Racks;
        let suspect = |(release, installations): (&String, &Installations)| {
            let mut evident = installations.broken.values().filter(is_evident);
            let newcomer = Device { key: "newcomer".to_owned(), ..evident.next()?.1.clone() };
            let (broken, tried) = (1 + evident.count(), installations.tried.len());
            (broken >= BROKEN_MIN && 2 * broken > tried).then(|| Suspect {
                release: release.clone(),
                newcomer,
                broken,
                tried,
                has_silent: installations.has_silent,
            })
        };
        self.releases.iter().filter_map(suspect).collect()
    }
}

pub struct Suspect {
    pub release: String,
    /// A new device that is like one of the broken ones.
    pub newcomer: Device,
    broken: usize,
    tried: usize,
    has_silent: bool,
}

impl Suspect {
    /// The silent devices of a waitlist only hold a release, because their harm is within its pace.
    pub fn judge(&self, response: &Response, status: &Status) -> Verdict {
        let Self { release, broken, tried, .. } = self;
        let is_offered = response.offer().is_some_and(|offer| offer.release.as_ref() == Some(release) && !offer.is_revert);
        let is_paced =
            self.has_silent && status.text.contains("WAITLIST") && *broken < BROKEN_MIN + FIRST + PER_PROVEN * (tried - broken);
        Property::LateFailures.require(!is_offered || is_paced, || {
            format!("{release} has broken {broken} of {tried} devices, a new one gets it, and its status is: {}", status.text)
        })
    }
}
