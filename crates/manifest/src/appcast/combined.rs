//! Combines the plans of all cohorts of a feed.

use std::collections::BTreeMap;

use tidegate_model::{CohortId, ReleaseId, ReleaseSpec, Spec};

use crate::stream::{Commands, Known, Plan};

/// The merged plans of all cohorts.
#[derive(Default)]
pub struct CombinedPlan {
    /// The default channel's cohort, which the other cohorts follow.
    followed: Option<CohortId>,
    /// The `disabled` flags before the import.
    disabled: BTreeMap<ReleaseId, bool>,
    commands: Commands,
    plan: Plan,
}

impl CombinedPlan {
    pub fn new(followed: CohortId, known: &[Known]) -> Self {
        let releases = known.iter().flat_map(|known| &known.releases);
        let disabled = releases.map(|release| (release.id.clone(), release.disabled)).collect();
        Self { followed: Some(followed), disabled, ..Self::default() }
    }

    /// Disabling or enabling a release also affects its copies in following cohorts. `indices` points into `known.releases`.
    fn propagate_disabled(&self, release: &ReleaseSpec, known: &mut Known, indices: &BTreeMap<ReleaseId, usize>) {
        let is_change = |to: &bool| self.disabled.get(&release.id).is_some_and(|from| from != to);
        let Some(disabled) = release.disabled.filter(is_change) else { return };
        if self.followed.as_ref() != Some(&release.cohort) {
            return;
        }
        let copies = known.releases.first().map(|other| format!("{}@{}", release.id, other.cohort));
        let copy = copies.and_then(|id| ReleaseId::new(&id).ok()).and_then(|id| indices.get(&id));
        if let Some(copy) = copy.map(|index| &mut known.releases[*index]).filter(|copy| copy.bundle == release.bundle) {
            copy.disabled = disabled;
        }
    }

    /// Adds the changes planned for earlier cohorts to `known`.
    pub fn update_known(&self, known: &mut Known) {
        let indices = known.releases.iter().enumerate().map(|(index, release)| (release.id.clone(), index)).collect();
        for document in &self.commands.documents {
            match &document.spec {
                Spec::Product(product) => known.product = Some(product.version_scheme),
                Spec::Bundle(bundle) => {
                    known.bundles.insert(bundle.id.clone(), bundle.clone());
                }
                Spec::Release(release) => {
                    known.foreign_releases.insert(release.id.clone());
                    self.propagate_disabled(release, known, &indices);
                }
                _ => {} // No other imported object can conflict with another cohort's plan.
            }
        }
    }

    pub fn add(&mut self, plan: Plan, cohort: Option<&CohortId>) {
        self.commands.add(plan.commands);
        let named = |line: String| cohort.map_or_else(|| line.clone(), |cohort| format!("{cohort}: {line}"));
        self.plan.summary.extend(plan.summary.into_iter().map(named));
        self.plan.warnings.extend(plan.warnings.into_iter().map(named));
    }

    pub fn into_plan(self, mut warnings: Vec<String>) -> Plan {
        warnings.extend(self.plan.warnings);
        Plan { commands: self.commands.into_vec(), summary: self.plan.summary, warnings, ..Plan::default() }
    }
}
