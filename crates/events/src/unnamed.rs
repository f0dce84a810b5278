//! Finds the release of an event whose client does not name one, as in Omaha.
//!
//! The gateway can only guess the release that is offered now, and on an edge it has no other knowledge. But a failed boot may be
//! reported days later, during a pause or after the next release.

use std::collections::BTreeMap;

use tidegate_fleet::{Event, EventKind, FleetState};
use tidegate_gateway::UNNAMED_RELEASE;
use tidegate_model::{Catalog, DeviceKey, ProductId, ReleaseId, version_of};

/// Resolves the events of one log entry, in order.
#[derive(Default)]
pub(crate) struct UnnamedReleases {
    /// The attempts of this entry, which the evidence does not have yet.
    attempts: BTreeMap<(ProductId, DeviceKey), ReleaseId>,
}

impl UnnamedReleases {
    /// The release that replaces the guess in `event`, if it is one.
    pub(crate) fn resolve(&mut self, catalog: &Catalog, fleet_state: &FleetState, event: &Event) -> Option<ReleaseId> {
        if !event.event_id.starts_with(UNNAMED_RELEASE) {
            return None;
        }
        let (device, guess) = ((event.product.clone(), event.device.clone()), event.release.clone());
        let attempt = self.attempts.get(&device).cloned().or_else(|| fleet_state.current_attempt(&event.product, &event.device));
        let version = |release: &ReleaseId| version_of(catalog, &catalog.releases().get(release)?.body);
        let release = match event.kind {
            // A download begins right after the offer.
            EventKind::Downloading => guess.or(attempt),
            // The version is certain, but several cohorts may have a release of it.
            EventKind::Succeeded => attempt.filter(|attempt| version(attempt) == guess.as_ref().and_then(version)),
            _ => attempt.or(guess), // Everything else continues or ends an attempt.
        }?;
        self.attempts.insert(device, release.clone());
        Some(release)
    }
}
