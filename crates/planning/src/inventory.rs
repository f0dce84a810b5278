//! What a restored state puts back into effect, for the operator to review.

use tidegate_machine::State;
use tidegate_model::{JoinRole, Release, RolloutState};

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
    /// Login rules, and each product's issuers, enrolment tokens and root.
    pub credentials: Vec<String>,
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
        let tokens = state
            .tokens()
            .iter()
            .map(|(name, token)| (name.to_string(), state.trust().terms_of(name).role_name(token.role).to_owned()));
        Self {
            active_rollouts: ids(|release| release.rollout.state == RolloutState::Active),
            completed_releases: ids(|release| release.rollout.state == RolloutState::Completed && !release.disabled),
            overrides: unexpired.map(|it| it.id.to_string()).collect(),
            tokens: tokens.collect(),
            credentials: credentials(state),
            device_tokens: catalog.records().iter().filter(|(_, record)| record.token_sha256().is_some()).count(),
        }
    }
}

fn credentials(state: &State) -> Vec<String> {
    let mut all: Vec<_> = state.trust().rules.keys().map(|name| format!("login rule {name}")).collect();
    for (product, trust) in &state.trust().products {
        if JoinRole::of_product(product.as_str()).is_some() {
            all.extend(trust.enrolments.iter().map(|token| format!("join token {}, until {}", token.batch, token.expires_at)));
            continue;
        }
        let revoked = trust.revoked_devices.len() + trust.revoked_batches.len() + trust.revoked_issuers.len();
        let review = if trust.review { "on" } else { "off" };
        all.push(format!("{product}: review {review}, device identity {}, revocations: {revoked}", trust.identity.as_str()));
        all.extend(trust.issuers.iter().map(|key| format!("{product}: issuer {key}")));
        all.extend(trust.enrolments.iter().map(|token| format!("{product}: enrolment token of batch {}", token.batch)));
        all.extend(trust.repository.iter().map(|repository| format!("{product}: TUF root {}", repository.roots.len())));
    }
    all
}
