//! Offers that are logged after the first report on their release. Sightings are queued and events are not, so that is common for a
//! device that starts at once. Only the check names the release that the device updates from, if the cluster did not know it.

use std::sync::Arc;

use tidegate_model::metrics::is_metric;

use crate::attempt::Attempt;
use crate::event::Sighting;
use crate::facts::SeenFacts;
use crate::limits::OFFER_CLOCK_SKEW;
use crate::{FleetState, Seen};

impl FleetState {
    /// Reduces a check to its offer and its metrics, because the device has reported `newer` facts in a later one.
    pub fn reduce_to_offer(&self, sighting: &mut Sighting, newer: &SeenFacts) {
        let (seen, checked_at) = (self.device(&sighting.product, &sighting.device), sighting.timing.map(|check| check.at));
        // One that predates an installation names only the release that the device has updated from.
        if !seen.is_some_and(|seen| self.predates_installation(&seen, sighting, checked_at)) {
            sighting.forget_software();
        }
        sighting.attributes.retain(|name, _| is_metric(name));
        sighting.attributes.extend(newer.attributes().map(|(name, value)| (name.to_owned(), value.to_owned())));
        sighting.tags = newer.tags().map(str::to_owned).collect();
    }

    /// The attempt that began after this check got its offer, if the check names another previous release than the attempt has.
    pub(crate) fn attempt_to_correct(&self, seen: &Seen, sighting: &Sighting) -> Option<Arc<Attempt>> {
        let (checked_at, runs) = (sighting.timing?.at, sighting.runs.as_ref()?);
        let offered = sighting.offered.as_ref().filter(|it| *it != runs && Some(*it) != seen.offered.as_ref())?;
        let follows_check = |at: tidegate_model::Timestamp| checked_at < at.plus(OFFER_CLOCK_SKEW);
        // Most devices have reported nothing since, which saves the lookup.
        follows_check(seen.at).then_some(())?;
        let attempt = self.attempt(offered, &sighting.device)?;
        (attempt.before.as_ref() != Some(runs) && attempt.began_at.is_some_and(follows_check)).then_some(attempt)
    }

    /// Gives the attempt and the device the previous release that they would have if the check had been logged first.
    pub(crate) fn record_late_offer(&mut self, sighting: &Sighting, old: &Attempt, seen: &mut Seen) {
        let Some(release) = &sighting.offered else { return };
        if seen.runs == sighting.offered {
            seen.history.previous.clone_from(&sighting.runs);
            seen.history.updated_at = seen.history.updated_at.or(old.lifetime().map(|(installed_at, _)| installed_at));
        }
        let new = Attempt { before: sighting.runs.clone(), ..old.clone() };
        self.put_attempt((release, &sighting.device), Some(old), Some(new), Some(seen));
    }
}
