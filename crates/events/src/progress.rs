//! The progress of a rollout, computed on the leader, whose evidence decides.

use std::sync::Arc;

use tidegate_consensus::Target;
use tidegate_model::ReleaseId;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::peer::v1 as wire;
use tidegate_replica::limits::PEER_TIMEOUT;
use tidegate_replica::peer;
use tokio::time::Instant;

use crate::convert;
use crate::events::Events;

impl Events {
    /// The rollout's progress; `None` if no leader responds or the release does not exist.
    pub async fn progress(self: &Arc<Self>, release: &ReleaseId) -> Option<admin::RolloutProgress> {
        if self.replica.is_leader() {
            return self.local_progress(release.clone()).await;
        }
        let request = wire::question::Kind::Progress(wire::ProgressQuestion { release: release.to_string() });
        let response = peer::request(&self.replica.consensus, Target::Leader, request, Instant::now() + PEER_TIMEOUT).await?;
        let wire::answer::Kind::Progress(progress) = response else { return None };
        Some(progress).filter(|progress| !progress.node.is_empty())
    }

    /// The progress according to this node's evidence.
    pub(crate) async fn local_progress(self: &Arc<Self>, release: ReleaseId) -> Option<admin::RolloutProgress> {
        let _turn = self.controller.readers.lock().await;
        let service = Arc::clone(self);
        let progress = self.with_controller("progress", move |controller, state, health, now| {
            let progress = controller.explain(state, health, &release, now)?;
            let discarded = service.discards_of(&state.catalog().releases().get(&release)?.body);
            Some(convert::progress_out(&progress, &discarded, service.replica.config.node))
        });
        progress.await.ok()?
    }
}
