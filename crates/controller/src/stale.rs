//! Which rollouts a change of the catalog may affect.

use std::collections::BTreeSet;

use tidegate_model::{Catalog, ReleaseId};

use crate::diff::changed_keys;

/// The rollouts whose rules and verdict must be computed again.
pub(crate) enum Stale {
    All,
    Only(BTreeSet<ReleaseId>),
}

impl Stale {
    /// Device records are left out: they reach a rollout through its ledger.
    pub(crate) fn between(old: &Catalog, new: &Catalog) -> Self {
        let concerns_many = changed_keys(old.products(), new.products()).next().is_some()
            || changed_keys(old.cohorts(), new.cohorts()).next().is_some()
            || changed_keys(old.bundles(), new.bundles()).next().is_some()
            || changed_keys(old.attestations(), new.attestations()).next().is_some()
            || changed_keys(old.failures(), new.failures()).next().is_some()
            || changed_keys(old.holds(), new.holds()).next().is_some();
        if concerns_many {
            return Self::All;
        }
        Self::Only(
            changed_keys(old.releases(), new.releases()).chain(changed_keys(old.policies(), new.policies())).cloned().collect(),
        )
    }

    pub(crate) fn contains(&self, release: &ReleaseId) -> bool {
        match self {
            Self::All => true,
            Self::Only(releases) => releases.contains(release),
        }
    }

    pub(crate) fn insert(&mut self, release: &ReleaseId) {
        if let Self::Only(releases) = self {
            releases.insert(release.clone());
        }
    }
}
