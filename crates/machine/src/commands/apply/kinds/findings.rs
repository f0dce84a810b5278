//! Collects the reference errors of a spec.

use tidegate_model::{BundleId, CohortId, Invalid, ObjectSpec, ProductId, ReleaseSpec, Scheme};

use crate::edit::Edit;

/// The errors so far, and the state after the apply.
pub(super) struct Findings<'a> {
    pub(super) edit: &'a Edit,
    pub(super) errors: Vec<Invalid>,
}

impl Findings<'_> {
    /// Records an error unless `holds`.
    pub(super) fn rule(&mut self, holds: bool, field: &str, value: &str, rule: &str) {
        if !holds {
            self.errors.push(Invalid::new(field, value, rule));
        }
    }

    /// The product must exist.
    pub(super) fn product(&mut self, id: &ProductId) {
        self.rule(self.edit.product(id).is_some(), "product", id.as_str(), "must be an existing product");
    }

    /// The cohort must be one of the product.
    pub(super) fn cohort(&mut self, field: &str, product: &ProductId, id: &CohortId) {
        if self.edit.cohort(product, id).is_none() {
            self.errors.push(Invalid::new(field, id.as_str(), format!("must be a cohort of product {product}")));
        }
    }

    /// The bundle must be one of the product.
    pub(super) fn bundle(&mut self, product: &ProductId, id: &BundleId) {
        let is_of_product = self.edit.bundle(id).is_some_and(|bundle| bundle.body.product == *product);
        if !is_of_product {
            self.errors.push(Invalid::new("bundle", id.as_str(), format!("must be a bundle of product {product}")));
        }
    }

    /// The versions of the object must be readable under the scheme of its product.
    pub(super) fn versions(&mut self, spec: &impl ObjectSpec, product: &ProductId) {
        if let Some(product) = self.edit.product(product).filter(|product| product.body.scheme() != Scheme::Natural) {
            self.errors.extend(spec.validate_versions(product.body.version_scheme));
        }
    }

    /// Any text is a natural version, but a release can only compare with those that have an order.
    pub(super) fn natural_bounds(&mut self, release: &ReleaseSpec) {
        if self.edit.product(&release.product).is_some_and(|product| product.body.scheme() == Scheme::Natural) {
            self.errors.extend(release.version_requirement.iter().filter_map(|text| Scheme::Natural.requirement(text).err()));
            for bound in release.versions().skip(release.version.iter().len()).map(|bound| bound.as_str()) {
                self.rule(Scheme::Natural.version(bound).is_some(), "version", bound, "must begin with a number to be compared");
            }
        }
    }
}
