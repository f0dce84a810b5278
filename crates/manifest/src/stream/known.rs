//! The cluster state that an import reads.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{Bundle, BundleId, CohortId, Created, Object, Policy, ProductId, Release, ReleaseId, Stage, VersionScheme};

/// The existing objects relevant to one cohort.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Known {
    /// The version scheme of the product; absent if there is no such product.
    pub product: Option<VersionScheme>,
    /// True if the cohort exists.
    pub has_cohort: bool,
    /// True if the cohort's default policy asks for all devices at once, without a gate.
    pub is_unstaged: bool,
    /// True if the operator asks for new versions below the highest, which cannot be staged.
    pub insert_unphased: bool,
    /// All releases of the cohort, earliest created first.
    pub releases: Vec<Release>,
    /// Policies of releases of the cohort.
    pub policies: BTreeMap<ReleaseId, Policy>,
    /// The product's bundles.
    pub bundles: BTreeMap<BundleId, Bundle>,
    /// Ids of bundles of other products.
    pub foreign_bundles: BTreeSet<BundleId>,
    /// Ids of releases of other cohorts and products.
    pub foreign_releases: BTreeSet<ReleaseId>,
}

impl Known {
    /// Extracts the relevant state. Pass all products, cohorts, bundles, releases and policies, so that taken ids are avoided.
    #[must_use]
    pub fn from_objects<'a>(objects: impl IntoIterator<Item = &'a Object>, product: &ProductId, cohort: &CohortId) -> Self {
        let mut known = Self::default();
        let mut releases: Vec<(Created, Release)> = Vec::new();
        for object in objects {
            match object {
                Object::Product(stored) if stored.body.id == *product => known.product = Some(stored.body.version_scheme),
                Object::Cohort(stored) if stored.body.product == *product && stored.body.id == *cohort => {
                    known.has_cohort = true;
                    let first = stored.body.default_policy.as_ref().and_then(|policy| policy.stages.first());
                    known.is_unstaged =
                        first.is_some_and(|stage| *stage == Stage { name: stage.name.clone(), ..Stage::everybody() });
                }
                Object::Bundle(stored) if stored.body.product == *product => {
                    known.bundles.insert(stored.body.id.clone(), stored.body.clone());
                }
                Object::Bundle(stored) => {
                    known.foreign_bundles.insert(stored.body.id.clone());
                }
                Object::Release(stored) if stored.body.product == *product && stored.body.cohort == *cohort => {
                    releases.push((stored.created, stored.body.clone()));
                }
                Object::Release(stored) => {
                    known.foreign_releases.insert(stored.body.id.clone());
                }
                Object::Policy(stored) => {
                    known.policies.insert(stored.body.release.clone(), stored.body.clone());
                }
                _ => {} // Other products and cohorts, and kinds that imports do not touch.
            }
        }
        releases.sort_by_key(|(created, _)| *created);
        known.releases = releases.into_iter().map(|(_, release)| release).collect();
        let own: BTreeSet<&ReleaseId> = known.releases.iter().map(|release| &release.id).collect();
        known.policies.retain(|id, _| own.contains(id));
        known
    }
}
