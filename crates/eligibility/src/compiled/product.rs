//! The compiled form of one product.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use tidegate_model::{
    BundleId, Cohort, CohortId, DeviceRecord, Failure, HoldId, Override, OverrideId, Product, ReleaseId, Scheme, Stored,
};

use crate::compiled::{BundleView, Graph, HoldIndex, HoldView, ReleaseView, RuleView, VersionNames};
use crate::scope::ScopeIndex;
use crate::table::{KeyHash, Table};

/// A cohort with its graph.
#[derive(Debug, PartialEq)]
pub(crate) struct CohortView {
    pub(crate) stored: Arc<Stored<Cohort>>,
    /// Hash of its id.
    pub(crate) hash: KeyHash,
    pub(crate) graph: Arc<Graph>,
}

/// One product. Cloning shares everything.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ProductView {
    /// Absent if only other objects refer to the product; devices then get `UNKNOWN_PRODUCT`.
    pub(crate) stored: Option<Arc<Stored<Product>>>,
    pub(crate) scheme: Scheme,
    /// Whether boards can have cohorts.
    pub(crate) has_boards: bool,
    pub(crate) versions: VersionNames,
    pub(crate) cohorts: Table<Arc<CohortView>>,
    pub(crate) rules: ScopeIndex<RuleView>,
    pub(crate) bundles: Table<Arc<BundleView>>,
    pub(crate) releases: Table<Arc<ReleaseView>>,
    pub(crate) devices: Table<DeviceRecord>,
    pub(crate) holds: HoldIndex,
    /// By bundle, and then by device.
    pub(crate) failures: Table<Table<Arc<Stored<Failure>>>>,
    pub(crate) overrides: ScopeIndex<Stored<Override>>,
    pub(crate) names: Names,
}

/// Reverse references, with which the compiler finds what a change affects.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Names {
    pub(crate) cohorts: OrdSet<CohortId>,
    /// The cohorts that were split off another, each with that one.
    pub(crate) parents: OrdMap<CohortId, CohortId>,
    pub(crate) bundles: OrdSet<BundleId>,
    /// Those that are marked as having no way back.
    pub(crate) no_rollback: OrdSet<BundleId>,
    /// Releases by cohort, linked or not.
    pub(crate) of_cohort: OrdMap<CohortId, OrdSet<ReleaseId>>,
    /// Releases by bundle.
    pub(crate) of_bundle: OrdMap<BundleId, OrdSet<ReleaseId>>,
    /// Releases by the one that their devices go back to.
    pub(crate) reverting_to: OrdMap<ReleaseId, OrdSet<ReleaseId>>,
    /// Holds by the release that they name, whether it exists or not.
    pub(crate) holds_on: OrdMap<ReleaseId, OrdSet<HoldId>>,
    pub(crate) holds: OrdMap<HoldId, Arc<HoldView>>,
    /// Those that are maintenance windows.
    pub(crate) windows: OrdSet<HoldId>,
    pub(crate) overrides: OrdMap<OverrideId, Arc<Stored<Override>>>,
    /// The releases that limit how many devices update at a time, each with its cohort and the hold that has the slots.
    pub(crate) limits: OrdMap<ReleaseId, (CohortId, HoldId)>,
}

impl ProductView {
    /// The cohort that this one was split off.
    pub(crate) fn parent_of(&self, cohort: &CohortView) -> Option<&CohortView> {
        self.cohorts.get(self.names.parents.get(&cohort.stored.body.id)?.as_str()).map(|parent| &**parent)
    }

    pub(crate) fn is_vacant(&self) -> bool {
        *self == Self::default()
    }
}
