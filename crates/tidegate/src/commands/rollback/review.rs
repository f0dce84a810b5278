//! Rollbacks that await their approval.

use tidegate_client::{Client, Consistency};
use tidegate_model::{ObjectRef, ProductId, ProposalState, Release, RolloutState, StoredBody as _};
use tidegate_planning::diagnosis::Finding;

/// Warns about each withdrawn release whose devices go back only once somebody approves that.
pub async fn awaiting_review(client: &Client, product: Option<&ProductId>) -> Vec<Finding> {
    let proposals = client.proposals().await.unwrap_or_default();
    let mut findings = Vec::new();
    for proposal in proposals.into_iter().filter(|it| ProposalState::parse(&it.state) == Some(ProposalState::Open)) {
        let names = proposal.objects.into_iter().filter_map(|name| ObjectRef::try_from(name).ok());
        for name in names.filter(|name| matches!(name, ObjectRef::Release(_))) {
            let Ok(read) = client.get(&name, Consistency::Local).await else { continue };
            let Some(release) = Release::of(&read.value).map(|stored| &stored.body) else { continue };
            let is_waiting = release.rollout.state == RolloutState::RolledBack && release.rollout.revert_to.is_none();
            if is_waiting && product.is_none_or(|product| *product == release.product) {
                let found = format!("{} is withdrawn, and a change to it awaits review: {}", release.id, proposal.action);
                findings.push(Finding::warning("rollout", found, format!("tidegate change show {}", proposal.id)));
                break;
            }
        }
    }
    findings
}
