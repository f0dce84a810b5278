//! Forms a new cluster from `cluster.bootstrap`. Only the node listed first does so, and only if no listed node is in a cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_admin::Membership;
use tidegate_consensus::{Handle, Member};
use tidegate_replica::limits::PEER_TIMEOUT;
use tokio::time::Instant;

use crate::config::Config;
use crate::limits::{BOOTSTRAP_LOG_INTERVAL, BOOTSTRAP_RETRY_DELAY};

/// Runs until this node is a member, and logs what it waits for.
pub(crate) async fn run(config: Config, consensus: Handle, membership: Arc<Membership>) {
    let (mut notice_at, mut cluster_exists) = (Instant::now(), false);
    loop {
        if consensus.status().is_member() {
            return;
        }
        let peers = &config.bootstrap;
        let position = peers.iter().position(|peer| *peer == config.peer_addr());
        if position == Some(0)
            && !cluster_exists
            && let Some(members) = discover_all(&consensus, peers).await
        {
            match membership.initialize_with(members).await {
                Ok(_) => return,
                Err(error) if error.code() == "ALREADY_INITIALIZED" => {
                    (notice_at, cluster_exists) = (Instant::now(), true);
                    continue;
                }
                Err(error) => tracing::warn!(code = error.code(), "cannot initialize the cluster; retrying"),
            }
        }
        if Instant::now() >= notice_at {
            notice_at = Instant::now() + BOOTSTRAP_LOG_INTERVAL;
            let waits_for = match position {
                None if peers.is_empty() => "`cluster init` or `cluster join`",
                Some(0) if !cluster_exists => "the other nodes of cluster.bootstrap",
                Some(0) | None => "`cluster join`",
                Some(_) => "the first node of cluster.bootstrap, or `cluster join` if the cluster exists",
            };
            tracing::info!(waits_for, "this node is in no cluster yet");
        }
        tokio::time::sleep(BOOTSTRAP_RETRY_DELAY).await;
    }
}

/// One member per listed address, if all respond. If stale DNS resolves two names to one node, it appears twice and
/// initialization rejects the list, instead of forming a smaller cluster.
async fn discover_all(consensus: &Handle, peers: &[String]) -> Option<Vec<Member>> {
    let mut members = Vec::new();
    for peer in BTreeSet::from_iter(peers) {
        members.push(consensus.discover(peer, Instant::now() + PEER_TIMEOUT).await.ok()?);
    }
    Some(members)
}
