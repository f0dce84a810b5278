//! Compares how often devices go silent after an offer with a control group: same model and region, but no offer.
//!
//! The test is that of `health::crashes`, with w the share of the group that was offered the release. Nights, holidays and
//! outages silence both sides and cancel out.

use std::collections::BTreeMap;

use tidegate_model::{Catalog, Exposure, Product, Release, Span, Stage, Timestamp};

use crate::fleet::Known;
use crate::health::{Health, Seen};
use crate::limits::{COMPARISON_ATTRIBUTES, COMPARISON_FALSE_ALARMS, SILENT_AFTER_MAX};
use crate::rollout_view::RolloutView;

/// After how long a device of a product counts as silent.
pub(crate) fn silent_after(product: &Product) -> Span {
    product.active_window.min(SILENT_AFTER_MAX)
}

/// The silence test for one release.
pub(crate) struct Silence<'a> {
    release: &'a Release,
    after: Span,
}

/// A comparison group.
#[derive(Clone, Copy, Default)]
struct Group {
    /// All, and those that were offered the release.
    devices: [u64; 2],
    /// Of these, silent ones.
    silent: [u64; 2],
}

impl Group {
    /// The group's log-likelihood ratio.
    fn weight(self) -> f64 {
        let [all, offered] = self.devices;
        if offered == all {
            return 0.0;
        }
        let share = offered as f64 / all as f64;
        let [silent, silent_offered] = self.silent.map(|count| count as f64);
        silent_offered * libm::log(2.0) - silent * libm::log(1.0 + share)
    }
}

impl<'a> Silence<'a> {
    /// `None` without a sequential test, or if admission was not random: testers or a fault domain may go offline together.
    pub(crate) fn of(catalog: &Catalog, view: &'a RolloutView<'_>) -> Option<Self> {
        let is_tested = view.stage()?.gate.as_ref()?.sequential_test.is_some();
        let is_randomized = |stage: &Stage| {
            stage.selector.is_everybody() && stage.domains.is_none() && !matches!(stage.exposure, Exposure::Tags(_))
        };
        let reached = usize::try_from(view.rollout().stage_index).ok()?.saturating_add(1);
        let is_comparable = view.policy.stages.iter().take(reached).all(is_randomized);
        let product = &catalog.products().get(&view.release().product)?.body;
        (is_tested && is_comparable).then(|| Self { release: view.release(), after: silent_after(product) })
    }

    fn was_offered(&self, seen: &Seen) -> bool {
        [&seen.offered, &seen.runs].into_iter().any(|release| release.as_ref() == Some(&self.release.id))
    }

    /// True if the device was seen during the rollout and did not go silent before the last acknowledgement.
    fn counts(&self, seen: &Seen) -> bool {
        let was_seen = self.release.rollout.activated_at.is_some_and(|activated| seen.at >= activated);
        was_seen && self.release.rollout.acknowledged_at.is_none_or(|acknowledged| self.silent_at(seen) > acknowledged)
    }

    fn silent_at(&self, seen: &Seen) -> Timestamp {
        seen.at.plus(self.after)
    }

    /// True if clearly more devices fell silent with the release than without it.
    pub(crate) fn is_worse(&self, devices: &[Known<'_>], now: Timestamp) -> bool {
        let counting = || devices.iter().filter_map(|known| Some((known, known.seen.filter(|seen| self.counts(seen))?)));
        // Fast path: most releases have no silent device.
        if !counting().any(|(_, seen)| self.silent_at(seen) <= now && self.was_offered(seen)) {
            return false;
        }
        let mut groups: BTreeMap<[Option<&str>; 2], Group> = BTreeMap::new();
        for (known, seen) in counting() {
            let group = groups.entry(COMPARISON_ATTRIBUTES.map(|name| known.resolved_attribute(name))).or_default();
            let (is_silent, was_offered) = (u64::from(self.silent_at(seen) <= now), u64::from(self.was_offered(seen)));
            for (counted, is_one) in [(&mut group.devices, 1), (&mut group.silent, is_silent)] {
                counted[0] += is_one;
                counted[1] += is_one * was_offered;
            }
        }
        groups.into_values().map(Group::weight).sum::<f64>() >= -libm::log(COMPARISON_FALSE_ALARMS)
    }

    /// When the next device that was offered the release becomes silent, barring new contact.
    pub(crate) fn next_at(&self, health: &Health, now: Timestamp) -> Option<Timestamp> {
        let seen = health.seen(&self.release.product).into_iter().flat_map(|devices| devices.values());
        let counting = seen.filter(|seen| self.was_offered(seen) && self.counts(seen));
        counting.map(|seen| self.silent_at(seen)).filter(|at| *at > now).min()
    }
}

#[cfg(test)]
mod tests {
    use tidegate_model::Salt;

    use super::*;

    /// Simulates 1,000 devices for ten days. Each goes silent with probability 1/500 per hour; the 100 with an offer `times` as
    /// often. Returns the hour of detection.
    fn play(seed: u64, times: f64) -> Option<u64> {
        let salt = Salt(u128::from(seed).to_be_bytes());
        let mut kind = Group { devices: [1_000, 100], silent: [0, 0] };
        let mut is_silent = vec![false; 1_000];
        (0..240).find(|hour| {
            for (number, is_silent) in is_silent.iter_mut().enumerate().filter(|(_, is_silent)| !**is_silent) {
                let (was_offered, drawn) = (number < 100, salt.position(&format!("{hour}/{number}")).group(1_000_000));
                let chance = 2_000.0 * if was_offered { times } else { 1.0 };
                if f64::from(drawn) < chance {
                    *is_silent = true;
                    kind.silent[0] += 1;
                    kind.silent[1] += u64::from(was_offered);
                }
            }
            kind.weight() >= -libm::log(COMPARISON_FALSE_ALARMS)
        })
    }

    #[test]
    fn equal_silence_passes_and_excess_silence_is_detected() {
        let found = |times| (0..200).filter_map(|seed| play(seed, times)).collect::<Vec<u64>>();
        let alarms = found(1.0).len();
        assert!(alarms <= 4, "{alarms} of 200 harmless releases were stopped");
        let worse = found(10.0);
        assert!(worse.len() >= 198, "{} of 200 releases that silence ten times as many devices were stopped", worse.len());
        let mean = worse.iter().sum::<u64>() / worse.len() as u64;
        assert!(mean < 24, "after {mean} hours on average");
    }
}
