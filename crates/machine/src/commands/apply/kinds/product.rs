//! Products.

use tidegate_model::{ObjectBody as _, ObjectKind, ObjectRef, Product};

use super::{Findings, ImmutableField, Rules};
use crate::edit::Edit;
use crate::outcome::WarningCode;
use crate::settings::IDENTIFYING_VERSIONS;

impl Rules for Product {
    fn complete(&self, edit: &Edit, stored: Option<&Self>) -> Self {
        let stored = stored.map(|stored| stored.version_identifies_release);
        // New products default to true once the cluster version supports the field.
        let left_out = || stored.unwrap_or_else(|| (edit.settings.cluster_version >= IDENTIFYING_VERSIONS).then_some(true));
        Self { version_identifies_release: self.version_identifies_release.or_else(left_out), ..self.clone() }
    }

    fn check(&self, found: &mut Findings<'_>) {
        if let Some(cohort) = &self.default_cohort {
            found.cohort("default_cohort", &self.id, cohort);
        }
    }

    fn check_change(&self, edit: &Edit, before: &Self, after: &Self) -> Result<(), ImmutableField> {
        let has_versions = |user: &ObjectRef| matches!(user.kind(), ObjectKind::Bundle | ObjectKind::Release);
        if before.version_scheme != after.version_scheme && edit.index().users(&self.reference()).any(has_versions) {
            return Err(("version_scheme", "is fixed once the product has a release or bundle"));
        }
        Ok(())
    }

    fn warn(&self, edit: &mut Edit, name: &ObjectRef) {
        if !self.trusted_keys.is_empty() && !edit.bare_signatures {
            let text = "no bundle of a product with trusted_keys can be published; use `tidegate trust init` instead";
            edit.warn(WarningCode::SignaturesNotVerified, name.clone(), text);
        }
    }
}
