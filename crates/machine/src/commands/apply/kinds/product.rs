//! Products.

use std::collections::BTreeSet;

use tidegate_model::{
    Access, Feature, IdentityMode, Object, ObjectBody as _, ObjectKind, ObjectRef, Product, ReleaseSpec, Scheme, VersionScheme,
};

use super::{Findings, ImmutableField, Rules};
use crate::edit::Edit;
use crate::outcome::WarningCode;
use crate::settings::{IDENTIFYING_VERSIONS, OS_IMAGES, SAFE_DEFAULTS};

impl Rules for Product {
    fn complete(&self, edit: &Edit, stored: Option<&Self>) -> Self {
        let access = match stored {
            Some(stored) => self.access.filter(|access| *access != Access::PublicByDefault).or(stored.access),
            None => self.access.or((edit.settings.cluster_version >= SAFE_DEFAULTS).then_some(Access::Private)),
        };
        let stored = stored.map(|stored| stored.version_identifies_release);
        // New products default to true once the cluster version supports the field.
        let left_out = || stored.unwrap_or_else(|| (edit.settings.cluster_version >= IDENTIFYING_VERSIONS).then_some(true));
        Self { version_identifies_release: self.version_identifies_release.or_else(left_out), access, ..self.clone() }
    }

    fn check(&self, found: &mut Findings<'_>) {
        if let Some(cohort) = &self.default_cohort {
            found.cohort("default_cohort", &self.id, cohort);
        }
    }

    fn check_change(&self, edit: &Edit, before: &Self, after: &Self) -> Result<(), ImmutableField> {
        let is_guarded = || edit.trust.products.get(&self.id).is_some_and(|trust| trust.identity == IdentityMode::All);
        if after.access == Some(Access::Public) && before.access != after.access && is_guarded() {
            return Err(("public", "cannot be set while device identity is `all`: lower that with `tidegate trust set`"));
        }
        let has_versions = |user: &ObjectRef| matches!(user.kind(), ObjectKind::Bundle | ObjectKind::Release);
        if before.has(Feature::Boards) && !after.has(Feature::Boards) && edit.settings.cluster_version >= SAFE_DEFAULTS {
            Err(("per_board", "cannot be turned off"))
        } else if before.scheme() == after.scheme() || !edit.index().users(&self.reference()).any(has_versions) {
            Ok(())
        } else if edit.settings.cluster_version < OS_IMAGES {
            Err(("version_scheme", "is fixed once the product has a release or bundle"))
        } else if keeps_order(edit, &self.reference(), [before.scheme(), after.scheme()]) {
            Ok(())
        } else {
            Err(("version_scheme", "can only change to one that reads and orders the product's versions as before"))
        }
    }

    fn warn(&self, edit: &mut Edit, name: &ObjectRef) {
        if !self.trusted_keys.is_empty() && !edit.bare_signatures {
            let text = "no bundle of a product with trusted_keys can be published; use `tidegate trust init` instead";
            edit.warn(WarningCode::SignaturesNotVerified, name.clone(), text);
        }
    }
}

/// A whole product with the stored natural versions and boards. Its message has no field for either, so a program that builds one
/// cannot name them.
pub(in crate::commands::apply) fn with_stored_features(edit: &Edit, wanted: &Product) -> Product {
    let (mut product, stored) = (wanted.clone(), edit.product(&wanted.id));
    let has = |feature| wanted.has(feature) || stored.as_ref().is_some_and(|stored| stored.body.has(feature));
    if edit.settings.cluster_version >= OS_IMAGES {
        product.set(Feature::NaturalVersions, has(Feature::NaturalVersions) && wanted.version_scheme == VersionScheme::SemVer);
        product.set(Feature::Boards, has(Feature::Boards));
    }
    product
}

/// Whether both schemes order the product's versions alike, and each requirement accepts the same ones.
fn keeps_order(edit: &Edit, product: &ObjectRef, [old, new]: [Scheme; 2]) -> bool {
    let (mut texts, mut requirements) = (BTreeSet::new(), BTreeSet::new());
    for object in edit.index().users(product).filter_map(|name| edit.get(name)) {
        match object {
            Object::Bundle(stored) => texts.extend(stored.body.version.clone()),
            Object::Release(stored) => {
                texts.extend(ReleaseSpec::of(&stored.body).versions().cloned());
                requirements.extend(stored.body.version_requirement.clone());
            }
            _ => {} // No other kind has a version.
        }
    }
    let both = texts.iter().map(|text| old.version(text.as_str()).zip(new.version(text.as_str())));
    let Some(mut versions) = both.collect::<Option<Vec<_>>>() else { return false };
    versions.sort_by(|a, b| a.0.precedence(&b.0).unwrap_or(std::cmp::Ordering::Equal));
    let accepts_same = |text: &String| {
        let both = old.requirement(text).ok().zip(new.requirement(text).ok());
        both.is_some_and(|(old, new)| versions.iter().all(|version| old.accepts(&version.0) == new.accepts(&version.1)))
    };
    versions.windows(2).all(|pair| pair[0].0.precedence(&pair[1].0) == pair[0].1.precedence(&pair[1].1))
        && requirements.iter().all(accepts_same)
}
