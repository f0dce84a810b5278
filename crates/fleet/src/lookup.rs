//! Device state for protocols whose clients do not send it with each request.

use tidegate_model::{BundleId, DeviceKey, ProductId, ReleaseId, Timestamp};

use crate::FleetState;
use crate::event::Sighting;

impl FleetState {
    /// The device's latest sighting, if any.
    #[must_use]
    pub fn last_sighting(&self, product: &ProductId, device: &DeviceKey) -> Option<Sighting> {
        let seen = self.device(product, device)?;
        Some(Sighting {
            product: product.clone(),
            device: device.clone(),
            attributes: seen.facts.attributes().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            tags: seen.facts.tags().map(str::to_owned).collect(),
            report: None,
            runs: seen.runs.clone(),
            offered: seen.offered.clone(),
            timing: None,
        })
    }

    /// The release that the device runs, if it has reported one.
    #[must_use]
    pub fn running_release(&self, product: &ProductId, device: &DeviceKey) -> Option<ReleaseId> {
        self.device(product, device)?.runs.clone()
    }

    /// Whether [`Self::clear`] would remove a failure or a crash.
    #[must_use]
    pub fn can_clear(&self, product: &ProductId, device: &DeviceKey, bundle: &BundleId) -> bool {
        self.attempts_at_bundle(product, device, bundle).any(|(_, attempt)| attempt.failures.len() + attempt.crashes.len() > 0)
    }

    /// Whether the device's last attempt at this bundle failed and has not been cleared.
    #[must_use]
    pub fn has_failed(&self, product: &ProductId, device: &DeviceKey, bundle: &BundleId) -> bool {
        self.attempts_at_bundle(product, device, bundle).any(|(_, attempt)| attempt.has_failed())
    }

    /// Whether a failure keeps the device from trying this bundle again now.
    #[must_use]
    pub fn blocks_retry(&self, product: &ProductId, device: &DeviceKey, bundle: &BundleId, now: Timestamp) -> bool {
        self.attempts_at_bundle(product, device, bundle).any(|(_, attempt)| attempt.blocks_retry(now))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::CohortId;

    use super::*;
    use crate::Attribution;
    use crate::event::{Event, EventKind};

    #[test]
    fn a_failure_is_retained_until_it_is_cleared() {
        let (product, device) = (ProductId::new("os").unwrap(), DeviceKey::new("d1").unwrap());
        let bundle = BundleId::new("b1").unwrap();
        let release = ReleaseId::new("r1").unwrap();
        let about = Attribution {
            release: release.clone(),
            cohort: CohortId::new("stable").unwrap(),
            bundle: bundle.clone(),
            stage: None,
        };
        let mut fleet_state = FleetState::new();
        assert_eq!(
            (fleet_state.last_sighting(&product, &device), fleet_state.has_failed(&product, &device, &bundle)),
            (None, false)
        );
        let mut report = |kind, number: i64| {
            let event = Event {
                event_id: number.to_string(),
                product: product.clone(),
                device: device.clone(),
                release: Some(release.clone()),
                bundle: None,
                version: None,
                kind,
                at: Timestamp::from_secs(number),
                code: String::new(),
                message: String::new(),
                run_minutes: 0,
                phase: None,
            };
            fleet_state.record(&event, Some(&about), Timestamp::from_secs(number));
            fleet_state.has_failed(&product, &device, &bundle)
        };
        assert!(report(EventKind::Failed, 1));
        assert!(!report(EventKind::Succeeded, 2));
        assert!(report(EventKind::RolledBackLocally, 3));
        fleet_state.clear(&product, &device, &bundle);
        assert!(!fleet_state.has_failed(&product, &device, &bundle));
        let seen = fleet_state.last_sighting(&product, &device).unwrap();
        assert_eq!((seen.runs, seen.attributes["cohort"].as_str()), (Some(release), "stable"));
    }
}
