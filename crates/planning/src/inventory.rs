//! What a restored state puts back into effect, for the operator to review.

use tidegate_machine::State;
use tidegate_model::{Release, RolloutState};

/// Everything in a state that a lost write may have stopped or revoked.
pub struct Inventory {
    /// IDs of releases with an active rollout, newest first.
    pub active_rollouts: Vec<String>,
    /// IDs of enabled, completed releases, newest first.
    pub completed_releases: Vec<String>,
    /// IDs of unexpired overrides.
    pub overrides: Vec<String>,
    /// Name and role of each API token.
    pub tokens: Vec<(String, String)>,
    /// Number of devices that have a token.
    pub device_tokens: usize,
}

impl Inventory {
    /// Takes the inventory at the state's log time.
    pub fn of(state: &State) -> Self {
        let catalog = state.catalog();
        let mut releases: Vec<_> = catalog.releases().values().collect();
        releases.sort_by_key(|stored| std::cmp::Reverse((stored.body.rollout.activated_at, stored.created)));
        let ids = |wanted: fn(&Release) -> bool| {
            releases.iter().filter(|stored| wanted(&stored.body)).map(|stored| stored.body.id.to_string()).collect()
        };
        let overrides = catalog.overrides().values().map(|stored| &stored.body);
        let unexpired = overrides.filter(|it| it.ends_at.is_none_or(|end| state.log_time() < end));
        let tokens = state.tokens().iter().map(|(name, token)| (name.to_string(), format!("{:?}", token.role).to_lowercase()));
        Self {
            active_rollouts: ids(|release| release.rollout.state == RolloutState::Active),
            completed_releases: ids(|release| release.rollout.state == RolloutState::Completed && !release.disabled),
            overrides: unexpired.map(|it| it.id.to_string()).collect(),
            tokens: tokens.collect(),
            device_tokens: catalog.devices().values().filter(|stored| stored.body.token_sha256.is_some()).count(),
        }
    }

    /// Whether devices would be offered something that a pause does not stop.
    pub fn has_unpausable_offers(&self) -> bool {
        !self.completed_releases.is_empty() || !self.overrides.is_empty()
    }
}
