//! Fetches missing journal rows from peers, one page at a time.

use std::sync::Arc;

use tidegate_consensus::Target;
use tidegate_proto::peer::v1 as wire;
use tokio::time::Instant;

use crate::journal::{Gap, Message};
use crate::limits::{BACKFILL_RETRY_DELAY, BACKFILL_ROUNDS_MAX, PEER_TIMEOUT};
use crate::peer;
use crate::replica::Replica;

/// Fills each gap that the journal's writer reports.
pub(crate) async fn run(replica: Arc<Replica>) {
    let mut gaps = replica.journal.gaps();
    let mut rounds = 0;
    loop {
        let gap = *gaps.borrow_and_update();
        if let Some(gap) = gap {
            match fetch(&replica, gap).await {
                Some(message) => replica.journal.backfill(message),
                None if rounds >= BACKFILL_ROUNDS_MAX => replica.journal.backfill(Message::SkipGap),
                None => {
                    rounds += 1;
                    tokio::time::sleep(BACKFILL_RETRY_DELAY).await;
                    continue;
                }
            }
        }
        rounds = 0;
        // The writer updates the gap after every message.
        if gaps.changed().await.is_err() {
            return;
        }
    }
}

/// The next page of `gap`, or [`Message::SkipGap`] if this node has no peers. `None` if a later attempt may succeed.
async fn fetch(replica: &Replica, gap: Gap) -> Option<Message> {
    let status = replica.consensus.status();
    if !status.is_member() {
        return None;
    }
    let peers: Vec<u64> = status.peers().collect();
    for &node in &peers {
        let request = wire::question::Kind::Rows(wire::RowsQuestion { from_index: gap.from, to_index: gap.to });
        let response = peer::request(&replica.consensus, Target::Node(node), request, Instant::now() + PEER_TIMEOUT).await;
        if let Some(wire::answer::Kind::Rows(page)) = response
            && page.applied_to >= gap.from
        {
            return Some(Message::Page(page));
        }
    }
    peers.is_empty().then_some(Message::SkipGap)
}
