//! How a rollout is getting on, by the evidence of whoever judges it: the leader.

use std::sync::Arc;

use tidegate_consensus::Target;
use tidegate_model::ReleaseId;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::peer::v1 as wire;
use tidegate_replica::codec::{decode_answer, encode_question};
use tidegate_replica::limits::PEER_QUESTION_MAX;
use tokio::time::Instant;

use crate::convert;
use crate::events::Events;

impl Events {
    /// The rollout's progress as the leader sees it; `None` if no leader could be asked, or there is no such release.
    pub async fn progress(self: &Arc<Self>, release: &ReleaseId) -> Option<admin::RolloutProgress> {
        let handle = &self.replica.consensus;
        if handle.leadership().borrow().is_here {
            let (here, release) = (Arc::clone(self), release.clone());
            return self.replica.blocking("progress", move || here.own_progress(&release)).await.ok()?;
        }
        let question = wire::ProgressQuestion { release: release.to_string() };
        let request = encode_question(wire::question::Kind::Progress(question));
        let answer = handle.ask(Target::Leader, request, Instant::now() + PEER_QUESTION_MAX).await.ok()?;
        match decode_answer(&answer)? {
            wire::answer::Kind::Progress(progress) => Some(progress).filter(|progress| !progress.node.is_empty()),
            _ => None, // A build that does not know the question refuses it.
        }
    }

    /// The same by this node's own evidence.
    pub(crate) fn own_progress(&self, release: &ReleaseId) -> Option<admin::RolloutProgress> {
        let published = self.replica.published().ok()?;
        let now = self.replica.now();
        let progress = tidegate_controller::explain(&published.state, &self.evidence(), release, now)?;
        let discarded = self.discards_of(&published.state.catalog().releases().get(release)?.body);
        Some(convert::progress_out(&progress, &discarded, self.replica.config.node))
    }
}
