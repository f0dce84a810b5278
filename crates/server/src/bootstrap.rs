//! Forms a new cluster from `cluster.bootstrap`. Only the node listed first does so, and only if no listed node is in a cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_admin::Membership;
use tidegate_consensus::{Handle, Member};
use tidegate_replica::limits::PEER_QUESTION_MAX;
use tokio::time::Instant;

use crate::config::Config;
use crate::limits::{BOOTSTRAP_PAUSE, WAITING_NOTICE};

/// What a node outside any cluster waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Waiting {
    Operator,
    OtherNodes,
    FirstNode,
    Join,
}

impl Waiting {
    fn describe(self) -> &'static str {
        match self {
            Self::Operator => "`cluster init` or `cluster join`",
            Self::OtherNodes => "the other nodes of cluster.bootstrap",
            Self::FirstNode => "the first node of cluster.bootstrap, or `cluster join` if the cluster exists",
            Self::Join => "`cluster join`",
        }
    }
}

/// Runs until this node is a member, and logs what it waits for.
pub(crate) async fn run(config: Config, handle: Handle, membership: Arc<Membership>) {
    let (mut notice_at, mut cluster_exists) = (Instant::now(), false);
    loop {
        if handle.status().is_member() {
            return;
        }
        let peers = &config.bootstrap;
        let waiting = match peers.iter().position(|peer| *peer == config.peer_addr()) {
            None if peers.is_empty() => Waiting::Operator,
            Some(0) if !cluster_exists => Waiting::OtherNodes,
            Some(0) | None => Waiting::Join,
            Some(_) => Waiting::FirstNode,
        };
        if waiting == Waiting::OtherNodes
            && let Some(members) = discover_all(&handle, peers).await
        {
            match membership.initialize_with(members).await {
                Ok(_) => return,
                Err(refusal) if refusal.code() == "ALREADY_INITIALIZED" => {
                    (notice_at, cluster_exists) = (Instant::now(), true);
                    continue;
                }
                Err(refusal) => tracing::warn!(code = refusal.code(), "the cluster could not be initialized yet"),
            }
        }
        if Instant::now() >= notice_at {
            notice_at = Instant::now() + WAITING_NOTICE;
            tracing::info!(waits_for = waiting.describe(), "this node is in no cluster yet");
        }
        tokio::time::sleep(BOOTSTRAP_PAUSE).await;
    }
}

/// One member per listed address, if all respond. If stale DNS resolves two names to one node, it appears twice and
/// initialization rejects the list, instead of forming a smaller cluster.
async fn discover_all(handle: &Handle, peers: &[String]) -> Option<Vec<Member>> {
    let mut members = Vec::new();
    for peer in BTreeSet::from_iter(peers) {
        members.push(handle.discover(peer, Instant::now() + PEER_QUESTION_MAX).await.ok()?);
    }
    Some(members)
}
