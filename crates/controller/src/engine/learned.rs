//! What a gate takes from the fleet: its pace, how often installations usually fail, and its slices.
//!
//! It comes from counters, so it reads no device. Only completed releases count as history: one that was stopped, even for a slice,
//! never enters a baseline.

use std::collections::BTreeMap;

use tidegate_fleet::FleetState;
use tidegate_fleet::index::Name;
use tidegate_fleet::totals::add_totals;
use tidegate_machine::stopped_slices;
use tidegate_model::{Catalog, Outcomes, Product, Release, ReleaseId, RolloutState, Span};

use crate::limits::{
    HISTORY_OUTCOMES_MIN, HISTORY_RELEASES_MAX, INSTALL_PERCENTILE, MODEL_ATTRIBUTE, SLICE_DEVICES_MIN, SLICE_VALUES_MAX,
    SLICED_ATTRIBUTES_MAX, STALL_RATES,
};
use crate::sequential::Weights;

/// The habits of a fleet. The default is a fleet about which nothing is known.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Learned {
    /// The median check interval.
    pub(crate) check_interval: Option<Span>,
    /// The time within which nearly all earlier installations succeeded.
    pub(crate) install: Option<Span>,
    /// The share of earlier installations that failed for good.
    pub(crate) failure_rate: f64,
    /// The share that was never finished, up to the unacceptable one.
    pub(crate) unfinished_rate: f64,
    /// Whether there were enough earlier installations for these shares.
    pub(crate) has_rates: bool,
    /// Whether its devices report that they have begun an update.
    pub(crate) reports_progress: bool,
    /// The attributes by which devices are sliced, besides the model.
    pub(crate) attributes: [Option<Name>; SLICED_ATTRIBUTES_MAX],
}

/// The part of a product's evidence that its rollouts learn from.
pub(crate) struct Habits {
    without_history: Learned,
    /// The completed releases that most devices run, or else the newest, with their outcomes and installation time.
    history: Vec<(ReleaseId, Outcomes, Option<Span>)>,
}

impl Habits {
    pub(crate) fn of(catalog: &Catalog, fleet_state: &FleetState, product: &Product) -> Self {
        let running: BTreeMap<_, _> =
            fleet_state.current_versions(&product.id).filter_map(|(runs, devices)| Some((runs?, devices))).collect();
        let rank = |id| {
            let rollout = &catalog.releases().get(id)?.body.rollout;
            let is_sound = rollout.state == RolloutState::Completed && stopped_slices::of(catalog, id).is_empty();
            is_sound.then(|| (running.get(id), rollout.activated_at, id))
        };
        let mut ranked: Vec<_> = fleet_state.attempted_releases(&product.id).filter_map(rank).collect();
        ranked.sort_unstable_by(|a, b| b.cmp(a));
        let earlier = ranked.into_iter().map(|(.., id)| id).take(HISTORY_RELEASES_MAX);
        let history =
            earlier.map(|id| (id.clone(), fleet_state.total_outcomes(id), install_time(fleet_state, id, INSTALL_PERCENTILE)));
        let measured = fleet_state.check_interval(&product.id);
        let (check_interval, attributes) = (measured.or(product.poll_interval), sliced_attributes(fleet_state, product));
        let reports_progress = fleet_state.attempted_releases(&product.id).any(|id| {
            fleet_state.attempts_at(id).is_some_and(|attempts| attempts.durations.percentile(100) > Some(Span::ZERO))
                || fleet_state.outcomes(id).values().any(|outcomes| outcomes.running > 0)
        });
        Self {
            without_history: Learned { check_interval, reports_progress, attributes, ..Learned::default() },
            history: history.collect(),
        }
    }

    /// What the gate of `release` learns.
    pub(crate) fn learned_by(&self, release: &ReleaseId) -> Learned {
        let others = || self.history.iter().filter(|(id, ..)| id != release);
        let mut total = Outcomes::default();
        others().for_each(|(_, outcomes, _)| add_totals(&mut total, outcomes));
        let share = |part: u64, of: u64| if of < HISTORY_OUTCOMES_MIN { 0.0 } else { part as f64 / of as f64 };
        Learned {
            install: others().filter_map(|(.., install)| *install).max(),
            failure_rate: share(total.failed, total.failed + total.succeeded),
            unfinished_rate: share(total.running, total.attempted).min(STALL_RATES.1),
            has_rates: total.attempted >= HISTORY_OUTCOMES_MIN,
            ..self.without_history
        }
    }
}

impl Learned {
    /// Whether many earlier installations were never finished, as when users decide.
    pub(crate) fn leaves_unfinished(&self) -> bool {
        self.unfinished_rate > STALL_RATES.0
    }

    /// Whether so many of at most `tried` devices have succeeded that the others cannot hide many slow failures.
    pub(crate) fn succeeds_as_usual(&self, succeeded: u64, tried: u64) -> bool {
        let (tolerated, unacceptable) = STALL_RATES;
        let usual = (self.unfinished_rate + self.failure_rate).clamp(tolerated, unacceptable);
        Weights::between(usual, usual + (1.0 - usual) * unacceptable).pass(tried.saturating_sub(succeeded), succeeded)
    }

    /// Whether the nodes have measured a clearly different median check interval since.
    pub(crate) fn is_outdated_by(&self, check_interval: Option<Span>) -> bool {
        check_interval.is_some() && !is_near(self.check_interval, check_interval)
    }

    /// No longer an interval than `before`, while devices hold the release that have missed a deadline which others met. A new
    /// measurement must not end that hold.
    pub(crate) fn keeping_hold(self, before: Option<Self>, fleet_state: &FleetState, release: &Release) -> Self {
        let is_held = release.rollout.is_held_for_silence();
        let before = before.filter(|_| is_held && install_time(fleet_state, &release.id, INSTALL_PERCENTILE).is_some());
        let kept = before.and_then(|before| before.check_interval.min(self.check_interval));
        Self { check_interval: kept.or(self.check_interval), ..self }
    }

    /// `before`, unless this differs clearly. New values make the controller read all devices again.
    pub(crate) fn or_similar(self, before: Option<Self>) -> Self {
        let is_similar = |before: &Self| {
            is_near(self.check_interval, before.check_interval)
                && is_near(self.install, before.install)
                && (self.failure_rate - before.failure_rate).abs() < 0.005
                && (self.unfinished_rate - before.unfinished_rate).abs() < 0.02
                && (self.leaves_unfinished(), self.reports_progress) == (before.leaves_unfinished(), before.reports_progress)
                && (self.has_rates, self.attributes) == (before.has_rates, before.attributes)
        };
        before.filter(is_similar).unwrap_or(self)
    }
}

/// The time within which this percentage of the successful installations of a release have ended.
pub(crate) fn install_time(fleet_state: &FleetState, release: &ReleaseId, percent: u64) -> Option<Span> {
    fleet_state.attempts_at(release)?.durations.percentile(percent)
}

fn is_near(a: Option<Span>, b: Option<Span>) -> bool {
    match a.zip(b) {
        Some((a, b)) => a.max(b).times(2) <= a.min(b).times(3),
        None => a == b,
    }
}

/// The reported attributes that have several values, each shared by many devices. Those that most devices report come first, and
/// then those with the fewest values.
fn sliced_attributes(fleet_state: &FleetState, product: &Product) -> [Option<Name>; SLICED_ATTRIBUTES_MAX] {
    let most = (fleet_state.usage(&product.id).devices / 2).min(tidegate_fleet::limits::INDEX_COMMON_DEVICES.into());
    let excluded = [
        MODEL_ATTRIBUTE,
        "cohort",
        tidegate_fleet::facts::VERSION_ATTRIBUTE,
        tidegate_model::withdrawal::UNHEALTHY_ATTRIBUTE,
        tidegate_model::update_slots::QUEUED_ATTRIBUTE,
    ]
    .map(Name::of);
    let attributes = fleet_state.attribute_names(&product.id);
    let attributes =
        attributes.filter(|(name, values)| (2..=SLICE_VALUES_MAX).contains(&values.len()) && !excluded.contains(name));
    let attributes = attributes.map(|(name, values)| (name, values.len() as u64, values.sum::<u64>()));
    let shared = attributes.filter(|(_, values, devices)| *devices >= values * SLICE_DEVICES_MIN);
    let mut names: Vec<_> = shared.map(|(name, values, devices)| (name, (devices < most, values))).collect();
    names.sort_unstable_by_key(|(name, rank)| (*rank, *name));
    names.truncate(SLICED_ATTRIBUTES_MAX);
    names.sort_unstable();
    std::array::from_fn(|index| names.get(index).map(|(name, _)| *name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fewer_successes_rule_out_slow_failures_if_users_often_never_finish() {
        let needed =
            |unfinished_rate| (0..=100).find(|it| Learned { unfinished_rate, ..Learned::default() }.succeeds_as_usual(*it, 100));
        assert_eq!([0.0, 0.15, 0.9].map(needed), [90, 81, 77].map(Some));
    }
}
