//! Which unchanged checks are logged for their metrics: a few for each updated device, and those of a sample of the others.

use tidegate_fleet::{FleetState, Seen};
use tidegate_model::metrics::soak;
use tidegate_model::{Catalog, DeviceKey, Span, Timestamp, continuous, roster, waitlist};

use crate::limits::{METRIC_AGES, METRIC_CONTROL_DEVICES, METRIC_DEVICES_MAX};

/// The time from which a gate needs the device's next metrics.
pub(crate) fn awaits_metrics(fleet_state: &FleetState, catalog: &Catalog, device: &DeviceKey, seen: &Seen) -> Option<Timestamp> {
    let (metrics, since) = (&seen.history.metrics, seen.history.metrics.since?);
    let runs = &catalog.releases().get(seen.runs.as_ref()?)?.body;
    let age = metrics.latest().map_or(Span::ZERO, |latest| metrics.age(latest));
    // A device that no longer reports metrics must not have every check logged.
    let is_due = |at: &Timestamp| seen.checks.is_none_or(|checks| checks.last_at < *at);
    let own = soak(catalog, runs).filter(|soak| {
        let is_sampled = runs.rollout.admitted.contains(device)
            || (roster::was_dropped(&runs.rollout) || roster::trimmed(&runs.rollout) > 0)
                && crate::sample::sample(fleet_state, &runs.product, METRIC_DEVICES_MAX).contains(device)
            || fleet_state.attempts_at(&runs.id).is_none_or(|attempts| attempts.rows.attempts <= METRIC_DEVICES_MAX);
        age < soak.times(1 << METRIC_AGES) && is_sampled && continuous::is_monitored(catalog, runs)
    });
    let control = || {
        let is_sampled = crate::sample::sample(fleet_state, &runs.product, METRIC_CONTROL_DEVICES).contains(device);
        let later = continuous::successors(catalog, runs).take_while(|_| is_sampled);
        let soak = later.filter(|later| waitlist::is_watched(catalog, later)).find_map(|later| soak(catalog, later))?;
        Some(metrics.latest()?.at.plus(soak))
    };
    own.map(|soak| since.plus(soak.max(age.times(2)))).into_iter().chain(control()).filter(is_due).min()
}
