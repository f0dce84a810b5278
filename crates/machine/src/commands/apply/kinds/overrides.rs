//! Overrides.

use tidegate_model::{Override, OverrideSpec};

use super::{Findings, ImmutableField, Rules};
use crate::edit::Edit;

impl Rules for OverrideSpec {
    fn complete(&self, edit: &Edit, stored: Option<&Override>) -> Override {
        Override {
            id: self.id.clone(),
            product: self.product.clone(),
            target: self.target.clone(),
            bundle: self.bundle.clone(),
            starts_at: self.starts_at.or(stored.map(|stored| stored.starts_at)).unwrap_or(edit.now),
            ends_at: self.ends_at,
            force: self.force,
            allow_downgrade: self.allow_downgrade,
        }
    }

    fn check(&self, found: &mut Findings<'_>) {
        found.product(&self.product);
        found.bundle(&self.product, &self.bundle);
    }

    fn check_change(&self, _edit: &Edit, before: &Override, after: &Override) -> Result<(), ImmutableField> {
        if before.product == after.product { Ok(()) } else { Err(("product", "of an override is fixed at creation")) }
    }
}
