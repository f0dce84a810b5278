//! Cohorts.

use tidegate_model::Cohort;

use super::{Findings, Rules};
use crate::edit::Edit;
use crate::follows;

impl Rules for Cohort {
    fn complete(&self, _edit: &Edit, _stored: Option<&Self>) -> Self {
        self.clone()
    }

    fn check(&self, found: &mut Findings<'_>) {
        found.product(&self.product);
        if let Some(id) = &self.entry_release {
            let release = found.edit.release(id);
            let is_here = release.is_some_and(|release| release.body.product == self.product && release.body.cohort == self.id);
            found.rule(is_here, "entry_release", id.as_str(), "must be a release of this cohort");
        }
        if let Some(followed) = &self.follows {
            found.cohort("follows", &self.product, followed);
            let is_cycle = *followed != self.id && follows::followed(found.edit, &self.product, followed).contains(&self.id);
            found.rule(!is_cycle, "follows", followed.as_str(), "must not create a cycle of cohorts");
        }
    }
}
