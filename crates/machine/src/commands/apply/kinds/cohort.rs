//! Cohorts.

use std::collections::BTreeSet;

use tidegate_model::{Cohort, CohortId};

use super::{Findings, Rules};
use crate::edit::Edit;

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
            let is_cycle = has_cycle(found.edit, self, followed);
            found.rule(!is_cycle, "follows", followed.as_str(), "must not create a cycle of cohorts");
        }
    }
}

/// True if this cohort is part of a cycle of followers.
fn has_cycle(edit: &Edit, cohort: &Cohort, followed: &CohortId) -> bool {
    let mut seen = BTreeSet::from([cohort.id.clone()]);
    let mut current = Some(followed.clone()).filter(|followed| *followed != cohort.id);
    while let Some(id) = current {
        if !seen.insert(id.clone()) {
            return id == cohort.id;
        }
        current = edit.cohort(&cohort.product, &id).and_then(|cohort| cohort.body.follows.clone());
    }
    false
}
