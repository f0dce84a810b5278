//! Failures of devices.

use tidegate_model::Failure;

use super::{Findings, Rules};
use crate::edit::Edit;

impl Rules for Failure {
    fn complete(&self, _edit: &Edit, _stored: Option<&Self>) -> Self {
        self.clone()
    }

    fn check(&self, found: &mut Findings<'_>) {
        found.product(&self.product);
        found.bundle(&self.product, &self.bundle);
    }
}
