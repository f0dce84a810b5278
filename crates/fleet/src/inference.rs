//! Infers outcomes from checks, for updaters that send no events and for reports that were lost.
//!
//! Sightings reach the evidence later than events, so a check counts only if it was made after the last outcome was ingested.

use std::sync::Arc;

use tidegate_model::{Catalog, DeviceKey, ProductId, ReleaseId, Span, Stage, Timestamp, stage_of, version_of, waitlist};

use crate::attempt::Attempt;
use crate::event::{Event, EventKind, Sighting};
use crate::facts::VERSION_ATTRIBUTE;
use crate::limits::{CHECK_MARGINS_PER_BAKE, OFFER_CLOCK_SKEW, PERIOD_DEFAULT, SIGHTING_DELAY_MAX, STEPS_BACK_MAX};
use crate::{Attribution, FleetState, Report, Seen};

/// A check that is about to be recorded.
struct Check<'a> {
    catalog: &'a Catalog,
    sighting: &'a Sighting,
    checked_at: Option<Timestamp>,
    at: Timestamp,
}

impl FleetState {
    /// Compares a check with the device's reports, and returns the event that it implies. Its id and message are stored in the event
    /// log. If the check may predate a success, `sighting.runs` is cleared, so that it does not overwrite newer knowledge. It stays if
    /// it names the release that the device has updated from, and [`Self::record_sighting`] then uses it only as that.
    ///
    /// `checked_at` is the time of the check. It is `None` if that is unknown, or the check did not name the installed software.
    #[must_use]
    pub fn reconcile(
        &self,
        catalog: &Catalog,
        sighting: &mut Sighting,
        checked_at: Option<Timestamp>,
        at: Timestamp,
    ) -> Option<Event> {
        let names_software = sighting.runs.is_some() || sighting.names_unreleased();
        let seen = names_software.then(|| self.device(&sighting.product, &sighting.device)).flatten();
        if let Some(seen) = seen.as_ref().filter(|seen| self.predates_installation(seen, sighting, checked_at)) {
            if self.attempt_to_correct(seen, sighting).is_none() {
                sighting.forget_software();
            }
            return None;
        }
        // Once a check has named the installed release, the device has restarted into it, and a later check is the truth.
        let has_restarted = seen.as_ref().is_some_and(|seen| {
            seen.report.as_deref().and_then(Report::name).is_some()
                && !seen.is_report_outdated
                && checked_at > Some(seen.checked_at())
        });
        if let Some(seen) = seen.filter(|seen| sighting.names_unreleased() && seen.runs.is_some()) {
            let check = Check { catalog, sighting, checked_at, at };
            if is_spelling(&seen, &check) {
                sighting.runs.clone_from(&seen.runs);
            } else if !has_restarted && self.may_await_restart(&seen, &check) {
                sighting.forget_software();
                return None;
            }
        }
        let check = Check { catalog, sighting, checked_at, at };
        if let Some(fallback) = self.implied_fallback(&check) {
            return Some(fallback);
        }
        let Some((release, attempt, installed_at)) = self.contradicted_success(&check) else {
            return self.implied_success(&check).or_else(|| self.implied_return(&check));
        };
        if !check.is_after(&release, installed_at) {
            if !has_restarted {
                sighting.forget_software();
            }
            return None;
        }
        let runs = sighting.runs.as_ref().map_or("an older version".to_owned(), |runs| format!("release {runs}"));
        let message = format!("it reported success, and then checked in with {runs}");
        Some(check.event(&release, Some(&attempt), ("fell-back", EventKind::RolledBackLocally), message))
    }

    /// The release that a device is installing: of its open attempts and its last offer, the one on which it reported last.
    #[must_use]
    pub fn current_attempt(&self, product: &ProductId, device: &DeviceKey) -> Option<ReleaseId> {
        let seen = self.device(product, device)?;
        let reported_at = |release: &ReleaseId| self.attempt(release, device)?.reported_at;
        let installed_at = seen.runs.as_ref().and_then(reported_at);
        let open =
            seen.open_attempts.iter().map(|attempt| &attempt.release).filter(|release| reported_at(release) >= installed_at);
        let offered = seen.offered.iter().filter(|offered| Some(*offered) != seen.runs.as_ref());
        open.chain(offered).max_by_key(|release| reported_at(release)).cloned()
    }

    /// Whether the check names another release than the one that the device has reported as installed since.
    pub(crate) fn predates_installation(&self, seen: &Seen, sighting: &Sighting, checked_at: Option<Timestamp>) -> bool {
        let names_other = sighting.names_unreleased() || sighting.runs.is_some() && sighting.runs != seen.runs;
        let installed = seen.runs.as_ref().filter(|_| names_other && checked_at.is_some());
        let installed_at = installed.and_then(|release| self.attempt(release, &sighting.device)?.healthy_since());
        let skew = if sighting.offered == seen.runs { OFFER_CLOCK_SKEW } else { Span::ZERO };
        checked_at.zip(installed_at).is_some_and(|(checked_at, installed_at)| checked_at < installed_at.plus(skew))
    }

    /// Whether the device has only just reported a success. Some updaters do that before they restart.
    fn may_await_restart(&self, seen: &Seen, check: &Check<'_>) -> bool {
        let installed_at = |release| self.attempt(release, &check.sighting.device)?.healthy_since();
        seen.runs.as_ref().is_some_and(|runs| installed_at(runs).is_some_and(|at| !check.is_after(runs, at)))
    }

    /// A device that took an offer without reporting, and names its previous release again, has rolled back. No gate may have watched it.
    fn implied_return(&self, check: &Check<'_>) -> Option<Event> {
        let Sighting { product, device, runs, offered, .. } = check.sighting;
        // Otherwise an operator has sent it back.
        let left = offered.as_ref().filter(|_| runs.is_some() && check.checked_at.is_some())?;
        let seen = self.device(product, device).filter(|seen| seen.runs == *offered && seen.offered == *offered)?;
        let has_returned = seen.history.previous == *runs && check.is_after(left, seen.history.updated_at?);
        let message = "it checked in with this release, and then with its previous one".to_owned();
        let prefix = format!("returned/{}", seen.history.updated_at?.as_millis());
        (has_returned && self.attempt(left, device).is_none())
            .then(|| check.event(left, None, (&prefix, EventKind::RolledBackLocally), message))
    }

    /// The newest release that the device has installed successfully and has left for an older one, unless it was sent back.
    fn contradicted_success(&self, check: &Check<'_>) -> Option<(ReleaseId, Arc<Attempt>, Timestamp)> {
        let next = |release: &ReleaseId| check.catalog.releases().get(release)?.body.next.clone();
        let first = check.sighting.runs.as_ref().map_or_else(|| self.above_unreleased(check), next);
        let left = std::iter::successors(first, next).take(STEPS_BACK_MAX).filter_map(|release| {
            let attempt = self.attempt(&release, &check.sighting.device)?;
            let (installed_at, None) = attempt.lifetime()? else { return None };
            // A reverted device is not blamed, so its check needs no margin.
            let is_later = check.is_after(&release, installed_at) || check.checked_at > Some(installed_at);
            (!(is_later && self.was_reverted(check, &release, installed_at))).then_some((release, attempt, installed_at))
        });
        left.last()
    }

    /// If the check names a version that was never released here, a release that is newer: the device's recorded one if that has a
    /// higher version, or else the one that it is offered.
    fn above_unreleased(&self, Check { catalog, sighting, checked_at, .. }: &Check<'_>) -> Option<ReleaseId> {
        let recorded = || {
            let product = &catalog.products().get(&sighting.product)?.body;
            let named = product.scheme().read(sighting.attributes.get(VERSION_ATTRIBUTE)?)?;
            let runs = self.running_release(&sighting.product, &sighting.device)?;
            let version = version_of(catalog, &catalog.releases().get(&runs)?.body)?;
            named.is_below(&product.scheme().version(version.as_str())?).then_some(runs)
        };
        checked_at.and_then(|_| recorded().or_else(|| sighting.offered.clone()))
    }

    /// Whether an operator has sent the device back from this release, or from another that it has tried since it installed this: a
    /// later one, or one of a cohort that it has left.
    fn was_reverted(&self, check: &Check<'_>, release: &ReleaseId, installed_at: Timestamp) -> bool {
        let find = |id: &ReleaseId| check.catalog.releases().get(id).map(|stored| &stored.body);
        let path = std::iter::successors(find(release), |release| find(release.next.as_ref()?)).take(STEPS_BACK_MAX);
        let own = path.filter(|later| later.rollout.revert_to.as_ref().is_some_and(|to| to != release));
        // The device goes back to its own cohort's release of the target's bundle.
        let foreign = check.sighting.runs.as_ref().and_then(find).into_iter().flat_map(|runs| {
            let others = check.catalog.releases().values().map(|stored| &stored.body).filter(|other| other.cohort != runs.cohort);
            others.filter(move |other| other.rollout.revert_to.as_ref().and_then(find).is_some_and(|to| to.bundle == runs.bundle))
        });
        own.chain(foreign)
            .filter_map(|reverted| self.attempt(&reverted.id, &check.sighting.device))
            .any(|attempt| attempt.reported_at.is_none_or(|at| at >= installed_at))
    }

    /// A device that restarted into the release, is offered it again and has begun another attempt did not boot it. The check alone is
    /// not enough: some updaters keep checking while their restart is pending.
    fn implied_fallback(&self, check: &Check<'_>) -> Option<Event> {
        let release = check.sighting.offered.as_ref().filter(|_| check.checked_at.is_some())?;
        let attempt = self.attempt(release, &check.sighting.device)?;
        let rebooted_at = attempt.rebooted_at.filter(|at| check.is_after(release, *at))?;
        let message = "it restarted into the release, but checked in with its previous version and tried again".to_owned();
        // Clearing a device's failures removes the last outcome, so only the restart tells one fallback from the next.
        let prefix = format!("fell-back-at-restart/{}", rebooted_at.as_millis());
        (attempt.reported_at? >= rebooted_at.plus(check.margin(release)))
            .then(|| check.event(release, Some(&attempt), (&prefix, EventKind::RolledBackLocally), message))
    }

    /// A check from a release in rollout implies a success, unless the device has reported one, or has failed since it did.
    fn implied_success(&self, check: &Check<'_>) -> Option<Event> {
        let runs = check.sighting.runs.as_ref()?;
        let release = &check.catalog.releases().get(runs)?.body;
        Attribution::open_stage(check.catalog, release, check.at)?;
        // The attempts at a completed release expire, and the checks of its devices must not bring them back.
        let seen = || self.device(&check.sighting.product, &check.sighting.device);
        let has_just_updated = || seen().is_some_and(|seen| seen.has_pending_offer() && seen.offered.as_ref() == Some(runs));
        (waitlist::is_watched(check.catalog, release) || has_just_updated()).then_some(())?;
        let attempt = self.attempt(runs, &check.sighting.device);
        let attempt = attempt.as_deref();
        let last = attempt.and_then(|attempt| attempt.outcomes.last());
        if attempt.and_then(Attempt::lifetime).is_some() || last.is_some_and(|last| !check.is_after(runs, last.ingested.at)) {
            return None;
        }
        let message = "it reported no success, but checked in with this release".to_owned();
        Some(check.event(runs, attempt, ("arrived", EventKind::Succeeded), message))
    }
}

/// Whether a name without a release is how the device spells the release that it has installed, such as `2.0.0.1234` for 2.0.0. That is
/// the first new name after its report of success, unless that is a lower version.
fn is_spelling(seen: &Seen, Check { catalog, sighting, .. }: &Check<'_>) -> bool {
    let Some(name) = sighting.report.as_ref().and_then(Report::name) else { return false };
    let version = seen.runs.as_ref().and_then(|runs| version_of(catalog, &catalog.releases().get(runs)?.body));
    let is_lower = || {
        let scheme = catalog.products().get(&sighting.product)?.body.scheme();
        Some(scheme.read(name)?.is_below(&scheme.version(version?.as_str())?))
    };
    match seen.report.as_deref().and_then(Report::name) {
        Some(earlier) if !seen.is_report_outdated => name == earlier,
        Some(earlier) => name != earlier && is_lower() != Some(true),
        None => version.is_some_and(|version| name.starts_with(version.as_str())) && is_lower() != Some(true),
    }
}

impl Check<'_> {
    /// Whether the check was clearly made after `instant`.
    fn is_after(&self, release: &ReleaseId, instant: Timestamp) -> bool {
        match self.checked_at {
            Some(checked_at) => instant.plus(self.margin(release)) <= checked_at.min(self.at),
            None => instant.plus(SIGHTING_DELAY_MAX) <= self.at,
        }
    }

    /// Covers clock skew, and updaters that report success just before they restart. It is short enough for a rollback to be found within
    /// the bake.
    fn margin(&self, release: &ReleaseId) -> Span {
        let period = self
            .catalog
            .releases()
            .get(release)
            .map(|stored| stage_of(self.catalog, &stored.body).and_then(Stage::period).unwrap_or(PERIOD_DEFAULT));
        period.map_or(SIGHTING_DELAY_MAX, |period| {
            Span::from_millis(period.as_millis() / CHECK_MARGINS_PER_BAKE).min(SIGHTING_DELAY_MAX)
        })
    }

    /// An event that supersedes the trial's last outcome, even if the device's clock is ahead.
    fn event(&self, release: &ReleaseId, attempt: Option<&Attempt>, (prefix, kind): (&str, EventKind), message: String) -> Event {
        let Sighting { product, device, .. } = self.sighting;
        let last = attempt.and_then(|attempt| attempt.outcomes.last());
        Event {
            event_id: format!("{prefix}/{}/{release}/{device}", last.map_or(0, |last| last.ingested.arrival)),
            product: product.clone(),
            device: device.clone(),
            release: Some(release.clone()),
            bundle: None,
            version: None,
            kind,
            at: last.map_or(self.at, |last| last.at.max(self.at)),
            code: String::new(),
            message,
            run_minutes: 0,
            phase: None,
        }
    }
}
