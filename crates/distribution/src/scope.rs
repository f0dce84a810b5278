//! Filters a catalog and its changes by product.

use std::collections::BTreeSet;

use bytes::Bytes;
use tidegate_model::{Catalog, CatalogChange, Digest, ProductId};
use tidegate_proto::edge::v1 as edge;

use crate::batch::Batch;
use crate::follow_error::FollowError;
use crate::limits::PRODUCTS_MAX;
use crate::roots::Roots;

/// The followed products; empty means all. Cluster-wide objects are always included.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope(BTreeSet<ProductId>);

impl Scope {
    pub(crate) fn contains(&self, product: &str) -> bool {
        self.is_all() || self.0.contains(product)
    }

    /// Whether one of its bundles has the file.
    pub(crate) fn has_file(&self, catalog: &Catalog, sha256: &[u8]) -> bool {
        let sha256 = sha256.try_into().map(|bytes| Digest(bytes).to_string()).unwrap_or_default();
        let own = catalog.bundles().values().filter(|bundle| self.admits(Some(&bundle.body.product)));
        own.flat_map(|bundle| &bundle.body.artifacts).any(|file| file.sha256 == sha256)
    }

    /// Parses the requested products, which must be within the origin's `own` scope.
    ///
    /// # Errors
    /// Too many products, an invalid id, or a product outside `own`.
    pub fn read(names: &[String], own: &Self) -> Result<Self, FollowError> {
        if names.len() > PRODUCTS_MAX {
            let rule = format!("must name <= {PRODUCTS_MAX} products");
            return Err(FollowError::Field { field: "products", value: names.len().to_string(), rule });
        }
        let mut products = BTreeSet::new();
        for name in names {
            let refused = |rule| FollowError::Field { field: "products", value: name.clone(), rule };
            let product = ProductId::new(name).map_err(|invalid| refused(invalid.rule.to_string()))?;
            if !own.admits(Some(&product)) {
                return Err(refused(format!("must be among those that this upstream or token is limited to: {own}")));
            }
            products.insert(product);
        }
        if products.is_empty() && !own.is_all() {
            let rule = format!("must be listed (an edge takes --product), because this upstream or token is limited to: {own}");
            return Err(FollowError::Field { field: "products", value: String::new(), rule });
        }
        Ok(Self(products))
    }

    /// These products; none: everything.
    #[must_use]
    pub fn of(products: BTreeSet<ProductId>) -> Self {
        Self(products)
    }

    /// Whether everything is followed.
    #[must_use]
    pub fn is_all(&self) -> bool {
        self.0.is_empty()
    }

    /// The names, as a request carries them.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.0.iter().map(ToString::to_string).collect()
    }

    /// Whether objects of this product (`None`: cluster-wide ones) belong to it.
    #[must_use]
    pub fn admits(&self, product: Option<&ProductId>) -> bool {
        self.is_all() || product.is_none_or(|product| self.0.contains(product))
    }

    /// The part of a catalog that belongs to it.
    pub(crate) fn part_of(&self, catalog: &Catalog) -> Catalog {
        if self.is_all() { catalog.clone() } else { catalog.restricted(|product| self.admits(Some(product))) }
    }

    /// The changes in scope. An unknown product is looked up in `now`; if that fails, the change is included.
    pub(crate) fn changes<'b>(&'b self, batch: &'b Batch, now: &'b Catalog) -> impl Iterator<Item = &'b CatalogChange> + 'b {
        let admits = move |change: &CatalogChange, known: Option<Option<&ProductId>>| match (known, change) {
            (Some(product), _) => self.admits(product),
            (None, CatalogChange::Put(object)) => self.admits(now.product_of(object).as_ref()),
            (None, CatalogChange::Remove(_)) => true,
        };
        batch.with_products().filter(move |(change, known)| admits(change, *known)).map(|(change, _)| change)
    }

    /// The hashes that a follower verifies: the catalog digest, or the roots of its products.
    pub(crate) fn roots(&self, roots: &Roots) -> edge::Roots {
        if self.is_all() {
            return edge::Roots { digest: wire(&roots.digest()), products: Vec::new() };
        }
        let root = |product: Option<&ProductId>| edge::ProductRoot {
            product: product.map(ToString::to_string),
            root: wire(&roots.root(product)),
        };
        let products = std::iter::once(None).chain(self.0.iter().map(Some)).map(root).collect();
        edge::Roots { digest: Bytes::new(), products }
    }

    /// Whether `roots` match the expected hashes and include nothing outside the scope.
    pub(crate) fn roots_match(&self, roots: &Roots, expected: &edge::Roots) -> bool {
        if self.is_all() {
            return expected.digest[..] == roots.digest().0;
        }
        let matches = |product: Option<&ProductId>| {
            let mut named = expected.products.iter().filter(|root| root.product.as_deref() == product.map(ProductId::as_str));
            named.next().is_some_and(|root| root.root[..] == roots.root(product).0) && named.next().is_none()
        };
        let is_within = roots.products().all(|product| self.admits(product));
        is_within && matches(None) && self.0.iter().all(|product| matches(Some(product)))
    }
}

impl std::fmt::Display for Scope {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.is_all() { f.write_str("all products") } else { f.write_str(&self.names().join(", ")) }
    }
}

fn wire(digest: &Digest) -> Bytes {
    Bytes::copy_from_slice(&digest.0)
}
