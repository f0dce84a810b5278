//! The devices that the rollouts of a change can reach in any of their stages.

use tidegate_controller::KnownDevice;
use tidegate_eligibility::Membership;
use tidegate_eligibility::targets::{Targeting, Targets};
use tidegate_model::{Catalog, CatalogChange, ObjectRef, Policy, ProductId, Release, ReleaseId, RolloutState, Timestamp};

use crate::graph;

/// The targets of the running rollouts that a change writes.
pub struct Audience {
    after: Catalog,
    rollouts: Vec<(Release, Policy, Targets)>,
}

impl Audience {
    /// For the `changes` that led to the catalog `after`.
    pub fn of(after: &Catalog, changes: &[CatalogChange], now: Timestamp) -> Self {
        let written = changes.iter().filter_map(|change| match change.reference() {
            ObjectRef::Release(id) | ObjectRef::Policy(id) => after.releases().get(&id).map(|stored| &stored.body),
            _ => None, // No other kind starts or widens a rollout.
        });
        let running = written.filter(|it| it.rollout.state == RolloutState::Active && it.next.is_none() && !it.disabled);
        let rollouts =
            running.map(|release| (release.clone(), graph::policy(after, &release.id), Targets::of(after, release, now)));
        Self { after: after.clone(), rollouts: rollouts.collect() }
    }

    /// A function that finds the release which a device is a target of, and does not run yet. Use it for many devices.
    pub fn finder<'a>(&'a self) -> impl Fn(&ProductId, &KnownDevice) -> Option<&'a ReleaseId> {
        let membership =
            |release: &Release| Some(Membership::of(&self.after, &self.after.products().get(&release.product)?.body));
        let rollouts: Vec<_> = self.rollouts.iter().filter_map(|rollout| Some((rollout, membership(&rollout.0)?))).collect();
        move |product, device| {
            rollouts.iter().filter(|(rollout, _)| rollout.0.product == *product).find_map(
                |((release, policy, targets), cohorts)| {
                    let record = self.after.devices().get(&(product.clone(), device.key.clone())).map(|stored| &stored.body);
                    let chosen = device.reported_cohort.as_ref().filter(|_| device.reported_cohort == device.cohort);
                    let is_target = chosen.or_else(|| cohorts.cohort(record, device)) == Some(&release.cohort)
                        && policy.stages.iter().any(|stage| stage.selector.matches(device))
                        && !matches!(targets.classify(&self.after, device, record, device.runs.as_ref()), Targeting::Excluded(_));
                    Some(&release.id).filter(|id| is_target && device.runs.as_ref() != Some(id))
                },
            )
        }
    }
}
