//! Rollbacks that await their approval.

use tidegate_client::{Client, Consistency};
use tidegate_model::{ObjectRef, ProductId, ProposalState, Release, ReleaseId, RolloutState, StoredBody as _};
use tidegate_planning::diagnosis::Finding;

use crate::lookup;

/// An open proposal that changes a withdrawn release, whose devices are not sent back yet.
pub struct Awaited {
    pub release: ReleaseId,
    pub change: u64,
    pub action: String,
}

impl Awaited {
    pub fn finding(&self) -> Finding {
        let found = format!("{} is withdrawn, and a change to it awaits review: {}", self.release, self.action);
        Finding::warning("rollout", found, format!("tidegate change show {}", self.change))
    }
}

/// Those of a product, or of all.
pub async fn awaiting_review(client: &Client, product: Option<&ProductId>) -> Vec<Awaited> {
    let proposals = client.proposals().await.unwrap_or_default();
    let mut awaited = Vec::new();
    for proposal in proposals.into_iter().filter(|it| ProposalState::parse(&it.state) == Some(ProposalState::Open)) {
        for name in proposal.objects.into_iter().filter_map(|name| ObjectRef::try_from(name).ok()) {
            let Ok(read) = client.get(&name, Consistency::Local).await else { continue };
            let Some(release) = Release::of(&read.value).map(|stored| &stored.body) else { continue };
            let is_waiting = release.rollout.state == RolloutState::RolledBack && release.rollout.revert_to.is_none();
            if is_waiting && product.is_none_or(|product| *product == release.product) {
                awaited.push(Awaited { release: release.id.clone(), change: proposal.id, action: proposal.action });
                break;
            }
        }
    }
    awaited
}

/// The one that changes the revert target of a release.
pub async fn of_target(client: &Client, release: &str) -> Option<Awaited> {
    let target = lookup::release(client, &ReleaseId::new(release).ok()?).await.ok()?.rollout.revert_to?;
    awaiting_review(client, None).await.into_iter().find(|awaited| awaited.release == target)
}
