//! The cohorts that a deployment splits off the default cohort, one for each environment.
//!
//! No operator asked for such a cohort, so the holds and the default policy of the default cohort still apply to it. A cohort that an
//! operator wrote is independent. The two are told apart by how they were created, because a new field of [`Cohort`] would break
//! released programs and edges, and would miss the cohorts that earlier builds have split off.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Catalog, Cohort, CohortId, DefaultPolicy, Invalid, ProductId, Release, ReleaseId, Selector, Stored, VersionText};

/// The attribute that names the environment of a device.
pub const ATTRIBUTE: &str = "env";

/// The only rule of an environment's cohort.
#[must_use]
pub fn rule(name: &str) -> Selector {
    Selector { attributes: BTreeMap::from([(ATTRIBUTE.to_owned(), BTreeSet::from([name.to_owned()]))]), ..Selector::default() }
}

/// The ID that a deployment gives a release outside the default cohort.
///
/// # Errors
/// The parts do not form a valid ID.
pub fn release_id(product: &ProductId, cohort: &CohortId, version: &VersionText) -> Result<ReleaseId, Invalid> {
    ReleaseId::new(&format!("{product}-{cohort}-{version}"))
}

/// The product's default cohort, if `cohort` was split off it: one write added it to an existing product, with the [`rule`] of its
/// name and a deployment's release and policy.
#[must_use]
pub fn parent<'c>(catalog: &'c Catalog, product: &ProductId, cohort: &CohortId) -> Option<&'c CohortId> {
    let (owner, stored) = (catalog.products().get(product)?, catalog.cohorts().get(&(product.clone(), cohort.clone()))?);
    let default = owner.body.default_cohort.as_ref().filter(|default| *default != cohort)?;
    let written_at = stored.created.config_version;
    let is_deployment = |release: &Release| {
        (&release.product, &release.cohort) == (product, cohort)
            && release.version.iter().any(|version| release_id(product, cohort, version).is_ok_and(|id| id == release.id))
    };
    let policies = catalog.policies().values().filter(|policy| policy.created.config_version == written_at);
    let mut releases = policies.filter_map(|policy| catalog.releases().get(&policy.body.release));
    let is_split_off = owner.created.config_version < written_at
        && stored.body.rules == [rule(cohort.as_str())]
        && releases.any(|release| is_deployment(&release.body));
    is_split_off.then_some(default)
}

/// Whether a hold on the cohort `held` applies to the devices of `cohort`.
#[must_use]
pub fn is_within(catalog: &Catalog, product: &ProductId, cohort: &CohortId, held: &CohortId) -> bool {
    cohort == held || parent(catalog, product, cohort) == Some(held)
}

/// The default policy of a cohort. One that was split off uses that of its [`parent`] until an operator edits it.
#[must_use]
pub fn default_policy<'c>(catalog: &'c Catalog, cohort: &'c Stored<Cohort>) -> Option<&'c DefaultPolicy> {
    let Cohort { product, id, .. } = &cohort.body;
    let parent = parent(catalog, product, id).filter(|_| cohort.version == 1);
    let parent = parent.and_then(|parent| catalog.cohorts().get(&(product.clone(), parent.clone())));
    parent.and_then(|parent| parent.body.default_policy.as_ref()).or(cohort.body.default_policy.as_ref())
}
