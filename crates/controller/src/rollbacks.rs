//! Halts a rollback when the old version fails on the devices that go back to it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidegate_fleet::Ending;
use tidegate_fleet::FleetState;
use tidegate_fleet::attempt::Attempt;
use tidegate_fleet::index::{Term, min_key};
use tidegate_fleet::known::Loaded;
use tidegate_model::withdrawal::{self, ROLLBACK_FAILED, UNHEALTHY_ATTRIBUTE, Withdrawal};
use tidegate_model::{Catalog, Command, DeviceKey, Evidence, Release, ReleaseId, Span, StepAction, Timestamp, continuous};

use crate::contact::{installing_since, silence_limit};
use crate::grace::Outage;
use crate::limits::{FALSE_ALARMS, ROLLBACK_INSTALL_MIN, ROLLBACK_NAMES_MAX, ROLLBACK_SAMPLE_MAX, STRIKE_RATES};
use crate::rollout_view::RolloutView;
use crate::sequential::Weights;
use crate::update_slots;

/// Watches the rollbacks in progress.
#[derive(Clone, Default)]
pub(crate) struct Rollbacks {
    samples: BTreeMap<ReleaseId, Sample>,
}

/// The devices that have begun to go back, among the first that had the bad release.
#[derive(Clone, Copy)]
struct Sample {
    /// When the rollback began, and the last report if it is halted.
    subject: (Timestamp, Option<Timestamp>),
    valid_until: Timestamp,
    silent: u64,
    /// Silent or not.
    installing: u64,
    succeeded: u64,
    failed: u64,
    /// All that are not silent.
    others: u64,
}

impl Sample {
    fn has_recovered(self) -> bool {
        let bad = self.silent + self.failed;
        bad == 0 && self.others > 0 && self.installing == 0 || weights().pass(bad, self.succeeded)
    }
}

impl Rollbacks {
    /// The halts that are due, and their ends. Silence does not count while the cluster takes no reports, or devices resend them.
    pub(crate) fn due(
        &mut self,
        catalog: &Catalog,
        fleet_state: &FleetState,
        outage: Option<Outage>,
        is_log_full: bool,
        now: Timestamp,
    ) -> Vec<Command> {
        let (mut samples, mut commands) = (std::mem::take(&mut self.samples), Vec::new());
        for stored in catalog.releases().values() {
            let Some(rollback) = InProgress::of(fleet_state, &stored.body) else { continue };
            let resent_at = outage.and_then(|outage| outage.grace(rollback.since)).map(|grace| grace.until);
            let heard_since = (!is_log_full).then(|| resent_at.unwrap_or_default());
            let last = samples.remove(&stored.body.id).filter(|it| it.subject == rollback.subject() && now < it.valid_until);
            let is_needed = (rollback.is_halted || rollback.running() > 0)
                && fleet_state.last_report_at(rollback.target) > Some(rollback.since);
            let sample = heard_since.filter(|_| is_needed).map(|at| last.unwrap_or_else(|| rollback.sample(catalog, at, now)));
            self.samples.extend(sample.map(|sample| (stored.body.id.clone(), sample)));
            let is_stuck = || {
                let has_more = || fleet_state.queued(&stored.body.product, stored.body.cohort.as_str()).is_some();
                heard_since.is_some()
                    && (rollback.is_halted || has_more())
                    && update_slots::is_stuck_going_back(catalog, fleet_state, &stored.body, now)
            };
            let fails =
                || is_stuck() || rollback.is_failing() || sample.is_some_and(|sample| stops(sample.silent, sample.others));
            let (domain, evidence) = (None, Evidence::default());
            let step = if rollback.is_halted {
                let has_recovered = sample.is_some_and(Sample::has_recovered) && !fails();
                has_recovered.then_some(StepAction::Pass { domain, evidence })
            } else {
                fails().then(|| StepAction::Fail { domain, reason: ROLLBACK_FAILED.to_owned(), evidence })
            };
            commands.extend(step.map(|step| RolloutView::of(catalog, stored).command(step)));
        }
        commands
    }

    /// When a new sample may halt or continue a rollback.
    pub(crate) fn next_due(&self, now: Timestamp) -> Option<Timestamp> {
        self.samples.values().map(|sample| sample.valid_until).filter(|at| *at > now).min()
    }
}

/// Whether the device has failed to install `target` since then, other than by a download error, and has not recovered, or has been
/// in a crash loop on it.
pub(crate) fn has_failed_since(fleet_state: &FleetState, target: &ReleaseId, device: &DeviceKey, since: Timestamp) -> bool {
    let Some(attempt) = fleet_state.attempt(target, device) else { return false };
    let last = attempt.outcomes.last().filter(|last| last.ingested.at > since);
    let is_looping = match attempt.crashes[..] {
        [.., one, two] => {
            last.is_some_and(|last| last.ingested.at <= one.at)
                && two.at <= one.at.plus(tidegate_fleet::limits::CRASH_LOOP_GAP_MAX)
        }
        _ => false,
    };
    let failure = last.filter(|last| last.ending.is_failure() && !last.is_download_error);
    is_looping
        || failure.is_some_and(|failure| fell_back_at(fleet_state, target, device).is_none_or(|at| at <= failure.ingested.at))
}

/// When the device fell back to `target` by itself, if that is how it came to run it.
fn fell_back_at(fleet_state: &FleetState, target: &ReleaseId, device: &DeviceKey) -> Option<Timestamp> {
    let seen = fleet_state
        .device(&fleet_state.attempts_at(target)?.product, device)
        .filter(|seen| seen.runs.as_ref() == Some(target))?;
    let left = fleet_state.attempt(seen.history.previous.as_ref()?, device)?;
    left.outcomes.last().filter(|last| last.ending == Ending::RolledBack).map(|last| last.ingested.at)
}

/// Whether devices that may be active still have a release that is rolled back. It reads counters, and a bounded number of devices.
pub(crate) fn has_devices_left(catalog: &Catalog, fleet_state: &FleetState, bad: &Release, now: Timestamp) -> bool {
    let window = || catalog.products().get(&bad.product).map(|product| product.body.active_window).unwrap_or_default();
    let Some(rollback) = InProgress::of(fleet_state, bad).filter(|it| now <= it.since.plus(window())) else { return false };
    let had_it = |device: &DeviceKey| bad.next.is_none() || fleet_state.attempt(&bad.id, device).is_some();
    let has_failed = || rollback.failed_since().take(ROLLBACK_NAMES_MAX).any(|it| rollback.is_stuck(it) && had_it(it));
    let was_involved = |device: &DeviceKey| fleet_state.attempt(&bad.id, device).is_some();
    rollback.running() > 0
        || rollback.may_be_installing(catalog)
        || has_failed()
        || rollback.unhealthy().any(|device| was_involved(&device))
        || runs_origin(catalog, fleet_state, bad)
}

/// Whether devices of a copy's cohort have not checked since that was split off, and so are still recorded with the origin.
fn runs_origin(catalog: &Catalog, fleet_state: &FleetState, copy: &Release) -> bool {
    let origin = copy.id.as_str().rsplit_once('@').and_then(|(id, _)| ReleaseId::new(id).ok());
    let has_devices = |origin: &ReleaseId| fleet_state.current_versions(&copy.product).any(|(runs, _)| runs == Some(origin));
    let cohort = catalog.cohorts().get(&(copy.product.clone(), copy.cohort.clone()));
    let Some((origin, cohort)) = origin.filter(has_devices).zip(cohort) else { return false };
    Loaded::scan(catalog, fleet_state, &copy.product, None).take(ROLLBACK_SAMPLE_MAX).any(|device| {
        let known = device.known();
        known.seen.is_some_and(|seen| seen.runs.as_ref() == Some(&origin))
            && cohort.body.rules.iter().any(|rule| rule.matches(&known))
    })
}

/// A rollback is urgent, so it tolerates as many failures as a gate does strikes.
fn weights() -> Weights {
    Weights::between(STRIKE_RATES.0, STRIKE_RATES.1)
}

fn stops(failed: u64, healthy: u64) -> bool {
    weights().stop(failed, healthy, FALSE_ALARMS)
}

struct InProgress<'a> {
    fleet_state: &'a FleetState,
    bad: &'a Release,
    target: &'a ReleaseId,
    since: Timestamp,
    is_halted: bool,
}

impl<'a> InProgress<'a> {
    fn of(fleet_state: &'a FleetState, bad: &'a Release) -> Option<Self> {
        let Some(Withdrawal::Rollback { since, is_halted }) = Withdrawal::of(&bad.rollout) else { return None };
        Some(Self { fleet_state, bad, target: bad.rollout.revert_to.as_ref()?, since, is_halted })
    }

    /// A halted rollback gets few reports, and each may end the halt.
    fn subject(&self) -> (Timestamp, Option<Timestamp>) {
        let releases = self.bad.next.iter().chain([self.target]).filter(|_| self.is_halted);
        (self.since, releases.filter_map(|id| self.fleet_state.last_report_at(id)).max())
    }

    /// The devices that still run the bad release.
    fn running(&self) -> u64 {
        let versions = self.fleet_state.current_versions(&self.bad.product);
        versions.filter(|(runs, _)| *runs == Some(&self.bad.id)).map(|(_, devices)| devices).sum()
    }

    /// Whether a device is still installing the bad release, or too many have attempted it to rule that out. Once there is a fix, only
    /// the devices that are read count, because the attempt of one that has moved on to the fix stays open.
    fn may_be_installing(&self, catalog: &Catalog) -> bool {
        let Self { fleet_state, bad, .. } = *self;
        let (total, patience) = (fleet_state.total_outcomes(&bad.id), withdrawal::patience(catalog, bad));
        let is_installing = |(key, attempt): (DeviceKey, Arc<Attempt>)| {
            installing_since(&attempt, || Some(fleet_state.device(&bad.product, &key)?.at), patience).is_some()
                && continuous::successors(catalog, bad).all(|fix| fleet_state.attempt(&fix.id, &key).is_none())
        };
        total.running > 0
            && (bad.next.is_none() && total.attempted > ROLLBACK_SAMPLE_MAX as u64
                || fleet_state.attempts(&bad.id).take(ROLLBACK_SAMPLE_MAX).any(is_installing))
    }

    /// A refusal says nothing about the old version.
    fn has_failed(&self, device: &DeviceKey) -> bool {
        self.is_stuck(device) && !self.fleet_state.device(&self.bad.product, device).is_some_and(|seen| seen.history.has_refused)
    }

    /// Whether it has failed or refused. A device that has moved on to a fix no longer counts.
    fn is_stuck(&self, device: &DeviceKey) -> bool {
        let runs = || self.fleet_state.running_release(&self.bad.product, device);
        has_failed_since(self.fleet_state, self.target, device, self.since)
            && (self.bad.next.is_none() || runs().is_none_or(|runs| runs == self.bad.id || runs == *self.target))
    }

    /// The devices on which the target has failed at least once during the rollback, and some on which it has crashed.
    fn failed_since(&self) -> impl Iterator<Item = &'a DeviceKey> {
        let Self { fleet_state, target, since, .. } = *self;
        let failures =
            fleet_state.failed_attempts.range((target.clone(), min_key())..).take_while(move |((of, _), _)| of == target);
        let failed: BTreeSet<_> = failures.filter(|(_, (_, at))| *at > since).map(|((_, device), _)| device).collect();
        let crashing =
            fleet_state.attempts_at(target).into_iter().flat_map(|attempts| &attempts.crashing).take(ROLLBACK_SAMPLE_MAX);
        let crashing: Vec<_> = crashing.filter(|device| !failed.contains(device)).collect();
        failed.into_iter().chain(crashing)
    }

    /// Some of the devices that name the target as unhealthy, however they came to run it.
    fn unhealthy(&self) -> impl Iterator<Item = DeviceKey> + 'a {
        let Self { fleet_state, bad, target, .. } = *self;
        let indexed =
            fleet_state.devices_with(&bad.product, std::iter::once(Term::attribute(UNHEALTHY_ATTRIBUTE, target.as_str())), None);
        // The index lacks a value that many devices have had.
        let crashing = fleet_state.attempts_at(target).into_iter().flat_map(|attempts| &attempts.crashing).cloned();
        indexed.into_iter().flatten().chain(crashing).take(ROLLBACK_SAMPLE_MAX).filter(move |key| {
            fleet_state
                .device(&bad.product, key)
                .is_some_and(|seen| seen.facts.attribute(UNHEALTHY_ATTRIBUTE) == Some(target.as_str()))
        })
    }

    /// Tests the reported failures. Devices without an outcome count as healthy.
    fn is_failing(&self) -> bool {
        let Self { fleet_state, bad, target, .. } = *self;
        let recent: Vec<&DeviceKey> = self.failed_since().collect();
        if recent.is_empty() {
            return false;
        }
        let back = fleet_state.total_outcomes(&bad.id).succeeded.saturating_sub(self.running());
        let offered: u64 =
            fleet_state.offers(&bad.product, target).into_iter().flat_map(|it| it.iter()).map(|(_, devices)| devices).sum();
        let healthy = back + offered + fleet_state.total_outcomes(target).running;
        let had_release = |device: &DeviceKey| {
            fleet_state.attempt(&bad.id, device).is_some()
                || fleet_state.running_release(&bad.product, device).as_ref() == Some(&bad.id)
        };
        let failed = || recent.iter().filter(|it| self.has_failed(it) && had_release(it)).count();
        // The first test reads no device.
        stops(recent.len() as u64, healthy) && stops(failed() as u64, healthy)
    }

    /// Counts the devices that fell silent while they installed the old version. It reads each, so it is repeated rarely.
    fn sample(&self, catalog: &Catalog, heard_since: Timestamp, now: Timestamp) -> Sample {
        let patience = withdrawal::patience(catalog, self.bad).max(ROLLBACK_INSTALL_MIN);
        let valid_until = now.plus(Span::from_millis(patience.as_millis() / 4));
        let mut sample =
            Sample { subject: self.subject(), valid_until, silent: 0, installing: 0, succeeded: 0, failed: 0, others: 0 };
        for (key, of_bad) in self.fleet_state.attempts(&self.bad.id).take(ROLLBACK_SAMPLE_MAX) {
            let Some(attempt) = self.fleet_state.attempt(self.target, &key).filter(|it| it.reported_at > Some(self.since)) else {
                continue;
            };
            let seen = self.fleet_state.device(&self.bad.product, &key);
            let seen =
                seen.filter(|seen| attempt.is_installing() && !attempt.is_deferred && seen.runs.as_ref() == Some(&self.bad.id));
            sample.installing += u64::from(seen.is_some());
            let is_silent = seen.is_some_and(|seen| {
                let limit = silence_limit(patience, &seen, [&*of_bad, &*attempt]);
                seen.at.max(heard_since).max(attempt.reported_at.unwrap_or_default()).plus(limit) < now
            });
            let outcome = attempt.outcomes.last().filter(|last| last.ingested.at > self.since && !last.is_download_error);
            sample.succeeded += u64::from(outcome.is_some_and(|last| !last.ending.is_failure()));
            sample.failed += u64::from(self.has_failed(&key));
            *if is_silent { &mut sample.silent } else { &mut sample.others } += 1;
        }
        sample
    }
}
