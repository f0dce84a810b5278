//! Infers installed releases from checks, in addition to install events.

use tidegate_model::{Catalog, ProductId, Release, ReleaseId, Timestamp};

use super::{Attribution, Health, VersionChange};
use crate::event::{Event, EventKind, Sighting};
use crate::limits::{SIGHTING_DELAY_MAX, STEPS_BACK_MAX};

/// The installed software as reported by a device, unvalidated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReportedRelease<'a> {
    /// A release.
    pub release: &'a str,
    /// A bundle.
    pub bundle: &'a str,
    /// A version.
    pub version: &'a str,
}

impl ReportedRelease<'_> {
    /// Resolves by release id, else to the newest release of the bundle, else to the only release of the version.
    #[must_use]
    pub fn find(self, catalog: &Catalog, product: &ProductId) -> Option<ReleaseId> {
        let named = catalog.releases().get(self.release).map(|stored| &stored.body);
        if let Some(release) = named.filter(|release| release.product == *product) {
            return Some(release.id.clone());
        }
        let of_product = || catalog.releases().values().filter(|stored| stored.body.product == *product && stored.body.linked);
        if !self.bundle.is_empty() {
            let of_bundle = of_product().filter(|stored| stored.body.bundle.as_str() == self.bundle);
            return of_bundle.max_by_key(|stored| stored.created).map(|stored| stored.body.id.clone());
        }
        let mut of_version = of_product().filter(|stored| has_version(catalog, &stored.body, self.version));
        of_version.next().filter(|_| !self.version.is_empty() && of_version.next().is_none()).map(|stored| stored.body.id.clone())
    }
}

fn has_version(catalog: &Catalog, release: &Release, version: &str) -> bool {
    let of_bundle = || catalog.bundles().get(&release.bundle).and_then(|stored| stored.body.version.as_ref());
    release.version.as_ref().or_else(of_bundle).is_some_and(|own| own.as_str() == version)
}

impl Health {
    /// The event implied by a check that contradicts the device's reports. Its id and message are stored in the event log.
    #[must_use]
    pub fn implied_event(&self, catalog: &Catalog, sighting: &Sighting, at: Timestamp) -> Option<Event> {
        self.implied_rollback(catalog, sighting, at).or_else(|| self.implied_success(catalog, sighting, at))
    }

    /// A check from an older release after a reported success implies a local rollback. Sightings can be delayed, so the success
    /// must be older than that delay.
    fn implied_rollback(&self, catalog: &Catalog, sighting: &Sighting, at: Timestamp) -> Option<Event> {
        let runs = sighting.runs.as_ref()?;
        let next = |release: &ReleaseId| catalog.releases().get(release)?.body.next.clone();
        let mut later = std::iter::successors(next(runs), next).take(STEPS_BACK_MAX);
        let (release, arrival) = later.find_map(|release| {
            let outcome = self.trials.get(&release)?.devices.get(&sighting.device)?.outcomes.last()?;
            let has_fallen = !outcome.ending.is_failure() && outcome.ingested.at.plus(SIGHTING_DELAY_MAX) <= at;
            has_fallen.then_some((release, outcome.ingested.arrival))
        })?;
        let message = format!("it had reported success, and asks with release {runs}");
        Some(synthetic_event(sighting, &release, EventKind::RolledBackLocally, format!("fell-back/{arrival}"), message, at))
    }

    /// Repeated checks from a release in rollout imply a success that was never reported.
    fn implied_success(&self, catalog: &Catalog, sighting: &Sighting, at: Timestamp) -> Option<Event> {
        let runs = sighting.runs.as_ref()?;
        let is_old = |reported: Timestamp| reported.plus(SIGHTING_DELAY_MAX) <= at;
        let seen = self.seen.get(&sighting.product)?.get(&sighting.device)?;
        if seen.runs.as_ref() != Some(runs) || !is_old(seen.at) {
            return None;
        }
        let trial = self.trials.get(runs).and_then(|trials| trials.devices.get(&sighting.device));
        let last = trial.and_then(|trial| trial.outcomes.last());
        let arrival = last.map_or(0, |outcome| outcome.ingested.arrival);
        let is_implied = last.is_none_or(|outcome| outcome.ending.is_failure() && is_old(outcome.ingested.at));
        let message = "it has reported no success, and asks with this release".to_owned();
        let event = synthetic_event(sighting, runs, EventKind::Succeeded, format!("arrived/{arrival}"), message, at);
        Some(event).filter(|event| is_implied && Attribution::of(catalog, event, at).is_some_and(|about| about.stage.is_some()))
    }

    /// Devices per release: the counts at `since`, and each hourly change after it.
    #[must_use]
    pub fn past_versions(&self, product: &ProductId, since: Timestamp) -> Vec<VersionChange> {
        let mut changes: Vec<VersionChange> = Vec::new();
        for change in self.versions.changes().filter(|change| change.product == *product) {
            // The previous count was superseded before `since`.
            if changes.last().is_some_and(|last| last.runs == change.runs && change.at() <= since) {
                changes.pop();
            }
            changes.push(change);
        }
        changes
    }
}

fn synthetic_event(
    sighting: &Sighting,
    release: &ReleaseId,
    kind: EventKind,
    id: String,
    message: String,
    at: Timestamp,
) -> Event {
    Event {
        event_id: format!("{id}/{release}/{}", sighting.device),
        product: sighting.product.clone(),
        device: sighting.device.clone(),
        release: Some(release.clone()),
        bundle: None,
        version: None,
        kind,
        at,
        code: String::new(),
        message,
        run_minutes: 0,
    }
}
