//! A compiled catalog: everything that a decision reads, frozen at one config version.

use std::sync::Arc;

use tidegate_model::{Bundle, Catalog, CohortId, Digest, Product, ReleaseId, Timestamp, update_slots, withdrawal};

use crate::compiled::ProductView;
use crate::decision::Target;
use crate::request::Request;
use crate::spelling::trimmed;
use crate::table::Table;

/// Compiled products, by id.
pub(crate) type Products = Table<Arc<ProductView>>;

/// Which state a snapshot shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Stamp {
    /// Config version of the last entry that changed the catalog; 0: there was none yet.
    pub config_version: u64,
    /// The cluster's epoch, which each restore increments.
    pub epoch: u64,
    /// Index of the last applied log entry, whether it changed the catalog or not.
    pub applied_index: u64,
}

/// A compiled catalog. Cloning costs one reference count; versions share what did not change.
#[derive(Clone)]
pub struct Snapshot {
    inner: Arc<Inner>,
}

struct Inner {
    stamp: Stamp,
    digest: Digest,
    catalog: Catalog,
    // A function of the catalog; only the compiler writes it.
    products: Products,
}

impl Snapshot {
    /// The snapshot of an empty catalog, before the first log entry.
    #[must_use]
    pub fn empty() -> Self {
        Self::new(Catalog::default(), Products::default(), Stamp::default())
    }

    pub(crate) fn new(catalog: Catalog, products: Products, stamp: Stamp) -> Self {
        Self { inner: Arc::new(Inner { stamp, digest: catalog.digest(), catalog, products }) }
    }

    pub(crate) fn products(&self) -> &Products {
        &self.inner.products
    }

    /// The compiled form of a product that is known to devices, with the product itself.
    pub(crate) fn view(&self, id: &str) -> Option<(&ProductView, &Product)> {
        let view = self.inner.products.get(trimmed(id))?;
        view.stored.as_ref().map(|stored| (&**view, &stored.body))
    }

    /// Which state this is.
    #[must_use]
    pub fn stamp(&self) -> Stamp {
        self.inner.stamp
    }

    /// Digest of the catalog: equal on every node at an equal config version.
    #[must_use]
    pub fn digest(&self) -> Digest {
        self.inner.digest
    }

    /// The catalog that this snapshot was compiled from.
    #[must_use]
    pub fn catalog(&self) -> &Catalog {
        &self.inner.catalog
    }

    /// A product, by id: poll interval, staleness bound, whether answers are flattened. Allocates nothing.
    #[must_use]
    pub fn product(&self, id: &str) -> Option<&Product> {
        self.view(id).map(|(_, product)| product)
    }

    /// The cohort of an offered release, if the device lacks one of its [update slots](update_slots). Decisions ignore the slots: a
    /// node or edge withholds the offer. An unhealthy device needs none, because it is unavailable already.
    #[must_use]
    pub fn awaited_slot(&self, request: &Request<'_>, offered: &ReleaseId) -> Option<&CohortId> {
        let limits = Some(&self.view(request.product)?.0.names.limits).filter(|limits| !limits.is_empty())?;
        let of_offer = &self.catalog().releases().get(offered)?.body.cohort;
        let (cohort, hold) = limits.values().find(|(cohort, _)| cohort == of_offer)?;
        let has_slot =
            request.device.zip(update_slots::holders(self.catalog(), hold)).is_some_and(|(key, all)| all.contains(key));
        (!has_slot && request.attribute(withdrawal::UNHEALTHY_ATTRIBUTE).is_none()).then_some(cohort)
    }

    /// The notes of a target's release.
    #[must_use]
    pub fn notes(&self, target: &Target<'_>) -> Option<&str> {
        Some(&self.view(target.bundle.product.as_str())?.0.releases.get(target.release?.as_str())?.release().notes)
    }

    /// Whether a device that installs `target` must not return to what it runs: the target has no way back, or a version that the
    /// device skips has none.
    #[must_use]
    pub fn forbids_rollback(&self, request: &Request<'_>, target: &Target<'_>) -> bool {
        let Some((view, _)) = self.view(request.product).filter(|(view, _)| !view.names.no_rollback.is_empty()) else {
            return false;
        };
        let is_marked = view.names.no_rollback.contains(&target.bundle.id);
        let running = request.version.and_then(|text| view.scheme.version(text));
        let offered = target.version.and_then(|text| view.scheme.version(text.as_str()));
        let Some((running, offered)) = running.zip(offered) else { return is_marked };
        let mut marks = view.names.no_rollback.iter().filter_map(|id| view.bundles.get(id.as_str())?.version.as_ref());
        (is_marked && !offered.is_below(&running)) || marks.any(|mark| running.is_below(mark) && mark.is_below(&offered))
    }

    /// From when a bundle installs without asking the user.
    #[must_use]
    pub fn deadline(&self, bundle: &Bundle) -> Option<Timestamp> {
        self.view(bundle.product.as_str())?.0.bundles.get(bundle.id.as_str())?.deadline
    }

    /// Selectors of unlimited holds and of overrides of this product that no index serves; see
    /// [`crate::limits::SELECTORS_UNINDEXED_MAX`].
    #[must_use]
    pub fn unindexed_selectors(&self, product: &str) -> usize {
        self.inner.products.get(product).map_or(0, |view| view.holds.unlimited.unindexed() + view.overrides.unindexed())
    }
}
