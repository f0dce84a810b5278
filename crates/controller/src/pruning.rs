//! Plans the deletion of old releases: adds what the fleet uses and what the operator keeps to [what the catalog needs](retention).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use tidegate_machine::retention::{self, Kept, Plan};
use tidegate_machine::{State, rollback};
use tidegate_model::{Catalog, ProductId, Release, ReleaseId, RetentionRule, RolloutState, Timestamp, continuous, withdrawal};

use tidegate_fleet::{FleetState, tally};

/// Which published releases of a product stay, and why. If `only` has any, all others do. `unverified` are those that devices run
/// whose checks are discarded.
#[must_use]
pub fn plan_pruning(
    state: &State,
    (fleet_state, unverified): (&FleetState, &BTreeSet<ReleaseId>),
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
    let running: BTreeSet<&ReleaseId> = fleet_state.current_versions(product).filter_map(|(runs, _)| runs).collect();
    let attempts = |id: &ReleaseId| {
        fleet_state.attempts_at(id).into_iter().flat_map(|attempts| attempts.tally.iter()).map(|(group, _)| group)
    };
    // A device that falls back by itself reports the release that it had before.
    let mut previous: BTreeSet<_> =
        running.iter().flat_map(|id| attempts(id)).filter_map(|group| group.before.as_ref()).collect();
    previous.extend(future_rollback_targets(state, product));
    let is_installing = |id: &ReleaseId| attempts(id).any(|group| matches!(group.state, tally::State::Open { .. }));
    let wanted = |release: &Release| match &release.id {
        id if running.contains(id) || fleet_state.offers(product, id).is_some() || is_installing(id) => Some(Kept::InUse),
        id if unverified.contains(id) && !only.contains(id) => Some(Kept::InUse),
        id if previous.contains(id) => Some(Kept::RollbackTarget),
        id if !only.is_empty() && !only.contains(id) => Some(Kept::NotSelected),
        id if newest.contains(id) => Some(Kept::Newest),
        _ if only.is_empty() && could_return(state.catalog(), release) => Some(Kept::Withdrawn),
        _ => release.rollout.activated_at.filter(|at| now < at.plus(rule.min_age)).map(|_| Kept::Recent),
    };
    retention::plan(state, product, wanted)
}

/// Where a rollback would lead from the old releases that devices are still offered, even if none runs them now.
fn future_rollback_targets<'a>(state: &'a State, product: &ProductId) -> impl Iterator<Item = &'a ReleaseId> + use<'a> {
    let (catalog, needs) = (state.catalog(), retention::plan(state, product, |_| None));
    let offered = needs.into_iter().filter(|(_, kept)| matches!(kept, Some(Kept::Required | Kept::NotReplaced)));
    offered.filter_map(|(id, _)| Some(&rollback::last_healthy(catalog, &catalog.releases().get(&id)?.body)?.id))
}

/// Whether only its record keeps a bad release from being deployed again. `deploy` also refuses a version below a healthy one. It takes
/// two of those, because the newer may still be rolled back.
fn could_return(catalog: &Catalog, release: &Release) -> bool {
    let version = |it: &Release| crate::after::version_of(catalog, &catalog.products().get(&it.product)?.body, it);
    let rollout = &release.rollout;
    let is_bad = rollout.state == RolloutState::RolledBack && (rollout.gate_failed || rollout.revert_to.is_some());
    let Some(own) = is_bad.then(|| version(release)).flatten() else { return is_bad && release.version.is_some() };
    let is_healthy = |it: &&Release| it.rollout.state == RolloutState::Completed || withdrawal::is_superseded_healthy(it);
    continuous::successors(catalog, release)
        .filter(is_healthy)
        .filter_map(version)
        .filter(|later| own.is_below(later))
        .nth(1)
        .is_none()
}
