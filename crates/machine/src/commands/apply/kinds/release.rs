//! Releases. `links` and `publish` check their placement in the graph.

use std::collections::BTreeSet;

use tidegate_model::{GraphPlacement, Release, ReleaseSpec, Rollout};

use super::{Findings, ImmutableField, Rules};
use crate::edit::Edit;

impl Rules for ReleaseSpec {
    fn complete(&self, _edit: &Edit, stored: Option<&Release>) -> Release {
        let place = match stored {
            // The placement is fixed once it is linked.
            Some(release) if release.linked => release.place.clone(),
            Some(_) | None => place(self),
        };
        Release {
            id: self.id.clone(),
            product: self.product.clone(),
            cohort: self.cohort.clone(),
            bundle: self.bundle.clone(),
            version: self.version.clone(),
            version_requirement: self.version_requirement.clone(),
            required: self.required,
            disabled: self.disabled.unwrap_or_else(|| stored.is_some_and(|release| release.disabled)),
            dead_end: self.dead_end,
            requirement: self.requirement.clone(),
            urgency: self.urgency.clone(),
            install_mode: self.install_mode.clone(),
            published_at: self.published_at,
            notes: self.notes.clone(),
            consents: stored.map_or_else(BTreeSet::new, |release| release.consents.clone()),
            place,
            linked: stored.is_some_and(|release| release.linked),
            next: stored.and_then(|release| release.next.clone()),
            rollout: stored.map_or_else(Rollout::draft, |release| release.rollout.clone()),
        }
    }

    fn check(&self, found: &mut Findings<'_>) {
        found.product(&self.product);
        found.cohort("cohort", &self.product, &self.cohort);
        found.bundle(&self.product, &self.bundle);
        // The placement only applies until the release is linked.
        if found.edit.release(&self.id).is_none_or(|release| !release.body.linked) {
            let previous = self.previous.iter().map(|id| ("previous", id));
            for (field, id) in previous.chain(self.next.iter().map(|id| ("next", id))) {
                found.rule(found.edit.release(id).is_some(), field, id.as_str(), "must be an existing release");
            }
        }
        found.versions(self, &self.product);
        found.natural_bounds(self);
    }

    fn check_change(&self, _edit: &Edit, before: &Release, after: &Release) -> Result<(), ImmutableField> {
        for (field, is_same) in [
            ("product", before.product == after.product),
            ("cohort", before.cohort == after.cohort),
            ("bundle", before.bundle == after.bundle),
        ] {
            if !is_same {
                return Err((field, "of a release is fixed at creation"));
            }
        }
        Ok(())
    }
}

fn place(spec: &ReleaseSpec) -> GraphPlacement {
    match &spec.next {
        Some(next) => GraphPlacement::Before(next.clone()),
        None if spec.previous.is_empty() => GraphPlacement::Latest,
        None => GraphPlacement::After(spec.previous.clone()),
    }
}
