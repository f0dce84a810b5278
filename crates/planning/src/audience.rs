//! The devices that the rollouts of a change can reach in any of their stages.

use std::collections::BTreeSet;

use tidegate_eligibility::Membership;
use tidegate_eligibility::targets::{Targeting, Targets};
use tidegate_fleet::KnownDevice;
use tidegate_model::{
    Catalog, CatalogChange, CohortId, ObjectRef, Policy, ProductId, Release, ReleaseId, RolloutState, board, policy_of,
};

/// The targets of the running rollouts that a change writes, or may unblock.
pub struct Audience {
    after: Catalog,
    rollouts: Vec<(Release, Policy, Targets)>,
}

impl Audience {
    /// For the `changes` to `products` that led to the catalog `after`.
    pub fn of(after: &Catalog, changes: &[CatalogChange], products: &BTreeSet<ProductId>) -> Self {
        let unblocks = changes
            .iter()
            .any(|it| matches!(it, CatalogChange::Remove(ObjectRef::Hold(_) | ObjectRef::Failure(..) | ObjectRef::Override(_))));
        let written: BTreeSet<_> = changes.iter().map(CatalogChange::reference).collect();
        let is_written =
            |id: &ReleaseId| [ObjectRef::Release, ObjectRef::Policy].iter().any(|name| written.contains(&name(id.clone())));
        let releases = after.releases().values().map(|stored| &stored.body);
        let rollouts = releases
            .filter(|it| {
                it.rollout.state == RolloutState::Active && tidegate_model::continuous::has_stages(after, it) && !it.disabled
            })
            .filter(|it| products.contains(&it.product) && (unblocks || is_written(&it.id)))
            .map(|it| (it.clone(), policy_of(after, &it.id).into_owned(), Targets::under(after, it, std::iter::empty())));
        Self { after: after.clone(), rollouts: rollouts.collect() }
    }

    /// Whether the change has no running rollout.
    pub fn is_empty(&self) -> bool {
        self.rollouts.is_empty()
    }

    /// A function that finds the release which a device is a target of, and does not run yet. Use it for many devices.
    pub fn finder<'a>(&'a self) -> impl Fn(&ProductId, &KnownDevice) -> Option<&'a ReleaseId> {
        let membership =
            |release: &Release| Some(Membership::of(&self.after, &self.after.products().get(&release.product)?.body));
        let rollouts: Vec<_> = self.rollouts.iter().filter_map(|rollout| Some((rollout, membership(&rollout.0)?))).collect();
        move |product, device| {
            rollouts.iter().filter(|(rollout, _)| rollout.0.product == *product).find_map(
                |((release, policy, targets), cohorts)| {
                    let record = self.after.records().get(product, device.key.as_str());
                    let is_chosen = |own: &&CohortId| {
                        [*own, board::without_board(&self.after, product, own)]
                            .map(Some)
                            .contains(&device.reported_cohort.as_ref())
                    };
                    let chosen = device.cohort.as_ref().filter(is_chosen);
                    let is_target = chosen.or_else(|| cohorts.cohort_of(record, device)) == Some(&release.cohort)
                        && policy.stages.iter().any(|stage| stage.selector.matches(device))
                        && !matches!(targets.classify(&self.after, device, record, device.runs.as_ref()), Targeting::Excluded(_));
                    Some(&release.id).filter(|id| is_target && device.runs.as_ref() != Some(id))
                },
            )
        }
    }
}
