//! Plans the deletion of old releases: adds what the fleet uses and what the operator keeps to [what the catalog needs](retention).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use tidegate_machine::State;
use tidegate_machine::retention::{self, Kept, Plan};
use tidegate_model::{ProductId, Release, ReleaseId, RetentionRule, Timestamp};

use crate::health::{Health, tally};

/// Which published releases of a product stay, and why. If `only` has any, all others do.
#[must_use]
pub fn plan_pruning(
    state: &State,
    health: &Health,
    product: &ProductId,
    rule: RetentionRule,
    only: &BTreeSet<ReleaseId>,
    now: Timestamp,
) -> Plan {
    let own = state.catalog().releases().values().filter(|stored| stored.body.product == *product && stored.body.linked);
    let mut newest_first: Vec<_> = own.collect();
    newest_first.sort_by_key(|stored| Reverse((stored.body.rollout.activated_at, stored.created)));
    let (mut counts, mut newest) = (BTreeMap::new(), BTreeSet::new());
    for release in newest_first.into_iter().map(|stored| &stored.body) {
        let count: &mut u32 = counts.entry(&release.cohort).or_default();
        *count += 1;
        newest.extend((*count <= rule.keep).then_some(&release.id));
    }
    let running: BTreeSet<&ReleaseId> = health.current_versions(product).filter_map(|(runs, _)| runs).collect();
    let attempts = |id: &ReleaseId| health.trials(id).into_iter().flat_map(|trials| trials.tally.iter()).map(|(group, _)| group);
    // A device that falls back by itself reports the release that it had before.
    let previous: BTreeSet<_> = running.iter().flat_map(|id| attempts(id)).filter_map(|group| group.before.as_ref()).collect();
    let is_installing = |id: &ReleaseId| attempts(id).any(|group| matches!(group.state, tally::State::Open { .. }));
    let wanted = |release: &Release| match &release.id {
        id if running.contains(id) || health.offers(product, id).is_some() || is_installing(id) => Some(Kept::InUse),
        id if previous.contains(id) => Some(Kept::RollbackTarget),
        id if !only.is_empty() && !only.contains(id) => Some(Kept::NotSelected),
        id if newest.contains(id) => Some(Kept::Newest),
        _ => release.rollout.activated_at.filter(|at| now < at.plus(rule.min_age)).map(|_| Kept::Recent),
    };
    retention::plan(state, product, wanted)
}
