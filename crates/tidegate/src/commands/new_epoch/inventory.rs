//! What a restored state puts back into effect, for the operator to review.

use tidegate_machine::State;
use tidegate_manifest::print::Value;
use tidegate_model::{Release, RolloutState};

use crate::commands::backup::abridged;
use crate::output::{map, number, text};

/// Everything in a state that a lost write may have stopped or revoked.
pub struct Inventory {
    pub active_rollouts: Vec<String>,
    /// Enabled ones, newest first.
    completed_releases: Vec<String>,
    overrides: Vec<String>,
    /// Name and role.
    tokens: Vec<(String, String)>,
    device_tokens: usize,
}

impl Inventory {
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

    /// For JSON and YAML output; nothing is abridged.
    pub fn value(&self) -> Value {
        let list = |ids: &[String]| Value::List(ids.iter().map(text).collect());
        let tokens = self.tokens.iter().map(|(name, role)| map([("name", text(name)), ("role", text(role))]));
        map([
            ("active_rollouts", list(&self.active_rollouts)),
            ("completed_releases", list(&self.completed_releases)),
            ("overrides", list(&self.overrides)),
            ("tokens", Value::List(tokens.collect())),
            ("device_tokens", number(Some(self.device_tokens as u64))),
        ])
    }

    /// For people.
    pub fn lines(&self) -> [String; 5] {
        let line = |title: &str, items: String| format!("{title}: {}", if items.is_empty() { "none" } else { &items });
        let tokens: Vec<String> = self.tokens.iter().map(|(name, role)| format!("{name} ({role})")).collect();
        [
            line("active rollouts", self.active_rollouts.join(", ")),
            line("completed releases", abridged(&self.completed_releases)),
            line("overrides", abridged(&self.overrides)),
            line("API tokens", tokens.join(", ")),
            line("device tokens", self.device_tokens.to_string()),
        ]
    }
}
