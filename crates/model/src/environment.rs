//! The cohorts that a deployment splits off the default cohort, one for each environment.
//!
//! No operator asked for such a cohort, so the holds and the default policy of the default cohort still apply to it. A cohort that an
//! operator wrote is independent. The two are told apart by how they were created, because a new field of [`Cohort`] would break
//! released programs and edges, and would miss the cohorts that earlier builds have split off.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Catalog, Cohort, CohortId, DefaultPolicy, ProductId, Release, Selector, Stored, board};

/// The attribute that names the environment of a device.
pub const ATTRIBUTE: &str = "env";

/// The only rule of an environment's cohort.
#[must_use]
pub fn rule(name: &str) -> Selector {
    Selector { attributes: BTreeMap::from([(ATTRIBUTE.to_owned(), BTreeSet::from([name.to_owned()]))]), ..Selector::default() }
}

/// The cohort that `cohort` was split off: that above a [`board`], or else the product's default cohort, if one write added `cohort` to an
/// existing product, with the [`rule`] of its name and a deployment's release and policy.
#[must_use]
pub fn parent<'c>(catalog: &'c Catalog, product: &ProductId, cohort: &CohortId) -> Option<&'c CohortId> {
    if let Some((parent, _)) = board::split(catalog, product, cohort) {
        return Some(parent);
    }
    let (owner, stored) = (catalog.products().get(product)?, catalog.cohorts().get(&(product.clone(), cohort.clone()))?);
    let is_other = |default: &&CohortId| *default != cohort && board::split(catalog, product, default).is_none();
    let default = owner.body.default_cohort.as_ref().filter(is_other)?;
    let written_at = stored.created.config_version;
    let is_deployment = |release: &Release| {
        (&release.product, &release.cohort) == (product, cohort)
            && release.id.as_str().starts_with(&format!("{product}-{cohort}-"))
            && release.version.iter().any(|version| {
                let mut parts = [version.to_string(), owner.body.scheme().id_part(version)].into_iter();
                parts.any(|part| release.id.as_str()[product.as_str().len() + cohort.as_str().len() + 2..] == part)
            })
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
    cohort == held || parent(catalog, product, cohort).is_some_and(|parent| is_within(catalog, product, parent, held))
}

/// The default policy of a cohort. One that was split off uses that of its [`parent`] until an operator edits it.
#[must_use]
pub fn default_policy<'c>(catalog: &'c Catalog, cohort: &'c Stored<Cohort>) -> Option<&'c DefaultPolicy> {
    let Cohort { product, id, .. } = &cohort.body;
    let parent = parent(catalog, product, id).filter(|_| cohort.version == 1);
    let parent = parent.and_then(|parent| catalog.cohorts().get(&(product.clone(), parent.clone())));
    parent.and_then(|parent| default_policy(catalog, parent)).or(cohort.body.default_policy.as_ref())
}
