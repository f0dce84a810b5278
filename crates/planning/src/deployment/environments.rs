//! Refuses a deployment that would miss an environment: it reaches one cohort, and an environment may have its own.

use tidegate_machine::environments::with_cohorts;
use tidegate_model::{Catalog, Cohort, CohortId, Invalid, Release, RolloutState, board, environment, version_of};

use super::{Context, Count, NewRelease, Plan};

/// Fails if the request is also for devices that the cohort of its plan does not have. One that names a cohort is only for that.
pub(super) fn require_all_reached(wanted: &NewRelease, plan: &Plan, cx: &Context<'_>) -> Result<(), Invalid> {
    let (catalog, product) = (cx.catalog, &wanted.product);
    let (reached, named) =
        (board::without_board(catalog, product, &plan.cohort), wanted.selector.attributes.get(environment::ATTRIBUTE));
    let has_targets = |cohort: &Cohort| {
        let all = catalog.cohorts().keys().filter(|(of, id)| of == product && is_within(catalog, cohort, id));
        all.into_iter().any(|(_, id)| (cx.fleet)(product, id, &wanted.selector) != Count { devices: 0, is_complete: true })
    };
    let is_missed = |(name, cohort): &(&str, &Cohort)| {
        cohort.id != *reached
            && cohort.follows.is_none()
            && named.is_none_or(|names| names.contains(*name))
            && !has_version(catalog, cohort, &wanted.version)
            && (named.is_some() || has_targets(cohort))
    };
    let others = with_cohorts(catalog, product).filter(|_| wanted.cohort.is_none());
    let missed = Vec::from_iter(others.filter(is_missed).map(|(name, _)| format!("--to env={name}")));
    if missed.is_empty() {
        return Ok(());
    }
    let rule = format!(
        "has environments with releases of their own, which this deployment would miss. Nothing was changed. Deploy to each first \
         ({}), or leave them out with --cohort {reached}",
        missed.join(", then ")
    );
    Err(Invalid::new("product", product.as_str(), rule))
}

/// Whether `id` is the cohort, or one of its boards.
fn is_within(catalog: &Catalog, cohort: &Cohort, id: &CohortId) -> bool {
    *board::without_board(catalog, &cohort.product, id) == cohort.id
}

/// Whether the cohort has been given the version, or offers a higher one.
fn has_version(catalog: &Catalog, cohort: &Cohort, version: &str) -> bool {
    let scheme = catalog.products().get(&cohort.product).map(|product| product.body.scheme()).unwrap_or_default();
    let is_enough = |it: &Release| {
        version_of(catalog, it).is_some_and(|own| {
            scheme.is_same(own.as_str(), version.trim())
                || it.rollout.state != RolloutState::RolledBack && scheme.is_above(own.as_str(), version.trim())
        })
    };
    let mut releases = catalog.releases().values().map(|stored| &stored.body).filter(|it| it.product == cohort.product);
    releases.any(|it| it.linked && is_within(catalog, cohort, &it.cohort) && is_enough(it))
}
