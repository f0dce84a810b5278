//! Crashes and unplanned restarts of devices that run a release, beside those of their neighbours: devices of the same model and region
//! that run another release of the product.
//!
//! If both sides are equally ill, each bad event comes from a device with the release with the chance w, the share of it among the
//! neighbours. If devices with the release are twice as ill, the chance is 2w/(1+w). So an event of theirs speaks for the second by the
//! factor 2/(1+w), one of the others by 1/(1+w). The expected factor of an event is then w * 2/(1+w) + (1-w) * 1/(1+w) = 1 where both
//! sides are equally ill: as with the test of a gate, the product passes a bound B with a chance of at most 1/B. An outage that hits
//! both sides brings events of both, and cancels out.
//!
//! What speaks for a release does not excuse what happens later, so the sum of the logarithms is never below 0. It begins anew with each
//! event then, and the bound rises with their number.

use imbl::OrdMap;
use tidegate_model::{ProductId, ReleaseId, Timestamp};

use super::seen::SeenFacts;
use super::version_counts::hour;
use crate::event::EventKind;
use crate::limits::{NEIGHBOUR_ATTRIBUTES, NEIGHBOUR_FALSE_ALARMS, TROUBLE_HOURS_MAX};

/// Devices that are alike: their product, and the values of [`NEIGHBOUR_ATTRIBUTES`].
type Kind = (ProductId, [String; 2]);

/// What devices with a release have told of its daily life.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Troubles {
    /// Crashes.
    pub crashes: u64,
    /// Restarts that nobody had asked for.
    pub restarts: u64,
    /// How long devices have run it, in minutes, as far as they say.
    pub run_minutes: u64,
    /// Crashes and restarts of these devices and of their neighbours that were compared.
    pub compared: u64,
    /// Hours since 1970, each with the logarithm of its factors, in millionths.
    pub hours: Vec<(u32, i64)>,
}

/// See the module text.
#[derive(Clone, Debug, Default)]
pub(super) struct Neighbours {
    /// How many devices run each release, of each kind.
    running: OrdMap<Kind, OrdMap<ReleaseId, u64>>,
    troubles: OrdMap<ReleaseId, Troubles>,
}

fn kind_of(product: &ProductId, facts: &SeenFacts) -> Kind {
    let value = |name: &str| facts.attributes.iter().find(|(of, _)| of == name).map(|(_, value)| value.clone());
    (product.clone(), NEIGHBOUR_ATTRIBUTES.map(|name| value(name).unwrap_or_default()))
}

impl Neighbours {
    /// A device runs a release, or no longer does.
    pub(super) fn count(&mut self, product: &ProductId, facts: &SeenFacts, runs: Option<&ReleaseId>, is_there: bool) {
        let Some(runs) = runs else { return };
        let kind = kind_of(product, facts);
        let releases = self.running.entry(kind.clone()).or_default();
        let devices = releases.entry(runs.clone()).or_default();
        *devices = if is_there { *devices + 1 } else { devices.saturating_sub(1) };
        if *devices == 0 {
            releases.remove(runs);
        }
        if releases.is_empty() {
            self.running.remove(&kind);
        }
    }

    /// A device that runs a release says how it fares.
    pub(super) fn note(
        &mut self,
        product: &ProductId,
        facts: &SeenFacts,
        runs: &ReleaseId,
        (kind, run_minutes): (EventKind, u32),
        at: Timestamp,
    ) {
        if kind.is_trouble() || run_minutes > 0 {
            let troubles = self.troubles.entry(runs.clone()).or_default();
            troubles.crashes += u64::from(kind == EventKind::Crashed);
            troubles.restarts += u64::from(kind == EventKind::Restarted);
            troubles.run_minutes += u64::from(run_minutes);
        }
        let Some(releases) = self.running.get(&kind_of(product, facts)).filter(|_| kind.is_trouble()) else { return };
        let neighbours: u64 = releases.values().sum();
        for (release, devices) in releases.iter().filter(|(_, devices)| **devices < neighbours) {
            let share = *devices as f64 / neighbours as f64;
            let factor = if release == runs { 2.0 } else { 1.0 } / (1.0 + share);
            // The same on every machine, whatever its own library rounds.
            let millionths = (libm::log(factor) * 1e6).round() as i64;
            self.troubles.entry(release.clone()).or_default().add(hour(at), millionths);
        }
    }

    /// How devices with a release fare.
    pub(super) fn of(&self, release: &ReleaseId) -> Option<&Troubles> {
        self.troubles.get(release)
    }

    /// The release is gone.
    pub(super) fn forget(&mut self, release: &ReleaseId) {
        self.troubles.remove(release);
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&ReleaseId, &Troubles)> {
        self.troubles.iter()
    }

    pub(super) fn restore(&mut self, release: ReleaseId, troubles: Troubles) {
        self.troubles.insert(release, troubles);
    }
}

impl Troubles {
    fn add(&mut self, hour: u32, millionths: i64) {
        self.compared += 1;
        match self.hours.last_mut() {
            Some((last, sum)) if *last >= hour => *sum += millionths,
            _ => self.hours.push((hour, millionths)),
        }
        if self.hours.len() > TROUBLE_HOURS_MAX {
            self.hours.remove(0);
        }
    }

    /// True if devices with the release are worse off than their neighbours, by what was told after `since`.
    pub(super) fn is_worse(&self, since: Option<Timestamp>) -> bool {
        let begin = since.map_or(0, |since| hour(since) + 1);
        let sums = self.hours.iter().filter(|(hour, _)| *hour >= begin);
        let bound = (self.compared.max(1) as f64 / NEIGHBOUR_FALSE_ALARMS).ln();
        let highest = sums.fold((0, 0), |(sum, highest): (i64, i64), (_, millionths)| {
            let sum = (sum + millionths).max(0);
            (sum, highest.max(sum))
        });
        highest.1 as f64 >= bound * 1e6
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::Salt;

    use super::*;

    fn at(hours: u64) -> Timestamp {
        Timestamp::from_secs(i64::try_from(hours).unwrap() * 3_600)
    }

    /// Plays a fleet of 1,000 devices of which 100 run the new release, with one bad event each hour; the new ones are `times` as ill.
    /// Returns after how many events the new release was found to be worse, if it was.
    fn play(seed: u32, times: f64) -> Option<u64> {
        let (product, old, new) = (ProductId::new("os").unwrap(), ReleaseId::new("r1").unwrap(), ReleaseId::new("r2").unwrap());
        let facts = SeenFacts::default();
        let mut neighbours = Neighbours::default();
        (0..900).for_each(|_| neighbours.count(&product, &facts, Some(&old), true));
        (0..100).for_each(|_| neighbours.count(&product, &facts, Some(&new), true));
        let salt = Salt(u128::from(seed).to_be_bytes());
        let chance = 100.0 * times / (100.0 * times + 900.0);
        (0..700).find(|number| {
            let drawn = f64::from(salt.position(&number.to_string()).group(1_000_000)) / 1e6;
            let runs = if drawn < chance { &new } else { &old };
            neighbours.note(&product, &facts, runs, (EventKind::Crashed, 0), at(*number));
            neighbours.of(&new).unwrap().is_worse(None)
        })
    }

    #[test]
    fn equally_ill_devices_stop_nothing_and_worse_ones_are_found() {
        let found = |times| (0..200).filter_map(|seed| play(seed, times)).collect::<Vec<u64>>();
        let alarms = found(1.0).len();
        assert!(alarms <= 4, "{alarms} of 200 equally ill releases were stopped");
        let worse = found(5.0);
        assert!(worse.len() >= 198, "{} of 200 releases that crash five times as often were stopped", worse.len());
        let mean = worse.iter().sum::<u64>() / worse.len() as u64;
        assert!(mean < 100, "after {mean} crashes on average");
    }

    #[test]
    fn what_was_acknowledged_counts_no_longer() {
        let mut troubles = Troubles::default();
        troubles.add(10, 9_000_000);
        assert!(troubles.is_worse(None) && !troubles.is_worse(Some(at(10))));
        troubles.add(12, 9_000_000);
        assert!(troubles.is_worse(Some(at(10))));
    }
}
