//! Presence tracking: finds the devices that are online, when most roster slots of a rollout have gone to absent ones.
//!
//! An unchanged check is normally logged only every few hours, so the last sighting does not tell a live device from one that was
//! switched off an hour ago. While a rollout tracks presence, each device's next check is logged.

use std::collections::BTreeMap;

use crate::{Catalog, ProductId, Release, RolloutState, Span, StageState, Timestamp, pacing, waitlist};

/// What the rollouts of one product need from sightings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tracking {
    /// A device is present if it has a sighting after this instant.
    pub since: Timestamp,
    /// The longest time for which an unchanged check may be suppressed.
    pub interval: Span,
}

impl Tracking {
    /// `None` unless the release's open stage has reassigned at least as many slots as its roster has, or it has a waitlist.
    #[must_use]
    pub fn of(catalog: &Catalog, release: &Release) -> Option<Self> {
        let rollout = &release.rollout;
        let is_open = rollout.state == RolloutState::Active && rollout.stage_state != StageState::Passed;
        let is_mostly_absent = is_open && rollout.dismissed.len() >= rollout.admitted.len().max(1);
        let is_carried = || catalog.policies().get(&release.id).is_some_and(|policy| waitlist::is_carried(release, &policy.body));
        if !(is_mostly_absent || is_open && is_carried() || waitlist::exists(catalog, release)) {
            return None;
        }
        let policy = &catalog.policies().get(&release.id)?.body;
        let is_paced = rollout.late_pacing.is_some() || pacing::fills_share(release, policy);
        let stage = policy.stages.get(rollout.stage_index as usize).filter(|stage| stage.reassigns_slots() || is_paced)?;
        let interval = Span::from_millis(stage.period().map_or(u64::MAX, |period| period.as_millis() / 2));
        Some(Self { since: rollout.stage_opened_at?.plus(rollout.stage_paused), interval })
    }

    /// The strictest needs of each product that has any. Reads every release.
    #[must_use]
    pub fn by_product(catalog: &Catalog) -> BTreeMap<&ProductId, Self> {
        let mut products = BTreeMap::new();
        for release in catalog.releases().values().map(|stored| &stored.body) {
            let Some(own) = Self::of(catalog, release) else { continue };
            let all = products.entry(&release.product).or_insert(own);
            *all = Self { since: all.since.max(own.since), interval: all.interval.min(own.interval) };
        }
        products
    }

    /// The age at which a device's last sighting must be refreshed at `now`, if it is normally refreshed at `usual`.
    #[must_use]
    pub fn refresh_age(tracking: Option<Self>, usual: Span, now: Timestamp) -> Span {
        tracking.map_or(usual, |tracking| usual.min(now.since(tracking.since)))
    }
}
