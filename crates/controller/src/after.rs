//! `after` triggers, automatic completion, and promotion to following cohorts.

use std::collections::BTreeSet;

use tidegate_machine::{copy_name, stages};
use tidegate_model::{Catalog, CohortId, Product, Release, ReleaseId, RolloutState, StepAction, Timestamp, Trigger, Version};

use crate::rollout_view::RolloutView;

/// Finished releases that drafts are waiting for. A flagged draft is not retried.
pub(crate) fn awaited(catalog: &Catalog) -> BTreeSet<ReleaseId> {
    let waiting = catalog
        .releases()
        .values()
        .filter(|stored| stored.body.rollout.state == RolloutState::Draft && stored.body.rollout.flag.is_none());
    let awaited = waiting.filter_map(|stored| match &catalog.policies().get(&stored.body.id)?.body.trigger {
        Trigger::After(release) => Some(release.clone()),
        Trigger::Now | Trigger::At(_) => None,
    });
    let has_ended = |release: &ReleaseId| {
        let state = catalog.releases().get(release).map(|stored| stored.body.rollout.state);
        matches!(state, Some(RolloutState::Completed | RolloutState::RolledBack))
    };
    awaited.filter(has_ended).collect()
}

/// True if `auto_complete` applies: the last stage has passed and covers all devices.
pub(crate) fn completes(view: &RolloutView<'_>, now: Timestamp) -> bool {
    let (release, policy) = (view.release(), &*view.policy);
    policy.auto_complete
        && view.rollout().state == RolloutState::Active
        && stages::last_stage_has_passed(release, policy, now)
        && stages::last_stage_is_for_everybody(release, policy, now)
}

/// When a last stage without a gate ends its exposure, so that the rollout can complete.
pub(crate) fn completes_at(view: &RolloutView<'_>) -> Option<Timestamp> {
    let waits = view.policy.auto_complete && view.is_in_last_stage() && view.stage()?.automatic_gate().is_none();
    view.exposure_ends_at().filter(|_| waits)
}

/// The followers that lack this completed release: one step for each.
pub(crate) fn followers(catalog: &Catalog, release: &Release) -> Vec<StepAction> {
    if release.rollout.state != RolloutState::Completed
        || !release.linked
        || release.disabled
        || release.dead_end
        || release.rollout.is_closed()
    {
        return Vec::new();
    }
    let Some(product) = catalog.products().get(&release.product) else { return Vec::new() };
    let following = catalog.cohorts().values().map(|stored| &stored.body).filter(|cohort| {
        cohort.product == release.product && cohort.follows.as_ref() == Some(&release.cohort) && cohort.id != release.cohort
    });
    following
        .filter(|cohort| lacks(catalog, &product.body, &cohort.id, release))
        .map(|cohort| StepAction::Follow { cohort: cohort.id.clone() })
        .collect()
}

/// True if the release is newer than the follower's latest and has no copy there yet.
fn lacks<'c>(catalog: &'c Catalog, product: &Product, follower: &CohortId, release: &'c Release) -> bool {
    let Ok(copy) = ReleaseId::new(&copy_name(&release.id, follower)) else { return false };
    if catalog.releases().contains_key(&copy) {
        return false;
    }
    let software = |it: &'c Release| Some((version_text(catalog, it)?, catalog.bundles().get(&it.bundle)?.created));
    let Some(newer) = software(release) else { return false };
    let latest = catalog
        .releases()
        .values()
        .map(|stored| &stored.body)
        .find(|other| other.product == release.product && other.cohort == *follower && other.linked && other.next.is_none());
    let precedes = |latest: &'c Release| software(latest).is_some_and(|own| product.scheme().precedes(own, newer));
    latest.is_none_or(|latest| precedes(latest) && !must_complete_first(catalog, latest))
}

/// True if a rollout will complete by itself, and no copy can be published before that. One that is refused would stay a draft.
fn must_complete_first(catalog: &Catalog, latest: &Release) -> bool {
    let policy = tidegate_model::policy_of(catalog, &latest.id);
    let opened_at = latest.rollout.stage_opened_at.unwrap_or_default();
    latest.rollout.state == RolloutState::Active
        && policy.auto_complete
        && !stages::is_unconstrained(latest, &policy, opened_at)
        && !stages::can_continue_behind(latest, &policy, opened_at)
}

/// The version of the software: the release's own, else its bundle's.
pub(crate) fn version_of(catalog: &Catalog, product: &Product, release: &Release) -> Option<Version> {
    product.scheme().version(version_text(catalog, release)?)
}

/// The same as it is written.
pub(crate) fn version_text<'c>(catalog: &'c Catalog, release: &'c Release) -> Option<&'c str> {
    Some(tidegate_model::version_of(catalog, release)?.as_str())
}
