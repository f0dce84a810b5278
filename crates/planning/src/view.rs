//! The input of all decisions about an existing rollout.

use std::borrow::Cow;

use tidegate_model::{Catalog, Policy, Ppm, Release, RolloutState, Timestamp, pacing};

/// A rollout at one point in time.
#[derive(Clone, Copy, Debug)]
pub struct RolloutView<'a> {
    /// The release, with its rollout state.
    pub release: &'a Release,
    /// Its policy, if it has one.
    pub policy: Option<&'a Policy>,
    /// The share that the current stage admits, if its exposure has one.
    pub share: Option<Ppm>,
    /// Known devices that the current stage selects; `None` if the leader is unreachable.
    pub known_devices: Option<u64>,
    /// The next scheduled change of exposure.
    pub next_change_at: Option<Timestamp>,
    /// The time of this view.
    pub as_of: Timestamp,
}

impl<'a> RolloutView<'a> {
    /// A release of this catalog at `now`, without a device count.
    pub fn of(catalog: &'a Catalog, release: &'a Release, now: Timestamp) -> Self {
        let policy = catalog.policies().get(&release.id).map(|stored| &stored.body);
        let view = Self { release, policy, share: None, known_devices: None, next_change_at: None, as_of: now };
        let policy = view.policy();
        let exposure = pacing::current_exposure(release, &policy);
        let is_active = release.rollout.state == RolloutState::Active;
        Self {
            share: exposure.filter(|_| is_active).and_then(|exposure| release.share(exposure, now)),
            next_change_at: exposure.and_then(|exposure| release.next_step_at(exposure, now)),
            ..view
        }
    }

    /// The release's policy, or the implicit one that admits all devices.
    pub fn policy(&self) -> Cow<'_, Policy> {
        self.policy.map_or_else(|| Cow::Owned(Policy::implicit(self.release.id.clone())), Cow::Borrowed)
    }

    /// Index of the current stage, from 0.
    pub fn stage_index(&self) -> usize {
        self.release.rollout.stage_index as usize
    }
}
