//! Moves the leadership of the configuration away from a node without fleet state, because only the leader runs the controller.

use std::sync::Arc;

use tidegate_consensus::{MemberKind, MemberStatus, Presence};
use tidegate_replica::limits::PEER_TIMEOUT;
use tokio::time::Instant;

use crate::events::Events;
use crate::limits::HANDOVER_INTERVAL;

pub(crate) async fn run(service: Arc<Events>) {
    service.availability.settled().await;
    loop {
        if service.needs_successor() {
            service.hand_over().await;
        }
        tokio::time::sleep(HANDOVER_INTERVAL).await;
    }
}

impl Events {
    fn needs_successor(&self) -> bool {
        !self.is_loaded() && self.replica.is_leader()
    }

    /// Chooses a voter whose event log runs. Otherwise nodes that load at the same time would keep passing leadership around.
    async fn hand_over(&self) {
        let cluster = &self.replica.consensus;
        let is_fit = |line: &MemberStatus| {
            line.member.id != cluster.node()
                && line.kind == MemberKind::Voter
                && line.presence == Presence::Up
                && line.reason.is_none()
        };
        for MemberStatus { member, .. } in cluster.status().members.into_iter().filter(is_fit) {
            if self.log.discover(&member.peer_addr, Instant::now() + HANDOVER_INTERVAL).await.is_err() || !self.needs_successor()
            {
                continue;
            }
            match cluster.transfer_leader(Some(member.id), Instant::now() + PEER_TIMEOUT).await {
                Ok(leader) => return tracing::info!(leader, "transferred leadership: this node's fleet state is not loaded"),
                Err(error) => tracing::warn!(node = member.id, %error, "cannot transfer leadership"),
            }
        }
    }
}
