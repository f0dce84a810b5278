//! The progress of a rollout, computed on the leader, whose evidence decides.

use std::sync::Arc;

use tidegate_consensus::Target;
use tidegate_controller::{Lookup, Progress, explain};
use tidegate_model::ReleaseId;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::peer::v1 as wire;
use tidegate_replica::limits::PEER_TIMEOUT;
use tidegate_replica::peer;
use tokio::time::Instant;

use crate::convert;
use crate::events::Events;
use crate::limits::PROGRESS_WAIT_MAX;

impl Events {
    /// The rollout's progress; `None` if the leader does not have it in time, or the release does not exist.
    pub async fn progress(self: &Arc<Self>, release: &ReleaseId) -> Option<admin::RolloutProgress> {
        if self.replica.is_leader() {
            return self.local_progress(release.clone()).await;
        }
        let request = wire::question::Kind::Progress(wire::ProgressQuestion { release: release.to_string() });
        let response = peer::request(&self.replica.consensus, Target::Leader, request, Instant::now() + PEER_TIMEOUT).await?;
        let wire::answer::Kind::Progress(progress) = response else { return None };
        Some(progress).filter(|progress| !progress.node.is_empty())
    }

    /// The progress according to this node's evidence. It holds the controller for one slice of a scan at a time.
    pub(crate) async fn local_progress(self: &Arc<Self>, release: ReleaseId) -> Option<admin::RolloutProgress> {
        let (deadline, mut turn) = (Instant::now() + PROGRESS_WAIT_MAX, None);
        let progress = loop {
            match self.look_up_progress(release.clone()).await? {
                Lookup::Found(progress) => break *progress,
                // Only the leader keeps its controller, and with it the slices so far.
                Lookup::Scanning if !self.replica.is_leader() || Instant::now() >= deadline => return None,
                Lookup::Scanning if turn.is_none() => turn = Some(self.controller.scanner_turn().await),
                Lookup::Scanning => {}
                Lookup::Untracked => {
                    drop(turn);
                    break self.scan_progress(release.clone()).await?;
                }
            }
        };
        let published = self.replica.published().ok()?;
        let discarded = self.discards_of(&published.state.catalog().releases().get(&release)?.body);
        Some(convert::progress_out(&progress, &discarded, self.replica.config.node))
    }

    async fn look_up_progress(self: &Arc<Self>, release: ReleaseId) -> Option<Lookup> {
        let _turn = self.controller.readers.lock().await;
        let lookup = self.with_controller("progress", move |controller, state, fleet_state, now| {
            controller.look_up(state, fleet_state, &release, now)
        });
        lookup.await.ok()?
    }

    /// Reads all devices of the release's product, without the controller.
    async fn scan_progress(self: &Arc<Self>, release: ReleaseId) -> Option<Progress> {
        let (service, turn) = (Arc::clone(self), self.controller.scanner_turn().await);
        let run = move || {
            let _turn = turn;
            service.with_inputs(|state, fleet_state, now| explain(state, fleet_state, &release, now))
        };
        self.replica.blocking("progress", run).await.ok()?.ok()?
    }
}
