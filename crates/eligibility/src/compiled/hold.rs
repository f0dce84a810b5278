//! Holds, indexed by bundle and scope.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidegate_model::{BundleId, CohortId, Hold, HoldKind, HoldScope, Stored};

use crate::scope::{Scope, ScopeIndex, Scoped};
use crate::table::Table;
use crate::window::Openings;

/// A hold with its bundles resolved and its window parsed.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct HoldView {
    pub(crate) stored: Arc<Stored<Hold>>,
    /// The bundles that it is limited to; a release stands for its bundle. Ordered, without repetition.
    pub(crate) bundles: Vec<BundleId>,
    /// The cohorts that were split off the one that it names.
    environments: Vec<CohortId>,
    /// The schedule of a window hold. Absent if it is invalid; the hold then always applies.
    pub(crate) openings: Option<Openings>,
}

impl HoldView {
    /// Compiles a hold. `bundle_of_release` is the bundle of the release that it names, if there is one.
    pub(crate) fn compile(stored: &Arc<Stored<Hold>>, bundle_of_release: Option<BundleId>, environments: Vec<CohortId>) -> Self {
        let hold = &stored.body;
        let mut bundles: Vec<_> = hold.bundle.iter().cloned().chain(bundle_of_release).collect();
        bundles.sort();
        bundles.dedup();
        let window = hold.window.as_ref().filter(|_| hold.kind == HoldKind::Window);
        Self { stored: stored.clone(), bundles, environments, openings: window.and_then(Openings::compile) }
    }

    pub(crate) fn hold(&self) -> &Hold {
        &self.stored.body
    }
}

impl Scoped for HoldView {
    fn id(&self) -> &str {
        self.hold().id.as_str()
    }

    fn scope(&self) -> Scope<'_> {
        match &self.hold().scope {
            HoldScope::Device(key) => Scope::Device(key),
            HoldScope::Selector(selector) => Scope::Selector(selector),
            HoldScope::Cohort(cohort) => Scope::Cohorts(cohort, &self.environments),
            HoldScope::Product => Scope::Everybody,
        }
    }
}

/// The holds of one product.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct HoldIndex {
    /// Not limited to a bundle.
    pub(crate) unlimited: ScopeIndex<HoldView>,
    /// By the bundle that they are limited to.
    pub(crate) limited: Table<ScopeIndex<HoldView>>,
}

impl HoldIndex {
    /// Removes `gone` and adds `new`. Empty indexes are dropped, so that equal content compares equal.
    pub(crate) fn change(&mut self, gone: &[Arc<HoldView>], new: &[Arc<HoldView>]) {
        let unlimited =
            |holds: &[Arc<HoldView>]| holds.iter().filter(|view| !view.hold().is_limited()).cloned().collect::<Vec<_>>();
        self.unlimited.change(&unlimited(gone), &unlimited(new));
        let mut limited: BTreeMap<&BundleId, [Vec<Arc<HoldView>>; 2]> = BTreeMap::new();
        for (at, holds) in [gone, new].into_iter().enumerate() {
            for view in holds {
                view.bundles.iter().for_each(|bundle| limited.entry(bundle).or_default()[at].push(view.clone()));
            }
        }
        for (bundle, [gone, new]) in limited {
            let mut index = self.limited.get(bundle.as_str()).cloned().unwrap_or_default();
            index.change(&gone, &new);
            if index.is_empty() {
                self.limited.remove(bundle.as_str());
            } else {
                self.limited.insert(bundle.as_str(), index);
            }
        }
    }
}
