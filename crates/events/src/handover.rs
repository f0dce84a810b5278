//! Moves the leadership of the configuration away from a node without fleet state, because only the leader runs the controller.

use std::sync::Arc;

use tidegate_consensus::{Member, MemberKind, MemberStatus, Presence};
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

/// The other voters of a group that are up and report no problem, the most up-to-date first. A transfer to any other node gains nothing.
pub(crate) fn successors(mut members: Vec<MemberStatus>, leader: u64) -> Vec<Member> {
    members.retain(|line| {
        line.member.id != leader && line.kind == MemberKind::Voter && line.presence == Presence::Up && line.reason.is_none()
    });
    members.sort_by_key(|line| line.lag.unwrap_or(u64::MAX));
    members.into_iter().map(|line| line.member).collect()
}

impl Events {
    fn needs_successor(&self) -> bool {
        !self.is_loaded() && self.replica.is_leader()
    }

    /// Chooses a voter whose event log runs. Otherwise nodes that load at the same time would keep passing leadership around.
    async fn hand_over(&self) {
        let cluster = &self.replica.consensus;
        for member in successors(cluster.status().members, cluster.node()) {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn voter(id: u64, lag: u64, reason: Option<&str>) -> MemberStatus {
        MemberStatus {
            member: Member { id, store_uuid: 0, peer_addr: String::new(), admin_addr: String::new(), device_addr: String::new() },
            kind: MemberKind::Voter,
            matched_index: None,
            lag: Some(lag),
            supported_version: None,
            wall_offset_ms: None,
            last_contact_age: None,
            presence: Presence::Up,
            reason: reason.map(str::to_owned),
        }
    }

    #[test]
    fn leadership_goes_only_to_a_node_that_is_better_off() {
        let ids = |members| successors(members, 1).iter().map(|member| member.id).collect::<Vec<_>>();
        assert!(ids(vec![voter(1, 0, None), voter(2, 0, Some("stale")), voter(3, 0, Some("stale"))]).is_empty());
        assert_eq!(ids(vec![voter(2, 0, Some("stale")), voter(3, 9, None), voter(4, 1, None)]), [4, 3]);
    }
}
