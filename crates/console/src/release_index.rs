//! The releases in the orders that pages need. Pages share it until a release changes.

use std::cmp::Reverse;
use std::sync::{Arc, Mutex};

use tidegate_machine::{SubStatus, sub_status};
use tidegate_model::{Catalog, ProductId, Release, RolloutState, StageState, Stored, Timestamp};

use crate::tone::Tone;

type Releases = Vec<Arc<Stored<Release>>>;

#[derive(Default)]
pub struct ReleaseIndex {
    catalog: Catalog,
    /// Drafts, then the most recently published. The next two keep this order.
    pub newest: Releases,
    pub active: Releases,
    /// Those that need attention, stopped ones first.
    pub urgent: Releases,
    by_product: Releases,
}

#[derive(Default)]
pub struct IndexCache(Mutex<Arc<ReleaseIndex>>);

impl IndexCache {
    pub fn get(&self, catalog: &Catalog, now: Timestamp) -> Arc<ReleaseIndex> {
        let mut cached = self.0.lock().expect("no panic happens under this lock");
        if !cached.catalog.releases().ptr_eq(catalog.releases()) {
            *cached = Arc::new(ReleaseIndex::of(catalog, now));
        }
        Arc::clone(&cached)
    }
}

impl ReleaseIndex {
    fn of(catalog: &Catalog, now: Timestamp) -> Self {
        let mut by_product: Releases = catalog.releases().values().cloned().collect();
        by_product.sort_by(|a, b| (&a.body.product, a.created).cmp(&(&b.body.product, b.created)));
        let mut newest = by_product.clone();
        newest.sort_by_cached_key(|stored| {
            Reverse((stored.body.rollout.activated_at.map_or(i64::MAX, Timestamp::as_millis), stored.created))
        });
        let active = newest.iter().filter(|stored| stored.body.rollout.state == RolloutState::Active).cloned().collect();
        let mut urgent: Releases = newest.iter().filter(|stored| state(&stored.body, now).0 <= Tone::Warn).cloned().collect();
        urgent.sort_by_cached_key(|stored| state(&stored.body, now).0);
        Self { catalog: catalog.clone(), newest, active, urgent, by_product }
    }

    /// In the order of their creation.
    pub fn of_product(&self, product: &ProductId) -> impl Iterator<Item = &Release> {
        let first = self.by_product.partition_point(|stored| stored.body.product < *product);
        self.by_product[first..].iter().map(|stored| &stored.body).take_while(move |release| release.product == *product)
    }
}

/// The state in a word or two. The tones `Bad` and `Warn` mean that it needs attention.
pub fn state(release: &Release, now: Timestamp) -> (Tone, &'static str) {
    let rollout = &release.rollout;
    match rollout.state {
        RolloutState::RolledBack => (Tone::Neutral, "Withdrawn"),
        _ if release.disabled => (Tone::Neutral, "Disabled"),
        RolloutState::Draft if rollout.flag.is_some() => (Tone::Warn, "Blocked"),
        RolloutState::Draft => (Tone::Neutral, "Draft"),
        RolloutState::Completed => (Tone::Good, "Completed"),
        RolloutState::Paused if rollout.gate_failed => (Tone::Bad, "Stopped"),
        RolloutState::Paused => (Tone::Warn, "Paused"),
        RolloutState::Active if rollout.held().is_some() => (Tone::Warn, "Held"),
        RolloutState::Active if rollout.frozen_since.is_some() => (Tone::Warn, "Suspended"),
        RolloutState::Active if rollout.stage_state == StageState::Passed => (Tone::Good, "Passed"),
        RolloutState::Active => match sub_status(release, now) {
            Some(SubStatus::AwaitingApproval) => (Tone::Warn, "Needs approval"),
            Some(SubStatus::Inconclusive) => (Tone::Warn, "Too few reports"),
            Some(SubStatus::WaitingTrigger) => (Tone::Info, "Scheduled"),
            Some(SubStatus::WaitingDomain) => (Tone::Info, "Waiting"),
            Some(SubStatus::Baking) => (Tone::Info, "Baking"),
            Some(SubStatus::Running) | None => (Tone::Info, "Rolling out"),
        },
    }
}
