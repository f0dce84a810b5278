//! Exclusions.

use tidegate_model::Exclusion;

use super::{Findings, Rules};
use crate::edit::Edit;
use crate::exclusions;

impl Rules for Exclusion {
    fn complete(&self, _edit: &Edit, _stored: Option<&Self>) -> Self {
        self.clone()
    }

    /// Running rollouts must not already violate it.
    fn check(&self, found: &mut Findings<'_>) {
        if let Some((one, other)) = exclusions::violated(found.edit, self) {
            let rule = format!(
                "must not be open together: release {} is in {}, and release {} in {}",
                one.release, one.domain, other.release, other.domain
            );
            found.rule(false, "groups", &format!("{}, {}", one.domain, other.domain), &rule);
        }
    }
}
