//! The root hashes of a catalog by product, updated incrementally.

use std::sync::{Arc, OnceLock};

use imbl::OrdMap;
use tidegate_model::catalog::roots_hash;
use tidegate_model::{Catalog, Digest, ProductId};

/// The roots of all products with objects; `None` keys cluster-wide objects. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Roots {
    products: OrdMap<Option<ProductId>, Digest>,
    /// Computed lazily.
    digest: Arc<OnceLock<Digest>>,
}

impl Roots {
    /// The roots of `catalog`.
    #[must_use]
    pub fn of(catalog: &Catalog) -> Self {
        let products = catalog.roots().map(|(product, root)| (product.cloned(), root)).collect();
        Self { products, digest: Arc::default() }
    }

    /// Updates the roots of the `touched` products, which must be the only changed ones. It rehashes every changed branch, so
    /// call it once for many changes.
    pub fn update<'a>(&mut self, catalog: &Catalog, touched: impl IntoIterator<Item = &'a Option<ProductId>>) {
        let empty = Catalog::default().product_root(None);
        for product in touched {
            let root = Some(catalog.product_root(product.as_ref())).filter(|root| *root != empty);
            if self.products.get(product) == root.as_ref() {
                continue;
            }
            match root {
                Some(root) => drop(self.products.insert(product.clone(), root)),
                None => drop(self.products.remove(product)),
            }
            self.digest = Arc::default();
        }
    }

    /// The digest of the whole catalog.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let pairs = || self.products.iter().map(|(product, root)| (product.as_ref(), *root));
        *self.digest.get_or_init(|| roots_hash(pairs()))
    }

    /// The root of one product; the empty root if it has no objects.
    #[must_use]
    pub fn root(&self, product: Option<&ProductId>) -> Digest {
        let root = self.products.get(&product.cloned()).copied();
        root.unwrap_or_else(|| Catalog::default().product_root(None))
    }

    /// Products that have objects.
    pub fn products(&self) -> impl Iterator<Item = Option<&ProductId>> {
        self.products.keys().map(Option::as_ref)
    }
}
