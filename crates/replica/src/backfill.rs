//! Fetches missing journal rows from peers, one page at a time.

use std::sync::Arc;

use tidegate_consensus::Target;
use tidegate_proto::peer::v1 as wire;
use tokio::time::Instant;

use crate::codec;
use crate::journal::{Gap, Message};
use crate::limits::{PEER_QUESTION_MAX, REFILL_PAUSE, REFILL_ROUNDS_MAX};
use crate::replica::Replica;

/// Serves the gaps of this node's journal.
pub async fn refill(replica: Arc<Replica>) {
    let mut gaps = replica.journal.gaps();
    let mut rounds = 0;
    loop {
        let gap = *gaps.borrow_and_update();
        let Some(gap) = gap else {
            rounds = 0;
            if gaps.changed().await.is_err() {
                return;
            }
            continue;
        };
        let message = match ask_others(&replica, gap).await {
            PageAnswer::Page(page) => {
                rounds = 0;
                Some(Message::Page(page))
            }
            // Alone in the cluster, or everybody has answered often enough that they have nothing.
            PageAnswer::NobodyThere => Some(Message::GiveUp),
            PageAnswer::Nothing if rounds >= REFILL_ROUNDS_MAX => Some(Message::GiveUp),
            PageAnswer::Nothing => {
                rounds += 1;
                None
            }
        };
        let Some(message) = message else {
            tokio::time::sleep(REFILL_PAUSE).await;
            continue;
        };
        // The writing thread answers every page by moving the gap: wait for that before asking on.
        replica.journal.backfill(message);
        if gaps.changed().await.is_err() {
            return;
        }
    }
}

enum PageAnswer {
    /// Rows that move the gap.
    Page(wire::RowsAnswer),
    /// The membership has nobody else.
    NobodyThere,
    /// Nobody had anything, or nobody answered, or this node is no member yet.
    Nothing,
}

async fn ask_others(replica: &Arc<Replica>, gap: Gap) -> PageAnswer {
    let handle = &replica.consensus;
    let status = handle.status();
    if !status.is_member() {
        return PageAnswer::Nothing;
    }
    let mut others: Vec<u64> = status.members.iter().map(|member| member.member.id).collect();
    others.retain(|id| *id != status.node);
    if others.is_empty() {
        return PageAnswer::NobodyThere;
    }
    for node in others {
        let question = wire::RowsQuestion { from_index: gap.from, to_index: gap.to };
        let request = codec::encode_question(wire::question::Kind::Rows(question));
        let answer = handle.ask(Target::Node(node), request, Instant::now() + PEER_QUESTION_MAX).await;
        let Ok(answer) = answer else { continue };
        if let Some(wire::answer::Kind::Rows(page)) = codec::decode_answer(&answer)
            && page.applied_to >= gap.from
        {
            return PageAnswer::Page(page);
        }
    }
    PageAnswer::Nothing
}
