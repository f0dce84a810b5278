//! Checks as evidence: a device that checks regularly proves a release by checking after its soak, and is not silent while it checks.
//!
//! Unchanged checks are rarely logged. [`FleetState::awaits_check`] names the few that a gate needs.

use tidegate_eligibility::limits::POLL_INTERVAL_DEFAULT;
use tidegate_fleet::Sighting;
use tidegate_fleet::attempt::Attempt;
use tidegate_fleet::bucket::end_of;
use tidegate_fleet::facts::SeenFacts;
use tidegate_fleet::limits::SIGHTING_LAG;
use tidegate_fleet::tables::Phase;
use tidegate_fleet::{FleetState, Seen, next_logged_wait};
use tidegate_model::{
    Catalog, DeviceKey, ProductId, ReleaseId, Salt, Span, Timestamp, Updater, cadence, continuous, waitlist, withdrawal,
};

use crate::limits::{
    CANARY_GROUPS, CONTACT_CONTROL_DEVICES, CONTACT_CONTROL_PART, CONTROL_OVERDUE_INTERVALS, ROLLBACK_INSTALL_MAX,
    ROLLBACK_INSTALL_MIN, ROLLBACK_SILENCE_INSTALLS,
};
use crate::rollout_view::RolloutView;
use crate::sample::{Sample, sample};

/// What a device's checks say about its attempt at one release.
#[derive(Clone, Copy, Default)]
pub(crate) struct Contact {
    /// Its last logged check.
    pub(crate) last_at: Option<Timestamp>,
    /// For how long it may stay away; `None` unless it checks regularly.
    pub(crate) overdue_after: Option<Span>,
    /// Whether it runs the release, as far as the cluster knows.
    pub(crate) runs_release: bool,
    /// Since when it does, if no check has been logged since.
    pub(crate) unchecked_since: Option<Timestamp>,
    /// Whether it is a hawkBit or Mender device.
    pub(crate) uses_actions: bool,
}

impl Contact {
    pub(crate) fn of(seen: Option<&Seen>, release: &ReleaseId) -> Self {
        let checks = seen.and_then(|seen| seen.checks);
        let running = seen.filter(|seen| seen.runs.as_ref() == Some(release));
        Self {
            last_at: checks.map(|checks| checks.last_at),
            overdue_after: seen.and_then(Seen::overdue_after),
            runs_release: running.is_some(),
            unchecked_since: running.and_then(Seen::unchecked_since),
            uses_actions: matches!(seen.and_then(|seen| seen.report.as_ref()?.updater), Some(Updater::Ddi | Updater::Mender)),
        }
    }
}

/// The devices whose unchanged checks are logged during a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ContactSamples {
    control: Sample,
    canaries: Sample,
}

impl ContactSamples {
    pub(crate) fn is_partial(self) -> bool {
        self.control.parts > 1
    }

    /// `salt` is that of the rollout, if the device runs its release.
    pub(crate) fn contains(self, device: &DeviceKey, salt: Option<Salt>) -> bool {
        self.control.contains(device) || self.seniority(device, salt) > 0
    }

    /// The lowest positions join a roster first, so a fault that takes time shows there first. This is 1 for the sampled ones, and one
    /// more for each first quarter of those, up to [`CANARY_GROUPS`].
    pub(crate) fn seniority(self, device: &DeviceKey, salt: Option<Salt>) -> usize {
        let Some(position) = salt.map(|salt| salt.position(device.as_str()).0) else { return 0 };
        (0..CANARY_GROUPS).take_while(|group| position <= (u64::MAX / u64::from(self.canaries.parts)) >> (2 * group)).count()
    }
}

/// When the log shows that a sampled device has not checked for so many of its usual intervals.
pub(crate) fn absent_at(since: Timestamp, usual: Span, intervals: u64, log_interval: Span) -> Timestamp {
    end_of(since, usual.times(intervals).plus(log_interval).plus(SIGHTING_LAG))
}

/// Whether a device that runs the rollout's release is sampled, and has stopped checking.
pub(crate) fn is_lost(fleet_state: &FleetState, view: &RolloutView<'_>, device: &DeviceKey, seen: &Seen, now: Timestamp) -> bool {
    let release = view.release();
    let Some((log_interval, checks)) = cadence::control_interval(release, &view.policy).zip(seen.checks) else {
        return false;
    };
    let is_overdue = |usual| absent_at(checks.last_at, usual, CONTROL_OVERDUE_INTERVALS, log_interval) <= now;
    // After completion, its checks are logged only for a waitlist.
    view.is_watched()
        && seen.runs.as_ref() == Some(&release.id)
        && checks.cadence.usual().is_some_and(is_overdue)
        && contact_samples(fleet_state, &release.product).contains(device, release.rollout.salt)
}

pub(crate) fn contact_samples(fleet_state: &FleetState, product: &ProductId) -> ContactSamples {
    let (min, max) = CONTACT_CONTROL_DEVICES;
    let control = sample(fleet_state, product, (fleet_state.usage(product).devices / CONTACT_CONTROL_PART).clamp(min, max));
    ContactSamples { control, canaries: sample(fleet_state, product, min) }
}

/// Whether a sighting is worth recording: the device is new, has changed, has begun to check regularly or more often, or
/// was not seen for `interval_ms`, or a gate awaits it.
#[must_use]
pub fn is_informative(fleet_state: &FleetState, catalog: &Catalog, sighting: &Sighting, at: Timestamp, interval_ms: u64) -> bool {
    fleet_state.device(&sighting.product, &sighting.device).is_none_or(|seen| {
        let runs_another = (sighting.runs.is_some() || sighting.names_unreleased()) && sighting.runs != seen.runs;
        // A check that only repeats a report of success can wait.
        let reports = seen.report.as_deref().filter(|_| !seen.is_report_outdated).zip(sighting.report.as_ref());
        let is_offered_another = sighting.offered.is_some() && sighting.offered != seen.offered;
        runs_another
            || is_offered_another
            || reports.is_some_and(|(stored, new)| stored != new)
            || at.since(seen.at).as_millis() >= interval_ms
            || seen.facts != SeenFacts::of(sighting)
            || sighting.timing.is_some_and(|check| {
                let is_regular = seen.checks.is_some_and(|checks| checks.cadence.usual().is_some());
                let becomes_regular = !is_regular && check.interval > Some(Span::ZERO);
                let advised = || {
                    catalog
                        .products()
                        .get(&sighting.product)
                        .and_then(|it| it.body.check_interval())
                        .unwrap_or(POLL_INTERVAL_DEFAULT)
                };
                let is_early = sighting.offered.is_none() && seen.checks.is_some_and(|it| it.is_corrected_by(check.at, advised));
                becomes_regular
                    || is_early
                    || awaits_check_of(fleet_state, catalog, &sighting.device, &seen).is_some_and(|from| from <= check.at)
            })
    })
}

/// The time from which a gate or a rollback needs the device's next check, even if that is unchanged.
#[must_use]
pub fn awaits_check(fleet_state: &FleetState, catalog: &Catalog, product: &ProductId, device: &DeviceKey) -> Option<Timestamp> {
    awaits_check_of(fleet_state, catalog, device, &*fleet_state.device(product, device)?)
}

fn awaits_check_of(fleet_state: &FleetState, catalog: &Catalog, device: &DeviceKey, seen: &Seen) -> Option<Timestamp> {
    let watched = |release: &ReleaseId| {
        let stored = catalog.releases().get(release).filter(|it| waitlist::is_watched(catalog, &it.body));
        stored.map(|stored| RolloutView::of(catalog, stored))
    };
    let last_at = seen.checks.map(|checks| checks.last_at);
    let proof = seen.runs.as_ref().and_then(|release| {
        let soak = watched(release).and_then(|view| cadence::soak(view.release(), &view.policy))?;
        let (since, None) = fleet_state.attempt(release, device)?.lifetime()? else { return None };
        Some(end_of(since, soak)).filter(|soaked_at| last_at < Some(*soaked_at))
    });
    // A continuous gate needs it after completion, which may come during the soak.
    let first = seen.unchecked_since().and_then(|updated_at| {
        let gate = catalog.policies().get(seen.runs.as_ref()?)?.body.stages.last()?.gate.as_ref()?;
        gate.continuous.then(|| updated_at.plus(Span::from_millis(1)))
    });
    let installing = seen.open_attempts.iter().filter(|open| open.phase == Phase::Installing && !open.is_deferred);
    let signs_of_life = installing.filter_map(|open| {
        let stored = catalog.releases().get(&open.release)?;
        if withdrawal::rollback_since(&stored.body.rollout).is_some() {
            let patience = withdrawal::patience(catalog, &stored.body);
            let reported_at = installing_since(&*fleet_state.attempt(&open.release, device)?, || Some(seen.at), patience);
            return Some(last_at.unwrap_or_default().max(reported_at?).plus(ROLLBACK_INSTALL_MIN));
        }
        let deadline = RolloutView::of(catalog, stored).stage()?.gate.as_ref()?.test_deadline()?;
        if !waitlist::is_watched(catalog, &stored.body) {
            let reported_at = open.reported_at.filter(|_| continuous::is_on(catalog, &stored.body))?;
            return Some(next_logged_wait(deadline, reported_at, last_at));
        }
        Some(last_at.max(open.reported_at)?.plus(cadence::log_interval(deadline)))
    });
    let waiting = seen.offered.as_ref().filter(|_| seen.has_pending_offer()).and_then(|release| {
        let deadline = watched(release)?.stage()?.gate.as_ref()?.test_deadline()?;
        Some(next_logged_wait(deadline, seen.offered_at?, last_at))
    });
    let others = [
        awaits_control(fleet_state, catalog, device, seen),
        crate::metrics::sampling::awaits_metrics(fleet_state, catalog, device, seen),
        seen.sign_of_life_from(),
    ];
    let rolled_back = seen.offered.as_ref().and_then(|id| withdrawal::rollback_since(&catalog.releases().get(id)?.body.rollout));
    let confirmation = rolled_back.filter(|since| seen.checked_at() < *since);
    signs_of_life.chain(confirmation).chain(proof).chain(first).chain(waiting).chain(others.into_iter().flatten()).min()
}

/// The time from which a rollout needs the next check of a sampled device.
fn awaits_control(fleet_state: &FleetState, catalog: &Catalog, device: &DeviceKey, seen: &Seen) -> Option<Timestamp> {
    let checks = seen.checks.filter(|checks| checks.cadence.usual().is_some() && !seen.has_pending_offer())?;
    let runs = &catalog.releases().get(seen.runs.as_ref()?)?.body;
    let samples = contact_samples(fleet_state, &runs.product);
    samples.contains(device, runs.rollout.salt).then_some(())?;
    let later = continuous::successors(catalog, runs).take_while(|_| samples.contains(device, None));
    let watched = std::iter::once(runs).chain(later);
    let watched = watched.filter(|release| waitlist::is_watched(catalog, release));
    let intervals = watched.filter_map(|it| cadence::control_interval(it, &catalog.policies().get(&it.id)?.body));
    Some(checks.last_at.plus(intervals.min()?))
}

/// The last report of an installation that may still finish. A device that was seen long after it has given up.
pub(crate) fn installing_since(
    attempt: &Attempt,
    seen_at: impl FnOnce() -> Option<Timestamp>,
    patience: Span,
) -> Option<Timestamp> {
    let at = attempt.reported_at.filter(|_| attempt.is_installing() && !attempt.is_deferred)?;
    (seen_at() < Some(at.plus(ROLLBACK_INSTALL_MAX.max(patience)))).then_some(at)
}

/// For how long a device may be silent while it installs, judging by its check interval and its earlier installations.
pub(crate) fn silence_limit<'a>(patience: Span, seen: &Seen, earlier: impl IntoIterator<Item = &'a Attempt>) -> Span {
    let took = |attempt: &Attempt| Some(attempt.outcomes.first()?.ingested.at.since(attempt.began_at?));
    let installs = earlier.into_iter().filter_map(took).map(|span| span.times(ROLLBACK_SILENCE_INSTALLS));
    installs.chain(seen.overdue_after()).fold(patience.max(ROLLBACK_INSTALL_MIN), Span::max)
}
